"""`vmferry demo --tour`: the app operates itself on a simulated cluster, until a key takes over."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import suppress

from textual import events
from textual.geometry import Offset
from textual.widgets import Button, OptionList, Static

from backends.clusters.simulated import SimulatedBackend
from backends.model.cluster import NodeState, VMState
from backends.model.keys import own_key
from tui.action import ActionSpec
from tui.actions import why
from tui.actions.node_failure import FAIL_NODE, POWER_ON
from tui.app import VmferryApp
from widgets.base.keymap import bound_key

_VM, _TARGET = "web1", "bravo"
_UNFIT_VM, _NODE = "legacy-erp", "charlie"
_LOST_VM, _LOST_NODE = "gitlab", "delta"
_FAST_SPEED = 20.0
_ANSWER_WITHIN_S = 20.0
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
        color: $warning;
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
        self.notify(f"Drag a VM, or press {own_key('?')} for the keys.", title="Your turn")

    def _remove_captions(self) -> None:
        for screen in self.screen_stack:
            screen.query(Caption).remove()

    async def _play(self) -> None:
        main = self.get_default_screen()
        # A VM is selected before its card has a place that could be pressed.
        await self._until(lambda: self.screen is main and main.board.cursor_at is not None)
        await self._say("This is a simulated Pacemaker cluster with four nodes.", 3)
        await self._move()
        await self._refuse_reboot()
        await self._evacuate()
        await self._bring_back()
        await self._say("All nodes are back in service, and no guest was rebooted.", 3)
        await self._fail_node()
        await self._explain_failure()
        self._hand_over()

    async def _move(self) -> None:
        await self._say("Drag a VM. Each node shows what the move would do to the guest.", 1)
        await self._drag(_VM, _TARGET)
        await self._confirm("Nothing changes until you confirm the plan.", 4)
        await self._say("Pacemaker migrates the VM live. vmferry shows speed and time left.", 3)
        await self._until_idle()
        await self._say("Done. The guest kept running, and no constraint is left behind.", 3)

    async def _refuse_reboot(self) -> None:
        await self._say(f"{_UNFIT_VM} cannot migrate live. Pacemaker would silently reboot it.", 2)
        await self._drag(_UNFIT_VM, _NODE)
        await self._until(lambda: bool(self.screen.query("#word:focus")))
        await self._say("vmferry only allows that if you type REBOOT. Let's cancel.", 5)
        self._send(events.Key("escape", None))
        await self._until_idle()

    async def _evacuate(self) -> None:
        await self._say(f"{_NODE} needs maintenance. Press {own_key('e')} to evacuate it.", 3)
        self._press_on_node("e")
        await self._confirm("The plan shows where each VM will go, and whether it fits.", 5)
        await self._fast_forward("Fast forward: the VMs leave, a few at a time.")
        await self._say(f"{_NODE} is empty and in standby, ready for maintenance.", 3)

    async def _bring_back(self) -> None:
        self._press_on_node("b")
        await self._confirm(f"Afterwards, {own_key('b')} takes the node out of standby.", 3)
        await self._until_idle()
        self._press_on_node("b")
        await self._confirm(f"Press {own_key('b')} again to move its VMs back.", 3)
        await self._fast_forward("Fast forward: the VMs return.")

    async def _fail_node(self) -> None:
        await self._choose(FAIL_NODE, f"What if a node fails? Let's cut the power to {_LOST_NODE}.")
        await self._say(f"{_LOST_NODE} is down. Pacemaker fences it, then restarts its VMs.", 3)
        await self._until(self._has_recovered)
        await self._say("The VMs now run on the other nodes, and are marked as rebooted.", 3)

    def _has_recovered(self) -> bool:
        vm = self.get_default_screen().cluster.vm(_LOST_VM)
        return vm is not None and vm.node != _LOST_NODE and vm.state is VMState.RUNNING

    async def _explain_failure(self) -> None:
        main = self.get_default_screen()
        main.board.select(_LOST_VM)
        self._send(events.Key(bound_key("w"), None))
        await self._until(lambda: self.screen is not main)
        with suppress(TimeoutError):
            await asyncio.wait_for(self._until(self._has_answer), _ANSWER_WITHIN_S)
        await self._say(f"Press {own_key('w')} to see why {_LOST_VM} was rebooted.", 7)
        self._send(events.Key("escape", None))
        await self._until_idle()
        await self._choose(POWER_ON, f"Let's power {_LOST_NODE} back on.")
        await self._until(self._has_rejoined)

    def _has_answer(self) -> bool:
        return all(worker.is_finished for worker in self.workers if worker.group == why.GROUP)

    def _has_rejoined(self) -> bool:
        node = self.get_default_screen().cluster.node(_LOST_NODE)
        return node is not None and node.state is NodeState.ONLINE

    async def _choose(self, spec: ActionSpec, caption: str) -> None:
        """Choose an entry in the menu of the node that fails."""
        main = self.get_default_screen()
        main.board.select(None, _LOST_NODE)
        await main.wait_for_refresh()  # the menu opens at the cursor
        self._send(events.Key(bound_key("full_stop"), None))
        await self._until(lambda: isinstance(self.focused, OptionList))
        options = self.screen.query(OptionList).first()
        options.highlighted = options.get_option_index(spec.name)
        await self._say(caption, 2.5)
        self._send(events.Key("enter", None))
        await self._until_idle()

    async def _drag(self, vm: str, node: str) -> None:
        main = self.get_default_screen()
        main.board.select(vm)
        await main.wait_for_refresh()  # its card may have to scroll into sight
        for step, at in enumerate(drag_path(self, vm, node, 15)):
            self._send(mouse_event(events.MouseMove if step else events.MouseDown, at))
            await self.rest(0.1)
        await self.rest(2)
        self._send(mouse_event(events.MouseUp, at))

    def _press_on_node(self, key: str) -> None:
        self.get_default_screen().board.select(None, _NODE)
        self._send(events.Key(bound_key(key), None))

    async def _confirm(self, caption: str, for_s: float) -> None:
        await self._until(lambda: bool(self.screen.query("#confirm:focus")))
        await self._say(caption, for_s)
        while self.screen is not self.get_default_screen():  # a plan may be made again meanwhile
            for button in self.screen.query("#confirm").results(Button):
                button.press()
            await self.rest(0.5)

    async def _fast_forward(self, caption: str) -> None:
        assert isinstance(self.backend, SimulatedBackend)
        usual = self.backend.speed
        self.backend.speed = usual and max(usual, _FAST_SPEED)
        try:
            await self._say(caption, 3)
            await self._until_idle()
        finally:
            self.backend.speed = usual

    async def _until_idle(self) -> None:
        main = self.get_default_screen()
        await self._until(lambda: self.screen is main)
        await main.wait_for_refresh()  # a confirmed operation has begun by then
        await self._until(lambda: not main.controller.runner.under_way)

    def _send(self, event: events.InputEvent) -> None:
        self.call_later(super().on_event, event)

    async def _say(self, text: str, for_s: float) -> None:
        self._remove_captions()
        self.clear_notifications()
        await self.screen.mount(Caption(f"{text}\n[not bold]Press any key to take over."))
        await self.screen.wait_for_refresh()  # the caption takes lines, so cards may move
        await self.rest(for_s)

    async def rest(self, seconds: float) -> None:
        """Leave time to read."""
        await asyncio.sleep(seconds)

    async def _until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            await self.rest(0.2)
