"""Text is readable in both themes, also under the cursor."""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache

from rich.style import Style

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from support.app_operator import Operator, at_the_app, keys_of_view
from tui.themes import DARK, LIGHT
from tui.views.registry import VIEWS

ENOUGH = 4.5
"""WCAG 2.1, 1.4.3 (AA) for text of usual size."""

DECORATION = range(0x2500, 0x25A0)
"""Lines, boxes and bars: what they show stands beside them as a number or a word."""
SEPARATORS = "·▌…›‹–"


def luminance(colour: tuple[int, int, int]) -> float:
    """Relative, as WCAG has it."""
    linear = [
        part / 12.92 if part <= 0.03928 else ((part + 0.055) / 1.055) ** 2.4
        for part in (value / 255 for value in colour)
    ]
    return 0.2126 * linear[0] + 0.7152 * linear[1] + 0.0722 * linear[2]


@lru_cache
def contrast(style: Style) -> float:
    assert style.color is not None
    assert style.bgcolor is not None
    assert not style.dim
    both = (luminance(style.color.get_truecolor()), luminance(style.bgcolor.get_truecolor()))
    return (max(both) + 0.05) / (min(both) + 0.05)


def means_something(text: str) -> bool:
    return any(
        not char.isspace() and ord(char) not in DECORATION and char not in SEPARATORS
        for char in text
    )


def too_faint(operator: Operator) -> Iterator[str]:
    """What cannot be read well; below a dialog all is dimmed, and need not be."""
    screen = operator.app.screen
    above = len(operator.app.screen_stack) > 1
    region = screen.children[0].region if above else screen.region
    for y, strip in enumerate(screen._compositor.render_strips()):
        if not region.y <= y < region.bottom:
            continue
        for segment in strip.crop(region.x, region.right):
            if segment.style is not None and means_something(segment.text):
                ratio = contrast(segment.style)
                if ratio < ENOUGH:
                    yield f"{segment.text.strip()!r} {segment.style}: {ratio:.1f}"


async def let_all_go_wrong(operator: Operator, backend: SimulatedBackend) -> None:
    """At the same time: a fenced node, whose guests were rebooted elsewhere; a copy that does not
    converge; and a node that was just lost."""
    world = backend.world
    world.kill("echo")
    await operator.until_sees("↻ REBOOTED")
    guest = world.guest("gitlab")
    guest.dirty_rate_bytes_per_s, guest.working_set_bytes = 1.5 * 2**30, 12 * 2**30
    world.execute(("crm_resource", "--move", "--resource", guest.id, "--node", "alpha"))
    await operator.until_sees("not converging")
    world.kill("charlie")
    await operator.until_sees("unclean")


async def test_all_that_means_something_can_be_read(journal: Journal) -> None:
    """With one cluster for both themes: to connect takes longer than to look."""
    backend = SimulatedBackend(5, 18, 1, 0, "unfit")
    async with at_the_app(backend, journal) as operator:
        await let_all_go_wrong(operator, backend)
        faint: dict[str, str] = {}

        def look(where: str) -> None:
            faint.update(dict.fromkeys(too_faint(operator), f"{operator.app.theme}, {where}"))

        for theme in (DARK.name, LIGHT.name):
            operator.app.theme = theme
            for tab in VIEWS:
                await operator.press(*keys_of_view(tab.NAME), "down")
                look(tab.NAME)
            for keys, where in (
                (("1", "i"), "details"),
                (("i", "x"), "marked"),
                (("x", "m"), "picked up"),
                (("right",), "aimed"),
                (("enter",), "a move proposed"),
                (("escape", "escape", "e"), "an evacuation proposed"),
                (("escape", "question_mark"), "the help"),
                (("escape", "full_stop"), "the menu"),
                (("escape", "colon"), "the palette"),
            ):
                await operator.press(*keys)
                await operator.pilot.pause()
                look(where)
            await operator.press("escape")
        assert not faint, "\n".join(f"{where}: {told}" for told, where in faint.items())
