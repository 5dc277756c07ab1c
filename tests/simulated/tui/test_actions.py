"""Each action by itself, on a simulated cluster, without a screen."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.change import ChangeKind
from backends.model.cluster import NodeState
from backends.model.replace import replace
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.change.batch import propose_changes
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.rescue import abort_or_recover
from support.operations.scene import boots, calm, place, typed
from support.recording_ui import Table, text
from support.waiting import until
from support.workflow_helpers import found
from tui.actions.balance import BalanceAction
from tui.actions.checklist import ChecklistAction
from tui.actions.clear import ClearAction
from tui.actions.evacuation import EvacuateAction
from tui.actions.plan_editor import PlanEditor
from tui.actions.rescue import RescueAction
from tui.actions.tuning import SpeedAction
from tui.actions.unstandby import EndStandbyAction
from tui.session.failback import FailbackService
from tui.session.runner import RunningAction, running_action
from widgets.base.selection import Selection

VM = Selection(vm="web1")


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    async with calm() as backend:
        yield backend


@pytest.fixture
async def table(backend: SimulatedBackend, journal: Journal) -> AsyncIterator[Table]:
    table = Table(backend, journal)
    yield table
    await table.ui.close()


def elsewhere(backend: SimulatedBackend, vm: str) -> str:
    home = place(backend, vm)
    return next(n.name for n in backend.cluster.nodes if n.can_host and n.name != home)


async def test_a_vm_that_is_picked_up_and_dropped_arrives(
    table: Table, backend: SimulatedBackend
) -> None:
    before, target = boots(backend), elsewhere(backend, "web1")
    table.moving.begin(VM)
    assert table.board.vms == ("web1",)
    table.moving.picked_up(("web1",))
    nodes = {node.name for node in backend.cluster.nodes}
    await until(lambda: table.board.verdicts.keys() == nodes, "a verdict of each node")
    assert table.board.best in nodes
    table.moving.dropped(("web1",), target)
    assert "cli-prefer-web1" in text(await table.confirm())
    assert place(backend, "web1") == target and not found(backend, "web1").constraints
    assert boots(backend) == before
    assert not table.ui.alarms


async def test_what_is_put_back_gets_no_verdicts_any_more(table: Table) -> None:
    table.moving.picked_up(("web1",))
    table.moving.put_back()
    table.moving.show_verdicts()
    assert not table.board.verdicts


async def test_a_node_is_emptied_and_taken_back(table: Table, backend: SimulatedBackend) -> None:
    evacuating = EvacuateAction(table.runner, table.queue, table.doctor)
    returning = EndStandbyAction(table.runner, table.queue, FailbackService(table.runner, {}))
    node = Selection(node=elsewhere(backend, "web1"))
    cluster = backend.cluster
    assert evacuating.suits(cluster, node) and not returning.suits(cluster, node)
    assert evacuating.objection(node) is None
    evacuating.begin(node)
    heading, _ = table.ui.asked[-1]
    assert heading == f"Evacuate {node.node}"
    proposal = await table.proposal()
    answer = proposal.typed or proposal.enter
    assert answer is not None
    answer.then()
    assert "is evacuating bravo" in (table.queue.objection() or ""), "no other move may begin"
    for vm in cluster.vms:
        may_change = table.queue.objection_to_change([vm.id]) is None
        assert may_change == (vm.node != node.node)
    await until(lambda: not table.runner.under_way, "emptied")

    def state() -> NodeState | None:
        known = backend.cluster.node(node.node or "")
        return known.state if known is not None else None

    assert state() is NodeState.STANDBY and not table.ui.alarms
    assert returning.suits(backend.cluster, node) and returning.objection(node) is None
    assert "already in standby" in (evacuating.objection(node) or "")
    returning.begin(node)
    await table.confirm()
    assert state() is NodeState.ONLINE


async def test_what_is_not_migrating_is_neither_rescued_nor_helped(
    table: Table, backend: SimulatedBackend
) -> None:
    guard = RescueAction(table.runner, table.queue, lambda _vm: RescueMode.GUARD)
    help_it = SpeedAction(table.runner)
    for act in (RescueAction(table.runner, table.queue, abort_or_recover), guard, help_it):
        assert not act.suits(backend.cluster, VM)
        reason = act.objection(VM)
        assert reason == "web1 is not being migrated"
        act.begin(VM)
        proposal = await table.proposal()
        assert reason in text(proposal)
        assert proposal.enter is None and proposal.typed is None, "nothing can be confirmed"


async def test_a_migration_is_aborted_and_the_guest_not_restarted(
    table: Table, backend: SimulatedBackend
) -> None:
    before, home = boots(backend), place(backend, "web1")
    backend.world.guest("web1").memory_bytes *= 64  # it is not over before anybody looks
    typed(backend, "crm_resource", "--move", "-r", "web1", "-N", elsewhere(backend, "web1"))
    rescuing = RescueAction(table.runner, table.queue, abort_or_recover)
    await until(lambda: rescuing.objection(VM) is None, "it copied")
    assert rescuing.suits(backend.cluster, VM)
    rescuing.begin(VM)
    await table.confirm()
    assert place(backend, "web1") == home and boots(backend) == before
    assert not table.ui.alarms


@pytest.mark.parametrize("marked", [(), ("web1", "web2")])
async def test_clearing_names_the_record_of_a_vmferry_that_was_just_killed(
    table: Table, backend: SimulatedBackend, marked: tuple[str, ...]
) -> None:
    state, guest = backend.world.state, backend.world.guest("web1")
    record = {
        "vmferry-run": "3fa9c2d1",
        "vmferry-by": "anna@jump1",
        "vmferry-since": "yesterday",
        "vmferry-set-1": "on-fail=block op=web1-migrate_to",
    }
    guest.on_fail, state.records = "block", {"web1": {"vmferry-web1-3fa9c2d1": record}}
    state.signs["3fa9c2d1"] = math.inf
    state.touch(guest)
    await backend.refresh()
    ClearAction(table.runner, table.board).begin(Selection(vm="web1", marked=frozenset(marked)))
    [said] = table.ui.said
    assert "web1 has on-fail=block" in said and "try again in 20 s" in said


async def test_constraints_are_cleared_where_there_are_any(
    table: Table, backend: SimulatedBackend
) -> None:
    clearing = ClearAction(table.runner, table.board)
    assert not clearing.suits(backend.cluster, VM)
    clearing.begin(VM)
    assert table.ui.said == ["no move has left a constraint on web1"]
    assert not table.ui.asked
    typed(backend, "crm_resource", "--ban", "-r", "web1", "-N", elsewhere(backend, "web1"))
    await backend.refresh()
    assert clearing.suits(backend.cluster, VM) and clearing.objection(VM) is None
    clearing.begin(VM)
    await table.confirm()
    assert not found(backend, "web1").constraints


async def test_who_asks_while_the_cluster_is_examined_is_answered_by_one_more(table: Table) -> None:
    for _ in range(3):
        table.doctor.examine()
    assert table.doctor.examination.running_since is not None
    known = table.doctor
    await until(lambda: known.examination.before is not None, "examined twice")
    await until(lambda: known.examination.running_since is None, "at rest")
    assert known.report is not None and not known.examination.failed


async def test_only_what_vmferry_can_fix_itself_is_offered(journal: Journal) -> None:
    async with SimulatedBackend(3, 12, 1, 0, "unfit") as backend:
        table = Table(backend, journal)
        table.doctor.examine()
        await until(lambda: table.doctor.report is not None, "examined")
        assert table.doctor.report is not None
        table.fix_action.propose(table.doctor.report)
        heading, _ = table.ui.asked[-1]
        assert heading.startswith("Fix ")
        proposal = await table.proposal()
        assert proposal.enter is not None
        await table.ui.close()


async def test_without_anything_highlighted_each_says_what_to_select(
    table: Table, backend: SimulatedBackend
) -> None:
    shown: list[str] = []
    checking = ChecklistAction(table.runner, shown.append)
    for act in (
        checking,
        ClearAction(table.runner, table.board),
        RescueAction(table.runner, table.queue, abort_or_recover),
        table.moving,
    ):
        assert act.objection(Selection()) == "Select a VM first."
        act.begin(Selection())
    evacuating = EvacuateAction(table.runner, table.queue, table.doctor)
    assert evacuating.objection(Selection()) == "Select a node first."
    evacuating.begin(Selection())
    assert table.ui.said == [*["Select a VM first."] * 4, "Select a node first."]
    assert not table.ui.asked and not table.board.vms and not shown
    checking.begin(VM)
    assert shown == ["web1"]


async def test_the_nodes_are_evened_by_moves_that_restart_nothing(
    table: Table, backend: SimulatedBackend
) -> None:
    before = boots(backend)
    backend.world.guest("gitlab").dirty_rate_bytes_per_s = 0  # busy VMs stay
    home = place(backend, "gitlab")
    balancing = BalanceAction(table.runner, table.queue)
    assert balancing.objection(Selection()) is None
    balancing.begin(Selection())
    assert "gitlab" in text(await table.confirm())
    assert place(backend, "gitlab") != home and boots(backend) == before
    assert not table.ui.alarms


async def test_an_evacuation_is_planned_once_the_queued_move_has_arrived(table, backend) -> None:
    target = elsewhere(backend, "web1")
    table.moving.dropped(("web1",), target)
    (await table.proposal()).enter.then()
    EvacuateAction(table.runner, table.queue, table.doctor).begin(Selection(node=target))
    proposal = await table.proposal()
    assert place(backend, "web1") == target
    assert proposal.typed or proposal.enter


async def test_a_rolling_reboot_reserves_the_nodes_but_not_the_vms(table) -> None:
    table.runner.under_way.append(RunningAction((), "", "", whole_node=True, reboots_nodes=True))
    assert table.queue.objection_to_change(["web1"]) is None
    assert table.queue.objection_to_change(["alpha"])


async def test_a_batch_blocks_neither_moves_nor_the_fix_of_another_vm(table, backend) -> None:
    stops = {vm: plan_change(backend.cluster, ChangeKind.STOP, vm) for vm in ("web1", "web2")}
    batch = await propose_changes(table.runner.context, stops)
    table.runner.under_way.append(running_action(batch))
    assert table.queue.objection() is None
    for vm, is_refused in (("web1", True), ("mail", False)):
        dialog = PlanEditor(table.runner).dialog(
            replace(batch, table=replace(batch.table, fixable=(vm,))), print
        )
        *_, fix = dialog.row_actions([vm])
        fix.act(print)
        assert ("vmferry is still" in text(await table.proposal())) is is_refused
