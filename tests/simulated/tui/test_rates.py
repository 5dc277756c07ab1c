"""When the nodes are asked for the disk and network rates of their guests."""

import asyncio
import time

from backends.clusters.simulated import SimulatedBackend
from backends.model.findings import Facts
from backends.model.replace import replace
from support.app_operator import at_the_app
from tui.session import guests


def record_questions(backend, monkeypatch, *, hanging=None, silent=None):
    """Return a list that gets the node of each question about rates."""
    asked, collect = [], backend.collect

    async def record(node, probes):
        if probes[0].name == "guest traffic":
            asked.append(node)
            if node == hanging:
                await asyncio.Event().wait()
            if node == silent:
                return Facts(node, error="timed out")
        return await collect(node, probes)

    monkeypatch.setattr(backend, "collect", record)
    return asked


async def test_only_visible_rates_are_read_and_a_silent_node_holds_up_no_other(
    journal, monkeypatch
):
    backend = SimulatedBackend(3, 12, 1, 0, "calm")
    asked = record_questions(backend, monkeypatch, hanging="alpha", silent="bravo")
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        await operator.press("2")
        await operator.until_sees("if moved")
        assert not asked
        listing = operator.main.switcher.view.widget
        listing.change(replace(listing.order, column="disk"))
        await operator.until_sees("/s")
        assert sorted(asked) == ["alpha", "bravo", "charlie", "charlie"]
        assert backend.cluster.vm(listing.shown[0]).node == "charlie"


async def test_no_rate_is_read_while_the_past_covers_the_list(journal, monkeypatch):
    backend = SimulatedBackend(4, 24, 1, 0, "night")
    asked = record_questions(backend, monkeypatch)
    async with at_the_app(backend, journal, size=(160, 24)) as operator:
        await operator.press("2")
        await operator.until_sees("/s")
        await operator.press("left_square_bracket")
        await operator.until_sees("THE PAST")
        await operator.press("2")
        asked.clear()
        monkeypatch.setattr(guests, "TRAFFIC_S", 0)  # Every rate is due as soon as a node may be.
        end = time.monotonic() + 2 * guests.FIRST_TRAFFIC_S
        await operator.until(lambda: time.monotonic() > end, "later")
        assert not asked
        assert "/s" not in "".join(operator.lines())
