"""What a restless operator does. Much of it is aimed, or it would seldom get past a dialog."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from textual import events

from support.random_input.terminal import LEFT, RIGHT, Spot, click, key, mouse, resize
from tui.actions.registry import SPECS
from tui.app import VmferryApp
from tui.dialogs.confirm import ConfirmDialog

Gesture = Iterator[events.Event | float]
"""Input, and the seconds for which a patient operator waits in between."""

SIZES = ((80, 24), (80, 24), (120, 35), (60, 16))
_QUIT_KEYS = ("q", "ctrl+q", "ctrl+c")
_COMMON_KEYS = ("up", "down", "left", "right", "enter", "escape", "tab", "space")
_DIALOG_KEYS = (*_COMMON_KEYS, *"doxtfu", "ctrl+d", "ctrl+o", "ctrl+g", "ctrl+u", "backspace")
_WORDS = ("REBOOT", "web", "bravo", "[b]", "[/]", "tag:", "日本", "stop web1", "\\", "10.")
_PLAN_S = 2.0


class Gestures:
    def __init__(self, app: VmferryApp, random: Random) -> None:
        self._app = app
        self._random = random
        bound = {name for binding in app.list_bindings() for name in binding.key.split(",")}
        self._bound_keys = sorted(bound.difference(_QUIT_KEYS))

    def choose_opening(self) -> Gesture:
        """So that even a short run has work under way, or closes a dialog in haste."""
        return self._random.choice((self._carry_out, self._open_and_click))()

    def choose(self) -> Gesture:
        weights = {
            self._press_any_key: 25,
            self._press_common_key: 15,
            self._click: 15,
            self._scroll: 3,
            self._resize: 4,
            self._type: 2,
            self._drag: 2,
            self._quit: 0.2,
        }
        if self._app.screen.is_modal:
            weights |= {self._press_any_key: 6, self._press_dialog_key: 20, self._answer: 15}
        else:
            weights |= {self._drag: 8, self._move_by_keys: 3, self._search: 6, self._open: 6}
            weights |= {self._carry_out: 6, self._open_and_click: 4}
        return self._random.choices(list(weights), list(weights.values()))[0]()

    def _repeat(self) -> range:
        return range(self._random.choice((1, 1, 1, 2, 3)))

    def _press(self, names: list[str] | tuple[str, ...]) -> Gesture:
        name = self._random.choice(names)
        for _ in self._repeat():
            yield key(name)

    def _press_any_key(self) -> Gesture:
        return self._press(self._bound_keys)

    def _press_common_key(self) -> Gesture:
        return self._press(_COMMON_KEYS)

    def _press_dialog_key(self) -> Gesture:
        return self._press(_DIALOG_KEYS)

    def _open(self) -> Gesture:
        return self._press(("1", "1", ":", ".", "e"))

    def _open_and_click(self) -> Gesture:
        yield key(self._random.choice(":::.?e"))
        yield 0.1
        at = self._random.choice((self._find_corner, self._find_corner, self._find_vm))()
        yield from (*click(at), *click(at))

    def _quit(self) -> Gesture:
        return self._press(_QUIT_KEYS)

    def _type(self) -> Gesture:
        word = self._random.choice(_WORDS)
        yield key("/")
        if self._random.random() < 0.3:
            yield events.Paste(word)
        else:
            yield from map(key, word)
        yield key("enter")

    def _search(self) -> Gesture:
        label = self._random.choice(list(SPECS.values())).label
        yield key(":")
        yield 0.1
        yield events.Paste(label)
        yield 0.3
        yield key("enter")

    def _move_by_keys(self) -> Gesture:
        yield from map(key, ("m", self._random.choice(("left", "right")), "enter"))

    def _carry_out(self) -> Gesture:
        yield key("1")
        yield from click(self._find_vm())
        yield 0.05
        yield from self._random.choice((self._move_by_keys, self._drag, self._search))()
        yield 0.3
        yield from self._answer()

    def _answer(self) -> Gesture:
        dialog = self._app.screen
        if not isinstance(dialog, ConfirmDialog):
            yield from self._press(("escape", "escape", "enter"))
            return
        if dialog._proposal is None:
            yield _PLAN_S
        if dialog._proposal and dialog._proposal.typed:
            yield from map(key, dialog._proposal.words[0])
        yield from self._press(("enter",))

    def _click(self) -> Gesture:
        finders = (self._find_any_spot, self._find_corner, self._find_widget, self._find_vm)
        at = self._random.choice(finders)()
        button = self._random.choice((LEFT, LEFT, LEFT, RIGHT))
        for _ in range(self._random.choice((1, 2))):
            yield from click(at, button)

    def _scroll(self) -> Gesture:
        kind = self._random.choice((events.MouseScrollUp, events.MouseScrollDown))
        yield mouse(kind, self._find_any_spot(), 0)

    def _drag(self) -> Gesture:
        yield mouse(events.MouseDown, self._find_vm())
        yield mouse(events.MouseMove, self._find_any_spot())
        if self._random.random() < 0.3:
            yield from self.choose()
        target = self._find_vm()
        yield mouse(events.MouseMove, target)
        yield 0.2
        yield mouse(events.MouseUp, target)

    def _resize(self) -> Gesture:
        odd = self._random.randint(1, 220), self._random.randint(1, 50)
        yield resize(*self._random.choice((*SIZES, odd, odd)))

    def _find_any_spot(self) -> Spot:
        width, height = self._app.size
        return int(self._random.random() * width), int(self._random.random() * height)

    def _find_corner(self) -> Spot:
        """It is beside any dialog."""
        return 0, self._random.choice((0, self._app.size.height - 1))

    def _find_widget(self) -> Spot:
        visible = self._app.screen._compositor.visible_widgets
        spots = [
            (region.x + int(self._random.random() * region.width), region.y)
            for widget, (region, _) in visible.items()
            if not widget.children
        ]
        return self._pick(spots)

    def _find_vm(self) -> Spot:
        """In a dialog, find a button instead."""
        screen = self._app.screen
        if screen.is_modal or not screen.is_mounted:
            return self._pick([each.region.offset for each in screen.query("Button")])
        names = [vm.id[:6] for vm in self._app.backend.cluster.vms]
        spots = []
        for y, line in enumerate(screen._compositor.render_strips()):
            spots += [(line.text.index(name), y) for name in names if name in line.text]
        return self._pick(spots)

    def _pick(self, spots: list[Spot]) -> Spot:
        spots = sorted(spot for spot in spots if self._app.size.contains(*spot))
        return self._random.choice(spots) if spots else self._find_any_spot()
