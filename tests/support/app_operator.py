"""Operates the app in tests: reads the screen, presses keys, drags, and lets simulated time
pass."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress

from textual.pilot import Pilot, WaitForScreenTimeout

from backends.backend import Backend
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from support.waiting import PATIENCE_S
from tui.app import VmferryApp
from tui.screens.controller import Controller
from tui.screens.main import MainScreen
from tui.views.registry import VIEWS
from widgets.board import Board

BARS = 2
"""Lines above the board: they name what is wrong, too."""

STRIDE_S = 5.0
"""How much simulated time passes from one look to the next where nothing but the end is looked for:
each look costs a picture, drawn."""

LIVE_LOOK_S = 0.3
"""From one look to the next where a real cluster is at work."""


def keys_of_view(name: str) -> list[str]:
    tab = next(view.TAB for view in VIEWS if name == view.NAME)
    pages = [view.NAME for view in VIEWS if tab is view.TAB]
    return [tab.value, *["tab"] * pages.index(name)]


class Operator:
    step_s = 1.0
    """How much simulated time passes from one look to the next."""

    def __init__(self, app: VmferryApp, pilot: Pilot[None], backend: Backend) -> None:
        self.app = app
        self.pilot = pilot
        self.backend = backend

    @property
    def board(self) -> Board:
        return self.app.query_one(Board)

    @property
    def main(self) -> MainScreen:
        return self.app.query_one(Board).screen  # type: ignore[return-value]

    @property
    def controller(self) -> Controller:
        return self.main.controller

    def lines(self) -> list[str]:
        """What is on the screen, line by line, dialogs included."""
        return [strip.text for strip in self.app.screen._compositor.render_strips()]

    def screen_text(self) -> str:
        screens = reversed(self.app.screen_stack)
        return "\n".join(strip.text for s in screens for strip in s._compositor.render_strips())

    def sees(self, text: str) -> bool:
        """Whether the topmost screen shows this text within one line."""
        return any(text in line for line in self.lines())

    def at(self, text: str, *, below: int = 0) -> tuple[int, int]:
        """Where this text stands on the screen; the first place from the top, or from a line on."""
        for y, line in enumerate(self.lines()):
            if y >= below and text in line:
                return line.index(text), y
        raise AssertionError(f"no {text!r} on the screen:\n" + "\n".join(self.lines()))

    async def press(self, *keys: str) -> None:
        if self.app.screen_stack[1:]:
            self.lines()  # a dialog takes no answer before it was drawn
        with suppress(WaitForScreenTimeout):  # a busy machine: what comes of it is waited for
            await self.pilot.press(*keys)

    async def open(self, name: str) -> None:
        """A view, by its keys."""
        await self.press(*keys_of_view(name))

    async def type(self, text: str) -> None:
        await self.press(*(("minus" if key == "-" else key) for key in text))

    async def drag(self, vm: str, node: str) -> None:
        """With the mouse, from the VM's card to the node's head."""
        await self.pilot.mouse_down(offset=self.at(vm, below=BARS))
        x, y = self.at(node, below=BARS)
        await self.pilot.hover(offset=(x, y + 1))
        await self.pilot.mouse_up(offset=(x, y + 1))

    async def pick_up(self, vm: str) -> None:
        """With the keyboard."""
        self.board.select(vm)
        await self.press("m")

    async def until(
        self, true: Callable[[], bool], what: str, *, step_s: float | None = None
    ) -> None:
        """Let the app work until it is so."""
        step_s = self.step_s if step_s is None else step_s
        started = time.monotonic()
        while not true():
            assert time.monotonic() - started < PATIENCE_S, f"not {what}:\n{self.screen_text()}"
            if not self.main.cluster.nodes:  # a refresh would open the backend behind the app
                await asyncio.sleep(0.01)
            elif isinstance(self.backend, SimulatedBackend):
                self.backend.world.advance(step_s)
                await self.backend.refresh()
            else:  # the cluster needs the processor more than these looks do
                await asyncio.sleep(LIVE_LOOK_S)
            with suppress(WaitForScreenTimeout):
                await self.pilot.pause()

    async def until_sees(self, text: str, *, step_s: float | None = None) -> None:
        await self.until(lambda: self.sees(text), f"seen: {text!r}", step_s=step_s)


@asynccontextmanager
async def at_the_app(
    backend: Backend,
    journal: Journal,
    size: tuple[int, int] = (120, 40),
    *,
    connected: bool = True,
    keys: dict[str, str] | None = None,
) -> AsyncIterator[Operator]:
    """The app on this backend; by default from the moment on when the board is in sight."""
    app = VmferryApp(backend, journal, title="test", keys=keys)
    async with app.run_test(size=size, notifications=True) as pilot:
        operator = Operator(app, pilot, backend)
        if connected:
            await operator.until(
                lambda: app.screen is operator.main and bool(operator.main.cluster.nodes),
                "connected",
            )
            await pilot.pause()
        yield operator
