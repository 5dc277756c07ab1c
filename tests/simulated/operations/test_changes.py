"""Starts, stops, restarts and maintenance: what was named happens, and nothing else."""

from __future__ import annotations

import asyncio
import math

import pytest

from backends.analysis.op_history import calls
from backends.backend import Backend, CommandResult
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.op_history import record_result
from backends.journal.store import Journal
from backends.model.change import Change, ChangeKind, ExpectedState
from backends.model.cluster import NodeState, VMState
from backends.model.errors import NotPermitted, Refused
from backends.model.plan import ActionKind, Command
from backends.model.replace import replace
from backends.operations.execution import run_proposal
from backends.operations.planning.proposal import Consent, Context
from backends.operations.progress import Progress, Stage
from backends.operations.resume import resume
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.proofs import is_reached
from backends.operations.workflows.change.proposal import propose_change
from support.operations.acts import make_change
from support.operations.scene import boots, calm, rebooted, running_on
from support.waiting import until
from support.workflow_helpers import (
    at,
    carry_out,
    cut_short,
    failure_of,
    found,
    interrupted,
    unfinished,
    written,
)


def planned(backend: Backend, kind: ChangeKind, name: str = "", **how) -> Change:
    change = plan_change(backend.cluster, kind, name, **how)
    assert isinstance(change, Change), change
    return change


async def make(
    backend: Backend, kind: ChangeKind, name: str, journal: Journal, **how
) -> list[Progress]:
    """As an operator does who confirms what is shown."""
    return await carry_out(make_change, backend, planned(backend, kind, name, **how), journal)


async def test_a_vm_is_shut_down_and_started_again(journal: Journal) -> None:
    async with calm() as backend:
        before = boots(backend)
        reports = await make(backend, ChangeKind.STOP, "web1", journal)
        assert reports[-1].stage is Stage.DONE
        assert found(backend, "web1").state is VMState.STOPPED
        await make(backend, ChangeKind.START, "web1", journal)
        assert found(backend, "web1").state is VMState.RUNNING
        assert found(backend, "web1").own_target_role is None
        assert rebooted(backend, before) == {"web1"}
        assert unfinished(journal) == []


async def test_the_power_is_cut_only_while_pacemaker_stops_the_vm(journal: Journal) -> None:
    async with calm() as backend:
        before, home = boots(backend), found(backend, "web1").node
        await make(backend, ChangeKind.POWER_OFF, "web1", journal)
        assert found(backend, "web1").state is VMState.STOPPED
        assert rebooted(backend, before) == set()
        stop, off = (sent for sent in backend.commands.sent if sent.writes)
        assert "target-role" in stop.command
        assert (off.command, off.node) == ("virsh -c qemu:///system destroy web1", home)
        assert backend.cluster.failures == ()


async def test_stop_of_dependent_vms_is_named_and_needs_consent(journal: Journal) -> None:
    async with calm() as backend:
        backend.world.guest("web2").after = ("web1",)
        change = planned(backend, ChangeKind.STOP, "web1")
        proposal = await propose_change(Context(backend, journal), change)
        assert {*proposal.stakes.stopped} == {change.vm, "web2"}
        error = await failure_of(carry_out(run_proposal, proposal, Consent(("web1",))))
        assert isinstance(error, Refused) and "web2" in error.what
        assert written(backend) == []
        assert unfinished(journal) == []


async def test_a_vm_that_no_node_can_take_is_not_started(journal: Journal) -> None:
    async with calm() as backend:
        every = frozenset(node.name for node in backend.cluster.nodes)
        backend.world.guest("staging").cannot_start_on = every
        proposal = await propose_change(
            Context(backend, journal), planned(backend, ChangeKind.START, "staging")
        )
        assert proposal.refusal is not None and "would not start" in proposal.refusal


@pytest.mark.parametrize(
    ("begin", "end", "name"),
    [
        (ChangeKind.MAINTENANCE, ChangeKind.END_MAINTENANCE, "web1"),
        (ChangeKind.UNMANAGE, ChangeKind.MANAGE, "web1"),
        (ChangeKind.NODE_MAINTENANCE, ChangeKind.END_NODE_MAINTENANCE, "alpha"),
        (ChangeKind.CLUSTER_MAINTENANCE, ChangeKind.END_CLUSTER_MAINTENANCE, ""),
    ],
)
async def test_maintenance_begins_and_ends_without_a_restart(
    begin: ChangeKind, end: ChangeKind, name: str, journal: Journal
) -> None:
    async with calm() as backend:
        before = boots(backend)
        assert isinstance(plan_change(backend.cluster, end, name), str)
        await make(backend, begin, name, journal)
        assert isinstance(plan_change(backend.cluster, begin, name), str)
        await make(backend, end, name, journal)
        assert isinstance(plan_change(backend.cluster, end, name), str)
        assert rebooted(backend, before) == set()


async def test_failures_are_cleaned_up_without_a_restart(journal: Journal) -> None:
    async with calm() as backend:
        before, state = boots(backend), backend.world.state
        guest = backend.world.guest("web1")
        for node in ("alpha", "bravo"):
            record_result(state, guest, node, "monitor", 1, 4, "it did not answer")
        await backend.refresh()
        assert len(backend.cluster.failures) == 2
        await make(backend, ChangeKind.CLEANUP, "web1", journal)
        assert backend.cluster.failures == ()
        assert not found(backend, "web1").maintenance
        assert rebooted(backend, before) == set()


async def test_no_vm_is_started_where_libvirt_is_down(journal: Journal) -> None:
    async with calm() as backend:
        for node in backend.cluster.nodes:
            backend.world.stop_libvirt(node.name)
        await backend.refresh()
        change = planned(backend, ChangeKind.START, "staging")
        with pytest.raises(Refused, match="the node would be fenced with"):
            await carry_out(make_change, backend, change, journal)
        assert not written(backend)


async def test_a_vm_that_failed_to_start_is_started_after_a_cleanup(journal: Journal) -> None:
    async with calm() as backend:
        guest = backend.world.guest("staging")
        guest.target_role, guest.cannot_start_on = None, frozenset(backend.world.state.hosts)
        for node in guest.cannot_start_on:
            record_result(backend.world.state, guest, node, "start", 1, 4, "no such disk")
        await backend.refresh()
        await make(backend, ChangeKind.CLEANUP, "staging", journal)
        assert found(backend, "staging").state is VMState.RUNNING


async def test_a_ban_moves_the_vm_away_live_and_is_lifted(journal: Journal) -> None:
    async with calm() as backend:
        before = boots(backend)
        change = plan_change(backend.cluster, ChangeKind.BAN, "web1", lifetime_s=7200)
        assert isinstance(change, Change)
        await carry_out(make_change, backend, change, journal)
        assert found(backend, "web1").node != "alpha"
        assert found(backend, "web1").constraints[0].expires is not None
        await make(backend, ChangeKind.LIFT_BAN, "web1", journal)
        assert found(backend, "web1").constraints == ()
        assert rebooted(backend, before) == set()


async def test_a_node_whose_fencing_failed_is_confirmed_by_hand(journal: Journal) -> None:
    async with calm() as backend:
        assert isinstance(plan_change(backend.cluster, ChangeKind.CONFIRM_FENCING, "charlie"), str)
        lost = running_on(backend, "charlie")
        backend.world.kill("charlie")
        backend.world.state.hosts["charlie"].next_at = None
        await backend.refresh()
        change = planned(backend, ChangeKind.CONFIRM_FENCING, "charlie")
        proposal = await propose_change(Context(backend, journal), change)
        assert {a.resource for a in proposal.work.actions if a.kind is ActionKind.START} == lost
        await make(backend, ChangeKind.CONFIRM_FENCING, "charlie", journal)
        assert all(found(backend, vm).state is VMState.RUNNING for vm in lost)


async def test_an_interrupted_restart_is_finished_by_the_next_start(journal: Journal) -> None:
    async with calm() as backend:
        change = planned(backend, ChangeKind.RESTART, "web1")
        await cut_short(at(Stage.FOLLOWING), make_change, backend, change, journal)
        [entry] = interrupted(backend, journal)
        await carry_out(resume, backend, entry)
        assert found(backend, "web1").state is VMState.RUNNING
        assert found(backend, "web1").own_target_role is None


async def test_resume_does_not_begin_an_unsent_change(journal: Journal) -> None:
    async with calm() as backend:
        change = planned(backend, ChangeKind.STOP, "web1")
        await cut_short(at(Stage.CHANGING), make_change, backend, change, journal)
        for entry in interrupted(backend, journal):
            await carry_out(resume, backend, entry)
        assert written(backend) == []
        assert found(backend, "web1").state is VMState.RUNNING


@pytest.mark.parametrize(
    ("kind", "name", "why"),
    [
        (ChangeKind.START, "web1", "web1 is running"),
        (ChangeKind.STOP, "staging", "staging is stopped"),
        (ChangeKind.END_MAINTENANCE, "web1", "not in maintenance mode"),
    ],
)
async def test_needless_change_is_refused_with_the_reason(
    kind: ChangeKind, name: str, why: str
) -> None:
    async with calm() as backend:
        refused = plan_change(backend.cluster, kind, name)
        assert isinstance(refused, str) and why in refused


async def test_a_node_without_libvirt_is_not_fenced_by_a_shutdown() -> None:
    async with calm() as backend:
        assert isinstance(backend, SimulatedBackend)
        backend.world.stop_libvirt("alpha")
        await backend.refresh()
        refused = plan_change(backend.cluster, ChangeKind.STOP, "web1")
        assert isinstance(refused, str) and "fenced" in refused


async def test_a_restart_that_may_not_go_on_names_the_command_that_is_left(
    journal: Journal,
) -> None:
    async with calm() as backend:
        send = backend.writer.send

        async def once(command: Command) -> CommandResult:
            if "Stopped" not in str(command):
                raise NotPermitted("the ACLs do not allow this", where="alpha")
            return await send(command)

        backend.writer.send = once
        error = await failure_of(make(backend, ChangeKind.RESTART, "web1", journal))
        assert "web1 is stopped" in error.what
        assert error.fix == "fix the cause, then run `vmferry start web1`"


async def test_a_refresh_replaces_the_whole_history_without_a_restart(journal: Journal) -> None:
    async with calm() as backend:
        before, history = boots(backend), calls(found(backend, "web1"))
        assert not is_reached(backend.cluster, ExpectedState.PROBED, "web1", "alpha", history)
        await make(backend, ChangeKind.REFRESH, "web1", journal)
        assert set(history).isdisjoint(calls(found(backend, "web1")))
        assert not found(backend, "web1").maintenance
        assert rebooted(backend, before) == set()


@pytest.mark.parametrize("name", ["shared-storage", "mail-service", "mail-ip", "fencing"])
async def test_the_restart_of_a_resource_names_the_guests_that_need_it(
    name: str, journal: Journal
) -> None:
    async with calm() as backend:
        before = boots(backend)
        proposal = await propose_change(
            Context(backend, journal), planned(backend, ChangeKind.RESTART, name)
        )
        assert len(proposal.stakes.stopped) == (name != "fencing")
        await make(backend, ChangeKind.RESTART, name, journal)
        assert rebooted(backend, before) == set(proposal.stakes.stopped)


async def test_an_interrupted_restart_of_a_resource_is_finished(journal: Journal) -> None:
    async with calm() as backend:
        change = planned(backend, ChangeKind.RESTART, "fencing")
        await cut_short(at(Stage.FOLLOWING), make_change, backend, change, journal)
        [entry] = interrupted(backend, journal)
        await carry_out(resume, backend, entry)
        assert backend.cluster.resource("fencing").roles


async def test_a_change_of_a_group_keeps_the_value_of_a_member(journal: Journal) -> None:
    async with calm() as backend:
        await make(backend, ChangeKind.MAINTENANCE, "mail-ip", journal)
        await make(backend, ChangeKind.MAINTENANCE, "mail-service", journal)
        for name in ("mail-service", "mail-ip"):
            assert backend.cluster.resource(name).own_maintenance


async def test_a_lost_node_does_not_prevent_the_cleanup_on_the_others() -> None:
    async with calm() as backend:
        for node in ("alpha", "bravo"):
            record_result(backend.world.state, backend.world.guest("web1"), node, "monitor", 1, 4)
        await backend.refresh()
        cluster = backend.cluster
    nodes = (replace(n, state=NodeState.OFFLINE) if n.name == "bravo" else n for n in cluster.nodes)
    change = plan_change(replace(cluster, nodes=tuple(nodes)), ChangeKind.CLEANUP, "web1")
    assert [step.node for step in change.steps if step.until == ExpectedState.PROBED] == ["alpha"]


async def test_a_stop_that_hangs_is_cut_short_by_a_power_off(journal: Journal) -> None:
    async with calm() as backend:
        guest = backend.world.guest("web1")

        def hang(progress: Progress) -> None:
            if progress.stage is Stage.FOLLOWING:
                backend.world.advance(1)
                guest.activity.left_s = math.inf

        stop = planned(backend, ChangeKind.STOP, "web1")
        stopping = asyncio.create_task(make_change(backend, stop, journal, hang))
        await until(lambda: found(backend, "web1").state is VMState.STOPPING, "stopping")
        await make(backend, ChangeKind.POWER_OFF, "web1", journal)
        await stopping
        assert "virsh -c qemu:///system destroy web1" in written(backend)
        assert found(backend, "web1").state is VMState.STOPPED
