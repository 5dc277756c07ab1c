"""A drag carries the card, leaves its outline, and opens a slot in the node below it."""

from __future__ import annotations

import pytest

from backends.model.migration import Estimate
from backends.model.plan import Verdict, VerdictKind
from backends.model.replace import replace
from support.board_app import Hands, on_board
from support.sample_clusters import make_cluster

pytestmark = pytest.mark.painted

LIVE = Verdict(("web01",), "node02", VerdictKind.LIVE)


def place_of(hands: Hands, text: str) -> tuple[int, int]:
    [found] = [(line.index(text), y) for y, line in enumerate(hands.lines()) if text in line]
    return found


def terminal_text(hands: Hands) -> list[str]:
    """With only the lines painted again that the board has asked for."""
    strips = hands.app.screen._compositor.render_strips()
    return [strip.text for strip in strips][: len(hands.lines())]


async def test_the_card_stays_under_the_pointer_and_leaves_an_outline() -> None:
    async with on_board(make_cluster()) as hands:
        before, (x, y) = hands.lines(), hands.where("web01")
        card = place_of(hands, "● web01")
        await hands.mouse_down((x, y))
        for right, down in ((4, 9), (50, 12), (85, 10)):
            await hands.hover((x + right - 2, y + down))
            assert place_of(hands, "● web01") == (card[0] + right - 2, card[1] + down)
            assert place_of(hands, "╌ web01 ╌")[1] == y
            assert terminal_text(hands) == hands.lines()
        await hands.press("escape")
        assert terminal_text(hands)[6:] == hands.lines()[6:]
        assert [line.replace("▌", " ") for line in hands.lines()] == [
            line.replace("▌", " ") for line in before
        ]


async def test_the_slot_has_verdict_memory_and_forecast_and_hides_no_card() -> None:
    async with on_board(make_cluster(3, 30), size=(120, 50)) as hands:
        hands.board.select("web01")
        await hands.press("m", *"node02")
        assert "… checking" in hands.lines()[place_of(hands, "╭ web01 · 1 GiB")[1] + 1]
        hands.board.show_verdicts({"node02": LIVE})
        untimed = Estimate("web01", "", "", copied_bytes=1 << 29)
        hands.board.show_estimates("node02", [untimed])
        assert "512 MiB to copy" in hands.screen_text()
        hands.board.show_estimates("node02", [replace(untimed, expected_s=12.1)])
        _, y = place_of(hands, "╭ web01 · 1 GiB")
        for line, text in enumerate(("✔ LIVE", "36→37/256 GiB", "takes about 12 s"), y + 1):
            assert text in hands.lines()[line]
        assert place_of(hands, "● web02")[1] < y, "an arrival goes to the end"
        for card in hands.board.viewport.scene.columns[1].cards:
            assert f"● {card.vm.id}" in hands.screen_text()
        await hands.press("right")
        assert "takes" not in hands.screen_text(), "that forecast was for another node"


async def test_a_card_that_snaps_into_the_slot_looks_as_with_the_keys() -> None:
    async with on_board(make_cluster()) as hands:
        hands.board.select("web01")
        await hands.press("m", *"node02")
        by_key, slot = hands.lines()[:-1], place_of(hands, "╭ web01 · 1 GiB")
        await hands.press("escape")
        await hands.mouse_down(hands.where("web01"))
        await hands.hover((slot[0] + 5, slot[1] + 1))
        assert hands.lines()[:-1] == by_key


@pytest.mark.parametrize("size", [(60, 16), (80, 20), (200, 50)])
@pytest.mark.parametrize("shape", [(3, 9), (3, 90), (8, 24), (32, 500)])
async def test_the_slot_is_in_sight_on_any_board(shape, size) -> None:
    reboot = Verdict(("web01",), "node02", VerdictKind.REBOOT, reboots=("web01",))
    async with on_board(make_cluster(*shape), size=size) as hands:
        hands.board.select("web01")
        await hands.press("m", *"node02")
        hands.board.show_verdicts({"node02": reboot})
        assert "╭ web01 · 1 GiB" in hands.screen_text()
        assert "╰ a guest stops" in hands.screen_text()
        assert {len(line) for line in hands.lines()} == {size[0]}


async def test_marked_vms_are_carried_as_a_stack() -> None:
    async with on_board(make_cluster()) as hands:
        for name in ("web01", "build01"):
            hands.board.toggle(name)
        await hands.mouse_down(hands.where("web01"))
        await hands.hover((10, 25))
        _, y = place_of(hands, "╭ 2 VMs")
        assert {place_of(hands, f"● {name}")[1] for name in ("web01", "build01")} == {y + 1, y + 2}
