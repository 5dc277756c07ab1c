"""The doctor gives no all-clear over a failure that Pacemaker remembers."""

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.doctor.advice import list_doubtful_targets
from backends.doctor.checks.resource import failures
from backends.doctor.context import CheckContext
from backends.doctor.resources import parse_configuration
from backends.model.cluster import Operation, VMState
from backends.model.commands.resource_commands import HELD
from backends.model.failures import FailedOperation, OperationError
from backends.model.findings import Report, State
from backends.model.impact import Now
from backends.model.replace import replace


async def judge(task="start", message="Permission denied", age_s=60, has_arrived=False, **changes):
    async with SimulatedBackend(3, 3, speed=0, scenario="calm") as backend:
        cluster, cib = backend.cluster, await backend.configuration()
    now = cluster.taken_at
    history = (Operation("bravo", "start", 9, 0, 0, now),) if has_arrived else ()
    vm = replace(cluster.vms[0], history=history, **changes)
    node, peer = ("alpha", "bravo") if task == "migrate_to" else ("bravo", None)
    failed = FailedOperation(vm.id, task, node, now - age_s, now - age_s, "", peer, vm.id)
    context = CheckContext(
        replace(cluster, vms=(vm,)),
        parse_configuration(cib, backend.agents),
        errors=(OperationError(failed, message),),
    )
    return Report(tuple(failures.judge(context)))


@pytest.mark.parametrize("task", ["start", "migrate_to", "migrate_from"])
async def test_a_node_that_failed_to_take_a_guest_is_avoided_but_not_refused(task):
    report = await judge(task)
    (finding,) = report.findings
    assert finding.state is State.WARNING and "Permission denied" in finding.seen
    assert list_doubtful_targets(report) == {"bravo"} and not finding.hinders
    assert (finding.impact.now is Now.AT_RISK) == (task == "start")


@pytest.mark.parametrize("task", ["start", "stop", "monitor"])
async def test_a_vm_that_has_not_recovered_is_an_error(task):
    assert (await judge(task, state=VMState.STOPPED, age_s=1e7)).wrong


async def test_a_later_arrival_ends_the_alarm():
    report = await judge(has_arrived=True)
    assert [each.impact.now for each in report.findings] == [Now.FINE]
    assert not list_doubtful_targets(report)


async def test_old_failures_and_aborts_are_left_out():
    assert not (await judge("migrate_to", age_s=8 * 86400)).findings
    assert (await judge("start", age_s=8 * 86400)).findings  # It still bans the VM.
    assert not (await judge("migrate_to", "operation aborted: canceled by client")).findings
    assert not (await judge("migrate_to", own_maintenance=HELD, state=VMState.BLOCKED)).findings


@pytest.mark.parametrize(
    "message",
    [
        "Operation abgebrochen: migration out: abgebrochen durch Client",
        "operation aborted: migration out: cancelled by client",
    ],
)
async def test_a_translated_abort_is_left_out(message):
    assert not (await judge("migrate_to", message)).findings
