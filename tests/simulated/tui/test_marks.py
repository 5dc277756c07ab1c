"""Filters choose VMs, and actions apply to those that are marked."""

from __future__ import annotations

import pytest

from backends.clusters.simulated import SimulatedBackend
from support.app_operator import STRIDE_S, at_the_app
from widgets.base.filter import matches, parse_filter


@pytest.mark.parametrize(
    ("text", "shown"),
    [("WEB|db", "web1 web2 db"), ("db,vpn", "db vpn"), ("!web", "db vpn"), ("!web|db", "vpn"),
     ("web !2", "web1"), ("db|", "db"), ("db !", "db")],
)  # fmt: skip
def test_filters_take_alternatives_and_negation(text, shown):
    terms = parse_filter(text)
    assert [vm for vm in ("web1", "web2", "db", "vpn") if matches(vm, terms)] == shown.split()


@pytest.mark.parametrize("view", "12")
async def test_all_that_a_filter_shows_is_stopped_with_one_word(backend, journal, view):
    async with at_the_app(backend, journal, (80, 24)) as operator:
        await operator.press(view, "slash", *"web,vpn", "enter", "ctrl+a")
        await operator.until_sees("3 marked")
        await operator.press("P")
        await operator.until_sees("stay off")
        await operator.press(*"STOP", "enter")
        await operator.until_sees("finished shutting down", step_s=STRIDE_S)
        off = {vm.id for vm in backend.cluster.vms if vm.node is None}
        assert off == {"web1", "web2", "vpn"} and not operator.board.marked


async def test_marks_on_running_and_stopped_vms_offer_both_ways(journal):
    backend = SimulatedBackend(4, 24, 1, 0, "calm")
    async with at_the_app(backend, journal, (80, 24)) as operator:
        operator.board.toggle("vpn", "staging")
        operator.board.select("web1")
        await operator.press("full_stop")
        await operator.until_sees("2 marked VMs")
        assert not operator.sees("Abort")
        await operator.press("P")
        await operator.until_sees("Start instead")
        await operator.press("ctrl+o")
        await operator.until_sees("Shut down instead")
