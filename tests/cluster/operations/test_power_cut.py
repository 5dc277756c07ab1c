"""The whole cluster is shut down, powered off, and started again by another operator."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from lab import Lab
from lab.power import boot_without_cluster, with_systemctl
from lab.program import ON_NODE, install_program
from support.engine.acting import modify
from support.engine.aftermath import configuration
from support.engine.interrupted_command import CommandLine
from support.engine.operator import DONE, Operator
from support.waiting import PATIENCE_S

SHUT_DOWN = ("shutdown-cluster", "--until=nodes", "--yes")
START = ("start-cluster", "--at-once=2", "--yes")
CONSTRAINTS = """<constraints>
  <rsc_order id="db1-web1" first="db1" then="web1"/>
  <rsc_order id="web1-app1" first="web1" then="app1" kind="Optional"/>
  <rsc_location id="prefer-web1" rsc="web1" node="charlie" score="50"/>
</constraints>"""
"""Only its stickiness keeps web1 on alpha, and that ends when it stops."""
ORDERS = (("db1", "web1"), ("web1", "app1"), ("mail-ip", "mail1"), ("storage", "db1"))
"""No constraint asks for the last one."""
OPERATION = re.compile(r"(Requesting local execution|Result) of (\w+) operation for ([\w-]+)")


def read_logs(lab: Lab) -> set[str]:
    log = "upper/var/log/pacemaker/pacemaker.log"
    texts = ((node.directory / log).read_text(errors="replace") for node in lab.members.values())
    return {line for text in texts for line in text.splitlines()}


def assert_order(log: str, action: str, first: str, then: str) -> None:
    """Assert that the action had ended for one resource before it began for the other."""
    names = [name for _, what, name in OPERATION.findall(log) if what == action]
    assert first in names and first not in names[names.index(then) :], (action, first, then, names)


@contextmanager
def comes_back_as_it_was(lab: Lab) -> Iterator[None]:
    """Check that each guest was restarted once, in order and in place, and no node was fenced."""
    lab.cluster.ask("crm_resource", "-r", "web2", "--meta", "-p", "target-role", "-v", "Stopped")
    modify(lab, CONSTRAINTS)
    homes, configured, old_lines = lab.cluster.placement(), configuration(lab), read_logs(lab)
    boots = {vm: lab.guest(vm).boots for vm in homes}
    assert homes["web1"] == "alpha" and "web2" not in homes
    with with_systemctl(lab):
        yield
    assert lab.cluster.placement() == homes
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "the cluster is idle")
    assert configuration(lab) == configured
    assert not lab.cluster.failures()
    for vm, count in boots.items():
        assert lab.wait_guest(vm).boots == count + 1
    log = "\n".join(sorted(read_logs(lab) - old_lines))  # each line begins with its time
    assert not re.findall("Requesting fencing.*|migrate_to operation.*|start operation.*web2", log)
    for first, then in ORDERS:
        assert_order(log, "stop", then, first)
        assert_order(log, "start", first, then)


def wait_until_off(lab: Lab) -> None:
    switch = lab.base / "shared/fence"
    lab.wait(lambda: len(list(switch.glob("*.off"))) == len(lab.nodes), PATIENCE_S, "all are off")


def test_killed_shutdown_is_repeated_and_a_colleagues_start_waits_for_a_late_node(
    vmferry: CommandLine, colleague: Operator, lab: Lab
) -> None:
    with comes_back_as_it_was(lab):
        vmferry.kill(*SHUT_DOWN, at="after target-role")
        vmferry.kill(*SHUT_DOWN, at="after stop corosync")
        vmferry.run(*SHUT_DOWN)
        wait_until_off(lab)

        for node in ("alpha", "bravo"):  # they would have quorum, and fence charlie
            boot_without_cluster(lab, node)
        with colleague.running(*START) as start:
            start.until(lambda: re.search("(?i)waiting.*charlie", start.said), "it waits")
            assert not lab.run("alpha", "pidof", "pacemakerd", check=False)
            boot_without_cluster(lab, "charlie")
            start.end().expect(DONE)


@pytest.mark.variant
def test_shutdown_and_start_work_on_a_node(settled_lab: Lab) -> None:
    lab = settled_lab
    for member in lab.members.values():
        install_program(member.root)
    with comes_back_as_it_was(lab):
        said = lab.run("alpha", "sh", "-c", '"$@" 2>&1', "sh", ON_NODE, *SHUT_DOWN, check=False)
        assert "vmferry will exit when alpha powers off" in said, said
        wait_until_off(lab)
        for node in lab.nodes:
            boot_without_cluster(lab, node)
        lab.run("bravo", ON_NODE, *START)
