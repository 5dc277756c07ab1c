"""A VM is moved as the operator has read and confirmed, and nothing else happens to it."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.migration import MigrationResult
from backends.model.plan import Prediction
from support.app_operator import BARS, at_the_app
from support.app_scene import arrived, confirm, vm_of, writes
from support.workflow_helpers import outline


async def test_a_vm_dragged_with_the_mouse_arrives_and_leaves_no_constraint(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.drag("web1", "bravo")
        await operator.until_sees("d Details")
        assert operator.sees("LIVE")
        assert not writes(operator)
        await operator.press("enter")
        await operator.until(lambda: bool(backend.cluster.migrations), "migrating")
        await operator.until(lambda: arrived(operator, "web1", "bravo"), "arrived")
        assert outline(writes(operator)) == [
            "move web1 bravo",
            "clear web1",
        ]
        await operator.until_sees("web1 is now running on bravo: ")


async def test_a_new_epoch_alone_needs_no_second_confirmation(backend, journal):
    async with at_the_app(backend, journal) as operator:
        await operator.drag("web1", "bravo")
        await operator.until_sees("d Details")
        await operator.press("d")
        backend.world.execute(
            ("crm_attribute", "--node", "alpha", "--name", "age", "--update", "1")
        )
        await backend.refresh()
        await operator.press("enter")
        await operator.until(lambda: arrived(operator, "web1", "bravo"), "arrived")


async def test_a_vm_moved_with_the_keyboard_arrives(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.pick_up("web1")
        await operator.until_sees("LIVE")
        await operator.type("char")
        await operator.press("enter")
        await operator.until_sees("d Details")
        await operator.press("enter")
        await operator.until(lambda: arrived(operator, "web1", "charlie"), "arrived")


async def test_a_second_drop_waits_until_the_first_has_arrived(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        at_once = 0

        def both_arrived() -> bool:
            nonlocal at_once
            at_once = max(at_once, len(backend.cluster.migrations))
            return arrived(operator, "web1", "bravo") and arrived(operator, "db-replica", "bravo")

        for vm, node in (("web1", "bravo"), ("db-replica", "bravo")):
            await operator.drag(vm, node)
            await operator.until_sees("d Details")
            operator.step_s = 0.0
            await confirm(operator)
        await operator.until(lambda: len(operator.controller.runner.under_way) == 2, "queued")
        operator.step_s = 1.0
        await operator.until(both_arrived, "both arrived")
        assert at_once == 1


async def test_a_large_cluster_is_asked_for_its_verdicts_a_few_nodes_at_a_time(
    journal: Journal,
) -> None:
    """The first columns need not wait for the last."""
    large = SimulatedBackend(nodes=20, vms=20, seed=1, speed=0, scenario="calm")

    def questions() -> int:
        return sum("crm_simulate" in sent.command for sent in large.commands.sent)

    async with at_the_app(large, journal, size=(120, 40)) as operator:
        vm = next(vm for vm in large.cluster.vms if vm.live_migration.possible and vm.node)
        await operator.until(
            lambda: (
                bool(operator.controller.health_monitor.assessment.mobilities)
                and operator.controller.audits.choose_shown() is not None
            ),
            "everybody has looked",
        )
        operator.board.select(vm.id)
        before = questions()
        await operator.press("m")
        await operator.until_sees("★")
        assert questions() - before == 4, "two nodes, four, eight, and what is left"


async def test_no_vm_is_shown_as_movable_while_libvirt_on_its_node_is_down(
    backend: SimulatedBackend, journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tui.session.health.REST_FACTOR", 0.0)
    async with at_the_app(backend, journal) as operator:
        health = operator.controller.health_monitor

        def moves_live(vm: str) -> bool:
            return health.assessment.mobility_of(vm_of(operator, vm)).kind.is_live

        await operator.until(lambda: moves_live("web1"), "shown as movable")
        backend.world.stop_libvirt("alpha")
        await operator.until(lambda: not moves_live("web1"), "no longer shown as movable")
        backend.world.start_libvirt("alpha")
        await operator.until(lambda: moves_live("web1"), "shown as movable again")


async def test_the_verdicts_of_a_vm_in_hand_follow_the_cluster(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        backend.world.stop_libvirt("bravo")
        await operator.pick_up("web1")
        await operator.until_sees("libvirt is down")
        backend.world.start_libvirt("bravo")
        await operator.until(lambda: not operator.sees("libvirt is down"), "bravo may take it")
        await operator.until_sees("LIVE")


async def test_marked_vms_move_together_also_if_a_filter_hides_some(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        for vm in ("web1", "vpn"):
            await operator.press("slash", *["backspace"] * 4, *vm, "enter", "x")
        await operator.press("m")
        await operator.until(lambda: {*operator.board.dragging} == {"web1", "vpn"}, "both in hand")
        await operator.press("escape", "escape")
        assert operator.board.marked, "the filter goes first"
        await operator.press("escape")
        assert not operator.board.marked


async def test_what_is_picked_up_in_the_list_is_in_hand_on_the_board(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.press("2", "x", "down", "x", "m")
        await operator.until(lambda: len(operator.board.dragging) == 2, "both in hand")
        await operator.until(lambda: operator.main.switcher.current_name == "board", "the board")


async def test_escape_leaves_everything_as_it_is(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.drag("web1", "bravo")
        await operator.until_sees("d Details")
        await operator.press("escape")
        await operator.until(lambda: operator.app.screen is operator.main, "closed")
        assert not writes(operator)


async def test_a_reboot_is_never_confirmed_by_enter_alone(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.drag("legacy-erp", "charlie")
        await operator.until_sees("REBOOT")
        await operator.until_sees("allow-migrate")
        await operator.press("enter", "enter")
        await operator.type("legacy")
        await operator.press("enter", "tab", "enter")
        assert not writes(operator)
        assert not operator.controller.runner.under_way


@pytest.mark.parametrize("word", ["legacy-erp", "REBOOT"])
async def test_a_reboot_is_carried_out_when_the_word_is_typed(
    backend: SimulatedBackend, journal: Journal, word: str
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.drag("legacy-erp", "charlie")
        await operator.until_sees("allow-migrate")
        await operator.type(word)
        await operator.press("enter")
        await operator.until(lambda: bool(operator.controller.runner.under_way), "under way")
        await operator.until(lambda: arrived(operator, "legacy-erp", "charlie"), "arrived")


async def test_a_refused_move_says_why_and_can_only_be_closed(
    backend: SimulatedBackend, journal: Journal
) -> None:
    backend.world.execute(("crm_standby", "--node", "charlie", "--update", "on"))
    async with at_the_app(backend, journal) as operator:
        await operator.until_sees("standby")
        await operator.drag("web1", "charlie")
        await operator.until_sees("charlie cannot take it: it is in standby")
        await operator.press("enter", "enter")
        assert not writes(operator)


async def test_a_refusal_names_the_vm_that_has_to_stay_apart(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.pick_up("db-replica")
        await operator.type(vm_of(operator, "db-primary").node or "")
        await operator.press("enter")
        await operator.until_sees("db-primary, which runs there")


async def test_read_only_shows_the_plan_and_offers_nothing(journal: Journal) -> None:
    backend = SimulatedBackend(3, 12, 1, 0, "calm", read_only=True)
    async with at_the_app(backend, journal) as operator:
        assert operator.sees("read-only")
        await operator.drag("web1", "bravo")
        await operator.until_sees("d Details")
        assert operator.sees("read-only: vmferry was started with")
        assert operator.sees("Commands to be run") and not operator.sees("yourself")
        assert not operator.app.screen.query_one("#confirm").display
        await operator.press("enter")
        await operator.until(lambda: operator.app.screen is operator.main, "closed")
        assert not writes(operator)


async def test_a_plan_that_has_become_another_is_shown_again(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.drag("web1", "bravo")
        await operator.until_sees("d Details")
        backend.world.execute(("crm_standby", "--node", "bravo", "--update", "on"))
        await backend.advance(0.25)
        await operator.press("enter")
        await operator.until_sees("The cluster has changed")
        await operator.until_sees("bravo cannot take it: it is in standby")
        assert not writes(operator)


async def test_a_failed_move_says_how_the_vm_stands(
    backend: SimulatedBackend, journal: Journal
) -> None:
    backend.world.fail_next_migration("web1")
    async with at_the_app(backend, journal) as operator:
        await operator.drag("web1", "bravo")
        await operator.until_sees("d Details")
        await operator.press("enter")
        await operator.until_sees("did not go as planned")
        assert operator.sees("Migration failed. web1 is still running on alpha.")
        assert operator.app.screen is operator.main, "no dialog opens by itself"


async def test_leftover_constraints_are_removed_when_confirmed(
    backend: SimulatedBackend, journal: Journal
) -> None:
    backend.world.execute(("crm_resource", "--move", "--resource", "web1", "--node", "bravo"))
    async with at_the_app(backend, journal) as operator:
        await operator.until(
            lambda: not backend.cluster.migrations and backend.cluster.vm("web1").node == "bravo",  # type: ignore[union-attr]
            "moved by a colleague",
        )
        operator.board.select("web1")
        await operator.press("c")
        await operator.until_sees("cli-prefer-web1: prefer bravo")
        assert not writes(operator)
        await operator.press("enter")
        await operator.until(lambda: arrived(operator, "web1", "bravo"), "cleared")
        assert outline(writes(operator)) == ["clear web1"]


async def test_quitting_at_once_disturbs_no_migration_and_the_next_start_finishes_it(
    tmp_path: Path,
) -> None:
    first = SimulatedBackend(nodes=3, vms=12, seed=1, speed=0, scenario="calm")
    async with at_the_app(first, Journal(tmp_path)) as operator:
        await operator.drag("web1", "bravo")
        await operator.until_sees("d Details")
        await operator.press("enter")
        await operator.until(lambda: bool(first.cluster.migrations), "migrating")
        operator.step_s = 0.01  # it still migrates when the dialog is there
        await operator.press("q")
        await operator.until_sees("Quit vmferry?")
        await operator.press("enter")
        await operator.until(lambda: not operator.sees("Quit vmferry?"), "Enter stays")
        await operator.press("q")
        await operator.until_sees("Quit vmferry?")
        await operator.pilot.click(offset=operator.at("Quit at once  "))
        await operator.until(lambda: not operator.app.is_running, "left")
        assert operator.app.must_leave.is_set()
        assert outline(writes(operator)) == ["move web1 bravo"]
    await first.close()
    first.world.advance(60)

    again = SimulatedBackend(nodes=3, vms=12, seed=1, speed=0, scenario="calm")
    again.world = first.world
    async with at_the_app(again, Journal(tmp_path)) as operator:
        await operator.until(lambda: arrived(operator, "web1", "bravo"), "finished")
        assert outline(writes(operator)) == ["clear web1"]


class Slowly(SimulatedBackend):
    """Notes which nodes it is asked about, in turn."""

    def __init__(self) -> None:
        super().__init__(20, 60, 1, 0, "calm")
        self.asked: list[str] = []

    async def predict(self, vms: Sequence[str], nodes: Sequence[str]) -> Mapping[str, Prediction]:
        self.asked += nodes
        return await super().predict(vms, nodes)

    async def configuration(self) -> bytes:
        """Never: the doctor begins with it, and has nodes asked about all VMs, too."""
        never: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
        return await never


async def test_the_columns_in_sight_have_their_verdicts_before_the_others(
    journal: Journal,
) -> None:
    backend = Slowly()
    async with at_the_app(backend, journal, size=(80, 20)) as operator:
        board = operator.main.board
        await operator.until(lambda: 0 < len(board.viewport.nodes()) < 20, "a part is in sight")
        board.select(None, backend.cluster.nodes[-1].name)
        await operator.until(
            lambda: backend.cluster.nodes[-1].name in board.viewport.nodes(), "the end is in sight"
        )
        seen = set(board.viewport.nodes())
        last = next(
            vm
            for vm in backend.cluster.vms
            if vm.node == board.selection.node and vm.live_migration.possible
        )
        backend.asked.clear()
        others = {node.name for node in backend.cluster.nodes} - {last.node}
        await operator.pick_up(last.id)
        await operator.until(lambda: others <= set(backend.asked), "all were asked about")
        begun = len(seen) - 1
        assert set(backend.asked[:begun]) == seen - {last.node}


class Endless(Slowly):
    """Answers the first question about moves, and no other."""

    def __init__(self) -> None:
        super().__init__()
        self.given_up = False

    async def predict(self, vms: Sequence[str], nodes: Sequence[str]) -> Mapping[str, Prediction]:
        if not self.asked:
            return await super().predict(vms, nodes)
        try:
            return await asyncio.get_running_loop().create_future()
        except asyncio.CancelledError:
            self.given_up = True
            raise


async def test_the_node_under_the_pointer_comes_first_and_the_rest_ends_with_the_drag(
    journal: Journal,
) -> None:
    backend = Endless()
    async with at_the_app(backend, journal) as operator:
        board = operator.main.board
        await operator.until(lambda: len(board.viewport.nodes()) > 2, "a part is in sight")
        *_, target = board.viewport.heads()
        first = board.viewport.nodes()[0]
        vm = next(
            vm for vm in backend.cluster.vms if vm.node == first and vm.live_migration.possible
        )
        await operator.pilot.mouse_down(offset=operator.at(vm.id, below=BARS))
        await operator.pilot.hover(offset=operator.at(target, below=BARS))
        await operator.until(lambda: bool(backend.asked), "the scheduler was asked")
        assert backend.asked[0] == target
        await operator.until_sees("✔ LIVE")
        await operator.press("escape")
        await operator.until(lambda: backend.given_up, "nothing more is asked")


async def test_a_card_that_rests_on_a_node_gets_the_forecast_of_its_plan(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        journal.results.add(backend.cluster, MigrationResult("web2", "alpha", "bravo", 9, 8 << 30))
        await operator.pick_up("web1")
        await operator.type("bravo")
        await operator.until_sees("╰ takes ")
        [figure] = re.findall(r"takes about (\d+) s", operator.screen_text())
        await operator.press("enter")
        pattern = rf"web1 will take about {figure} s"
        await operator.until(lambda: bool(re.search(pattern, operator.screen_text())), "planned")
        assert not writes(operator)


async def test_a_move_shows_neither_its_constraint_as_a_leftover_nor_a_notice_over_the_cards(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.drag("web1", "bravo")
        await confirm(operator)

        def has_ended() -> bool:
            assert not operator.sees("⚑")
            return (
                operator.sees("✔ web1 is now running on bravo")
                and not operator.controller.runner.under_way
            )

        await operator.until(has_ended, "moved", step_s=0.5)
        assert not operator.app.query("Toast")
