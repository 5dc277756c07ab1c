"""Keys that start, stop and maintain VMs. A word confirms what stops a guest."""

from __future__ import annotations

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.cluster import VMState
from backends.operations.workflows.move.proposal import propose_move
from support.app_operator import at_the_app
from support.storage.guest_state import add_transient_tpm
from support.workflow_helpers import found, written
from tui.actions.change import CHANGES
from widgets.base.selection import Selection


async def test_a_vm_is_shut_down_with_a_word_and_taken_back_with_undo(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        operator.board.select("web1")
        await operator.press("P")
        await operator.until_sees("--parameter-value Stopped")
        await operator.press("enter")
        assert written(backend) == []
        await operator.type("STOP")
        await operator.press("enter")
        await operator.until(lambda: found(backend, "web1").state is VMState.STOPPED, "stopped")
        await operator.until(lambda: not operator.controller.runner.under_way, "it has ended")
        await operator.press("u")
        await operator.until_sees("shutting down web1")
        await operator.until_sees("--delete-parameter")
        await operator.press("enter")
        await operator.until(lambda: found(backend, "web1").state is VMState.RUNNING, "running")


async def test_a_restart_says_loudly_that_the_guest_is_rebooted(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        operator.board.select("web1")
        await operator.press("O")
        await operator.until_sees("THIS REBOOTS THE GUEST OF web1")
        await operator.press("escape")
        assert written(backend) == []


async def test_maintenance_needs_no_word_because_nothing_stops(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        operator.board.select("web1")
        await operator.press("H")
        await operator.until_sees("nothing will be stopped or moved")
        await operator.press("enter")
        await operator.until(lambda: found(backend, "web1").maintenance, "maintenance")


async def test_an_action_is_found_by_the_word_of_other_tools(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        operator.board.select("web1")
        await operator.press("colon")
        await operator.type("reboot")
        await operator.until_sees("Restart: web1")


async def test_power_off_takes_another_word_than_a_shutdown(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        operator.controller.begin("power_off", Selection(vm="web1"))
        await operator.until_sees("POWEROFF")
        assert not operator.sees("STOP")


async def test_one_undo_moves_back_all_that_were_moved_together(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        homes = {vm: found(backend, vm).node for vm in ("web1", "web2")}
        context = operator.controller.runner.context
        operator.controller.queue.enqueue(await propose_move(context, [*homes], "charlie"))
        await operator.until(lambda: not operator.controller.runner.under_way, "they have moved")
        await operator.press("u")
        await operator.until_sees(f"→ {homes['web2']}")
        await operator.press("enter")
        await operator.until(lambda: homes == {vm: found(backend, vm).node for vm in homes}, "back")


async def test_read_only_offers_no_change(journal: Journal) -> None:
    backend = SimulatedBackend(3, 12, speed=0, scenario="calm", read_only=True)
    async with at_the_app(backend, journal) as operator:
        chosen = Selection("alpha", vm="web1")
        for name in ("undo", *(each.spec.name for each in CHANGES)):
            action = operator.controller.actions[name]
            assert not action.suits(backend.cluster, chosen)
            assert "--read-only" in action.objection(chosen)
            operator.controller.begin(name, chosen)
            assert operator.app.screen is operator.main


async def test_a_loss_of_state_shows_on_a_small_screen_and_takes_another_word(
    backend: SimulatedBackend, journal: Journal, monkeypatch
) -> None:
    add_transient_tpm(monkeypatch, "web1")
    async with at_the_app(backend, journal, (80, 24)) as operator:
        operator.board.select("web1")
        await operator.press("P")
        await operator.until_sees("STATE LOSS: web1 loses")
        await operator.until_sees("Type STOP LOSE")
        await operator.type("STOP")
        await operator.press("enter")
        assert written(backend) == []
        await operator.press("space", *"LOSE", "enter")
        await operator.until(lambda: found(backend, "web1").state is VMState.STOPPED, "stopped")
