"""What runs, and what is down, can be seen without a key."""

from __future__ import annotations

import re

import pytest

from backends.clusters.simulated import SimulatedBackend
from support.app_operator import at_the_app
from support.app_scene import colleague_moves, confirm


def matches(operator, pattern):
    return any(re.search(pattern, line) for line in operator.lines())


async def let_pass(operator, seconds):
    """Each second is drawn, however slow the machine is."""
    for _ in range(seconds):
        await operator.backend.advance(1)
        await operator.until(
            lambda: operator.main.cluster == operator.backend.cluster, "drawn", step_s=0
        )


async def test_a_migration_has_a_wide_bar_its_figures_and_its_key_in_every_tab(backend, journal):
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        colleague_moves(operator, "web1", "bravo")
        line = r"➜ web1 → bravo  [▇▁]{16,} +\d+% .*0:\d\d.*iB/s +a Abort"
        await let_pass(operator, 7)
        await operator.until(lambda: matches(operator, "▇{16,}▁+ bravo"), "its panel", step_s=0)
        for key in "2345":
            await operator.press(key)
            await operator.until(lambda: matches(operator, line), f"in tab {key}", step_s=0)
        await operator.pilot.click(offset=operator.at("a Abort"))
        await operator.until(lambda: operator.app.screen is not operator.main, "asked", step_s=0)
        assert operator.board.selected_vm == "web1"


async def test_an_evacuation_ticks_off_its_vms(journal):
    backend = SimulatedBackend(3, 16, 1, 0, "calm")
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        vms = [vm.id for vm in backend.cluster.vms if vm.node == "charlie"]
        operator.board.select(vms[0])
        await operator.press("e")
        await operator.until(lambda: operator.app.screen.query("#confirm:focus"), "asked")
        await confirm(operator)
        await operator.until_sees(f"Evacuating charlie  0 of {len(vms)} done", step_s=0)
        assert all(matches(operator, f"[·➜] {vm} → ") for vm in vms)
        await operator.until(lambda: matches(operator, r"✔ \S+ → .*downtime"), "ticked", step_s=5)


async def test_the_queue_counts_a_vm_that_moves_along(journal):
    async with at_the_app(SimulatedBackend(4, 24, 1, 0, "calm"), journal) as operator:
        await operator.press(":")
        await operator.type("move api,web1 bravo")
        await operator.until_sees("Move")
        await operator.press("enter")
        await operator.until_sees("Cancel")
        await confirm(operator)
        await operator.until(lambda: matches(operator, r"Queue  0 of \d done"), "queued", step_s=0)
        assert operator.sees("0 of 3 done") and operator.sees("cache → bravo")


async def test_the_time_left_fits_beside_a_long_name(journal):
    backend = SimulatedBackend(4, 24, 1, 0, "calm")
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        colleague_moves(operator, "monitoring", "charlie")
        await let_pass(operator, 5)
        await operator.press("2")
        line = r"monitoring → charlie .*\d:\d\d.*iB/s +a Abort"
        await operator.until(lambda: matches(operator, line), "its line", step_s=0)


async def test_a_stalled_migration_shows_its_rates_and_what_will_happen(journal):
    async with at_the_app(SimulatedBackend(4, 24, 1, 0, "stubborn"), journal) as operator:
        await operator.until(lambda: matches(operator, "copy rate .* dirty rate"), "both rates")
        assert operator.sees("If it times out, Pacemaker reboots web1")
        assert operator.backend.cluster.migration("web1").stalled


async def test_a_vm_that_is_down_comes_before_the_node_that_took_it_down(journal):
    async with at_the_app(SimulatedBackend(2, 6, 1, 0, "node-loss"), journal) as operator:
        header = r"quorum  ✖ db-replica DOWN since [\d:]+: anti-colocated with db-primary"
        await operator.until(lambda: matches(operator, header), "the header", step_s=3)
        assert operator.sees("✖ db-replica DOWN") and operator.sees("last fenced")
        assert not operator.sees("unreachable")


async def test_the_header_has_one_whole_message_and_n_covers_nothing(journal):
    async with at_the_app(SimulatedBackend(4, 9, 1, 0, "night"), journal) as operator:
        await operator.until_sees("History(")
        await operator.until_sees("it is banned from alpha, charlie, delta  ⚠ bravo must not fail")
        await operator.press("n")
        assert operator.lines()[-2].startswith(" Problem 1 of 1  web1 can run only on bravo")
        assert not operator.app._notifications


async def test_a_small_cluster_has_open_details_with_address_and_rates(journal):
    async with at_the_app(SimulatedBackend(2, 6, 1, 0, "calm"), journal) as operator:
        operator.board.select("web1")
        await operator.until_sees("10.0.0.21")
        await operator.until(lambda: matches(operator, r"net in/out +\d.*B/s"), "its rates")
        await operator.press("i")
        await operator.until(lambda: not operator.sees("10.0.0.21"), "closed")


@pytest.mark.parametrize("tab", "12")
async def test_the_filter_finds_a_guest_by_its_address(backend, journal, tab):
    async with at_the_app(backend, journal) as operator:
        await operator.press(tab, "slash", *"0.0.21")
        await operator.until(lambda: operator.main.selection.vm == "web1", "found")
        assert not operator.sees("mail")


async def test_a_rolling_reboot_says_what_it_waits_for_and_is_no_crash_until_it_gives_up(journal):
    backend = SimulatedBackend(3, 3, 1, 0, "reboot-fails")
    for guest in backend.world.state.guests.values():
        guest.dirty_rate_bytes_per_s, guest.memory_bytes = 0.0, 64 * 2**20
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        operator.main.action_start("rolling_reboot")
        await operator.until(
            lambda: operator.app.screen.query("#confirm:focus, #word:focus"), "asked"
        )
        await confirm(operator)
        await operator.until_sees("◔ Rolling reboot  0 of 3 done")
        await operator.until_sees("charlie  rebooting for ", step_s=5)
        assert operator.sees("timeout after 30:00") and operator.sees("◔ charlie")
        assert matches(operator, "· alpha +waiting") and matches(operator, "✔ bravo +has rebooted")
        events = operator.controller.session_events
        assert not operator.sees("✖") and not events.unread
        history = [event.text for event in events.log.events]
        assert "rebooting charlie" in history and not any("vmferry will" in e for e in history)
        await operator.until_sees("‖ Rolling reboot", step_s=300)
        await operator.until_sees("✖ charlie is offline")
