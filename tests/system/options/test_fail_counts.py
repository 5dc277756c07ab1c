"""Fail counts are read although crm_mon is told to leave out the operations."""

from backends.clusters.live.fetch import COMMAND, split_answers
from backends.model.resources import FailCount
from backends.pacemaker.status import parse_status
from support.pacemaker.cibs import cib, history, nvpairs, op, vm

COUNTS = {"web1": "2", "member": "INFINITY", "instance": "1"}


def test_of_a_vm_of_a_member_of_a_group_and_of_a_clone(tools):
    resources = (
        f'{vm("web1")}{vm("healthy")}<group id="group">{vm("member")}</group>'
        f'<clone id="clone">{vm("instance")}</clone>'
    )
    started = {name: [op(name, "start", 5)] for name in (*COUNTS, "healthy")}
    counts = {f"fail-count-{name}#monitor_10000": count for name, count in COUNTS.items()}
    attributes = nvpairs("instance_attributes", "status-1", counts)
    status = history(1, "alpha", **started).replace(
        "<lrm ", f'<transient_attributes id="1">{attributes}</transient_attributes><lrm '
    )
    failed = cib(resources, status=status, schema=tools.schema)

    answer = split_answers(tools.run(*COMMAND, cib=failed))["crm_mon"].stdout
    whole = tools.run("crm_mon", "-1", "--inactive", "--output-as=xml", cib=failed).stdout

    assert b"<operation_history" in whole
    assert b"<operation_history" not in answer
    assert parse_status(answer) == parse_status(whole)
    assert parse_status(answer).fail_counts == (
        FailCount("web1", "alpha", 2),
        FailCount("member", "alpha", 1_000_000),
        FailCount("instance", "alpha", 1),
    )
