"""What the operator sees when parts of a real cluster fail: the truth, and soon."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import pytest

from backends.clusters.live.backend import LiveBackend
from backends.model.cluster import Cluster, HypervisorState, NodeState, Phase, VMState
from backends.model.errors import NotACluster, TimedOut
from backends.pacemaker import domains
from lab import Lab
from lab.pace import slowed
from support.waiting import PATIENCE_S, until

Connect = Callable[..., LiveBackend]
NEVER = 1 << 30
"""So many looks are never missed."""


@asynccontextmanager
async def watched(backend: LiveBackend) -> AsyncIterator[LiveBackend]:
    async with backend:
        await backend.settled(within_s=PATIENCE_S)
        yield backend


def state(cluster: Cluster, name: str) -> NodeState | None:
    node = cluster.node(name)
    return node.state if node is not None else None


def assert_no_fresh_numbers(cluster: Cluster, lost: str) -> None:
    for vm in cluster.vms:
        if vm.node == lost:
            assert vm.state is not VMState.RUNNING, f"{vm.id} is shown as running on {lost}"
            assert vm.cpu_percent is None, f"{vm.id} is shown with a CPU load on {lost}"


@pytest.mark.parametrize(
    "node",
    [pytest.param("charlie", marks=pytest.mark.variant), "alpha"],
    ids=["another node", "the queried node"],
)
async def test_a_killed_node_is_seen_before_it_is_fenced(
    settled_lab: Lab, connect: Connect, node: str
) -> None:
    async with watched(connect("alpha")) as backend:
        settled_lab.kill(node)

        def seen() -> bool:
            cluster = backend.cluster
            gone = state(cluster, node) in (NodeState.UNCLEAN, NodeState.OFFLINE)
            if gone:
                assert_no_fresh_numbers(cluster, node)
            return gone

        try:
            await until(seen, f"{node} unclean or offline")
            await until(lambda: backend.cluster.stale_pacemaker() is None, "a voice")
            assert backend.cluster.queried_node != node
            await until(lambda: state(backend.cluster, node) is NodeState.OFFLINE, "it fenced")
        finally:
            settled_lab.start(node)
        await until(lambda: state(backend.cluster, node) is NodeState.ONLINE, "it back")

        def libvirt_back() -> bool:
            known = backend.cluster.node(node)
            return known is not None and known.hypervisor.state is HypervisorState.UP

        await until(libvirt_back, "its libvirt back")


async def test_without_libvirtd_the_pacemaker_half_lives_on(
    settled_lab: Lab, connect: Connect
) -> None:
    def libvirt(cluster: Cluster) -> HypervisorState:
        node = cluster.node("bravo")
        assert node is not None
        return node.hypervisor.state

    async with watched(connect("alpha")) as backend:
        settled_lab.stop_libvirtd("bravo")
        try:
            await until(lambda: libvirt(backend.cluster) is HypervisorState.DOWN, "it seen down")
            cluster = backend.cluster
            bravo, vm = cluster.node("bravo"), cluster.vm("db1")
            assert bravo is not None and vm is not None
            assert bravo.state is NodeState.ONLINE and bravo.cpu_percent is None
            assert bravo.hypervisor.since and bravo.hypervisor.reason
            assert vm.node == "bravo" and vm.cpu_percent is None
            assert [stale.node for stale in cluster.stale] == ["bravo"]
            settled_lab.run("alpha", "crm_standby", "-N", "charlie", "-v", "on")
            await until(lambda: state(backend.cluster, "charlie") is NodeState.STANDBY, "a standby")
            settled_lab.run("alpha", "crm_standby", "-N", "charlie", "-v", "off")
        finally:
            settled_lab.start_libvirtd("bravo")
        await until(lambda: libvirt(backend.cluster) is HypervisorState.UP, "it back by itself")
        await until(lambda: not backend.cluster.stale, "all answer")


@pytest.mark.parametrize(
    "command",
    [
        ("crm_resource", "--move", "--resource", "web1", "--node", "charlie"),
        ("crm_standby", "--node", "alpha", "--update", "on"),
    ],
    ids=["crm_resource --move", "crm_standby"],
)
@pytest.mark.variant
async def test_somebody_elses_migration_shows_the_same_progress(
    settled_lab: Lab, connect: Connect, command: tuple[str, ...]
) -> None:
    async with watched(connect("bravo")) as backend:
        settled_lab.run("charlie", *command)
        percents: list[float] = []
        phases: set[Phase] = set()

        def ended() -> bool:
            migration, vm = backend.cluster.migration("web1"), backend.cluster.vm("web1")
            if migration is not None:
                assert migration.source == "alpha"
                phases.add(migration.phase)
                if migration.percent is not None and migration.percent not in percents:
                    percents.append(migration.percent)
            return bool(percents) and migration is None and vm is not None and vm.node != "alpha"

        with slowed(settled_lab, "web1"):
            await until(ended, "web1 away from alpha")
        assert len(percents) > 5 and percents[0] < 50
        assert Phase.COPYING in phases and phases & {Phase.SWITCHING, Phase.STOPPING}


async def test_nonsense_from_the_cluster_leaves_the_last_state_and_marks_it(
    settled_lab: Lab, connect: Connect
) -> None:
    broken = "#!/bin/sh\necho '<pacemaker-result><nodes><node'\n"
    async with watched(connect("alpha")) as backend:
        before = backend.cluster
        for node in settled_lab.nodes:
            settled_lab.run(node, "mv", "/usr/sbin/crm_mon", "/usr/sbin/crm_mon.real")
            settled_lab.run(node, "sh", "-c", f"printf %s {broken!r} > /usr/sbin/crm_mon")
            settled_lab.run(node, "chmod", "+x", "/usr/sbin/crm_mon")
        try:
            settled_lab.run("bravo", "crm_attribute", "--name", "vmferry-test", "--update", "1")
            await until(lambda: backend.cluster.stale_pacemaker(), "the mark")
            assert [vm.id for vm in backend.cluster.vms] == [vm.id for vm in before.vms]
        finally:
            for node in settled_lab.nodes:
                settled_lab.run(node, "mv", "/usr/sbin/crm_mon.real", "/usr/sbin/crm_mon")
            settled_lab.run("bravo", "crm_attribute", "--name", "vmferry-test", "--delete")
        await until(lambda: not backend.cluster.stale_pacemaker(), "it fresh again")


async def test_a_backend_that_failed_to_open_can_be_opened_again(
    settled_lab: Lab, connect: Connect
) -> None:
    backend = connect("charlie")
    settled_lab.run("charlie", "mv", "/usr/sbin/crm_mon", "/usr/sbin/crm_mon.away")
    try:
        with pytest.raises(NotACluster):
            await backend.open()
    finally:
        settled_lab.run("charlie", "mv", "/usr/sbin/crm_mon.away", "/usr/sbin/crm_mon")
    async with watched(backend):
        cluster = await anext(backend.states())
        assert {node.hypervisor.state for node in cluster.nodes} == {HypervisorState.UP}


OF_THE_STREAM = "vmferry-watch"
"""What the shells in which the stream of changes is made are called by."""


@pytest.mark.short
@pytest.mark.parametrize(
    ("signal", "which"),
    [
        ("KILL", "^crm_mon -i"),
        pytest.param("STOP", "^crm_mon -i", marks=pytest.mark.variant),
        ("STOP", OF_THE_STREAM),
    ],
    ids=["events killed", "events stopped", "all of it stopped"],
)
async def test_a_standby_and_a_constraint_are_noticed_where_nothing_tells_of_them(
    settled_lab: Lab,
    connect: Connect,
    monkeypatch: pytest.MonkeyPatch,
    signal: str,
    which: str,
) -> None:
    """No other node needs to take over for that, which takes longer than it may."""
    monkeypatch.setattr("backends.clusters.live.watcher.MOST_MISSED", NEVER)
    async with watched(connect("alpha")) as backend:
        there = ("alpha", "pgrep", "-f", which)
        await until(lambda: settled_lab.run(*there, check=False), "somebody listens")
        settled_lab.run("alpha", "pkill", f"-{signal}", "-f", which)
        try:
            settled_lab.run("bravo", "crm_standby", "-N", "charlie", "-v", "on")
            await until(lambda: (n := backend.cluster.node("charlie")) and n.standby, "the standby")
            settled_lab.run("bravo", "crm_standby", "-N", "charlie", "-v", "off")
            await until(lambda: (n := backend.cluster.node("charlie")) and not n.standby, "its end")
            settled_lab.run("bravo", "crm_resource", "--ban", "-r", "db1", "-N", "charlie")
            await until(lambda: (vm := backend.cluster.vm("db1")) and vm.constraints, "the ban")
            settled_lab.run("bravo", "crm_resource", "--clear", "-r", "db1")
            await until(lambda: (vm := backend.cluster.vm("db1")) and not vm.constraints, "its end")
        finally:
            settled_lab.run(
                "alpha", "pkill", "-CONT", "-f", f"{OF_THE_STREAM}|{which}", check=False
            )


async def test_domain_files_that_could_not_be_read_are_read_with_the_next_state(
    connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    def unanswered(files):
        raise TimedOut("no answer")

    def known(cluster: Cluster) -> bool:
        return any(vm.on_huge_pages is not None for vm in cluster.vms)

    monkeypatch.setattr(domains, "command", unanswered)
    async with connect("alpha") as backend:
        await backend.refresh()
        assert not known(backend.cluster)
        monkeypatch.undo()
        await backend.refresh()
        await until(lambda: known(backend.cluster), "the files are read")


async def test_read_before_a_write_goes_on_at_the_node_that_takes_over(settled_lab, connect):
    async with connect("charlie") as backend:
        await backend.settled()
        settled_lab.cut_ssh("charlie")
        try:
            await backend.catch_up()
            assert backend.cluster.queried_node in ("alpha", "bravo")
        finally:
            settled_lab.restore_ssh("charlie")
