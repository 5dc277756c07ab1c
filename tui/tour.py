"""`vmferry demo --tour`: the app operates itself on a simulated cluster, until a key takes over."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator

from textual import events
from textual.geometry import Offset
from textual.widgets import Button, Static

from backends.clusters.simulated import SimulatedBackend
from tui.app import VmferryApp

_VM, _TARGET, _LOST = "web1", "charlie", "bravo"
_GROUP = "tour"
_GRIP = 10
"""Cells into the card: there the pointer does not hide its name."""


class Caption(Static):
    DEFAULT_CSS = """
    Caption {
        dock: bottom;
        height: 2;
        text-align: center;
        text-style: bold reverse;
        color: $accent;
    }
    """


def mouse_event(kind: type[events.MouseEvent], at: Offset) -> events.MouseEvent:
    """What a terminal sends for the left button."""
    return kind(None, at.x, at.y, 0, 0, 1, shift=False, meta=False, ctrl=False)


def drag_path(app: VmferryApp, vm: str, node: str, steps: int) -> Iterator[Offset]:
    """Places on the screen, from the card of a VM to a node."""
    board = app.get_default_screen().board
    board.select(vm)
    start = board.cursor_at
    assert start is not None, "the board has not been laid out"
    start += Offset(_GRIP, 0)
    for step in range(steps + 1):
        viewport = board.viewport
        head = viewport.place(viewport.scene.index(node) or 0, None)
        end = board.content_region.offset + Offset(head.x + 3 + _GRIP, head.bottom - 1)
        if len(viewport.layout.bands) == 1:  # straight across, below the verdicts
            end = Offset(end.x, start.y)
        yield start.blend(end, step / steps)


class TourApp(VmferryApp):
    """It sends the events that a terminal would send, so the tour shows what really happens."""

    is_playing = True

    def on_connected(self) -> None:
        self.run_worker(self._play(), group=_GROUP, exit_on_error=False)

    async def on_event(self, event: events.Event) -> None:
        is_input = isinstance(event, events.InputEvent) and not event.is_forwarded
        if not (self.is_playing and is_input):
            await super().on_event(event)
        elif isinstance(event, events.Key | events.MouseDown):
            self.workers.cancel_group(self, _GROUP)
            self._hand_over()

    def _hand_over(self) -> None:
        self.is_playing = False
        self._remove_captions()
        self.get_default_screen().board.action_put_back()
        self.notify("Drag a VM, or press ? for the keys.", title="Your turn")

    def _remove_captions(self) -> None:
        for screen in self.screen_stack:
            screen.query(Caption).remove()

    async def _play(self) -> None:
        main = self.get_default_screen()
        # A VM is selected before its card has a place that could be pressed.
        await self._until(lambda: self.screen is main and main.board.cursor_at is not None)
        await self._say("A simulated Pacemaker cluster: four nodes, and their VMs.", 4)
        await self._move()
        await self._lose_a_node()
        self._hand_over()

    async def _move(self) -> None:
        main = self.get_default_screen()
        await self._say("Drag a VM. Each node says what the move would do to the guest.", 1)
        for step, at in enumerate(drag_path(self, _VM, _TARGET, 25)):
            self._send(mouse_event(events.MouseMove if step else events.MouseDown, at))
            await self.rest(0.1)
        await self.rest(3)
        self._send(mouse_event(events.MouseUp, at))
        await self._until(lambda: bool(self.screen.query("#confirm:focus")))
        await self._say("Nothing is sent before you have confirmed it.", 5)
        self.screen.query_one("#confirm", Button).press()
        await self._until(lambda: self.screen is main)
        await self._say("Pacemaker migrates it live. vmferry shows speed and time left.", 3)
        await self._until(lambda: not main.controller.runner.under_way)
        await self._say("It has arrived. The guest kept running, and no constraint is left.", 4)

    async def _lose_a_node(self) -> None:
        assert isinstance(self.backend, SimulatedBackend)
        main = self.get_default_screen()
        guests = {vm.id for vm in main.cluster.vms if vm.node == _LOST}
        main.board.select(None, _LOST)
        self.backend.world.kill(_LOST)
        await self._say(f"{_LOST} dies. Pacemaker fences it, and starts its VMs elsewhere.", 3)
        await self._until(lambda: guests <= main.controller.session_events.marked_restarts.keys())
        await self._say("Each guest that was rebooted says so. The key w asks why.", 4)
        self._send(events.Key("w", "w"))
        await self._until(lambda: self.screen is not main)
        await self._say("What happened, and for how long each guest was down.", 9)
        self._send(events.Key("escape", None))

    def _send(self, event: events.InputEvent) -> None:
        self.call_later(super().on_event, event)

    async def _say(self, text: str, for_s: float) -> None:
        self._remove_captions()
        await self.screen.mount(Caption(f"{text}\n[not bold]Any key takes over."))
        await self.screen.wait_for_refresh()  # the caption takes lines, so cards may move
        await self.rest(for_s)

    async def rest(self, seconds: float) -> None:
        """Leave time to read."""
        await asyncio.sleep(seconds)

    async def _until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            await self.rest(0.2)
