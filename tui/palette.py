"""The command palette: nodes and VMs by name, and everything the program can do."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import NamedTuple

from textual.command import DiscoveryHit, Hit, Hits, Provider
from textual.content import Content
from textual.style import Style

from backends.model.cluster import Cluster
from tui.action import Scope
from tui.actions.registry import ACTIONS
from tui.screens.main import MainScreen
from tui.themes import OURS
from tui.views.registry import VIEWS
from widgets.base.selection import Selection
from widgets.base.text import escape_control

MATCHED_AT_ONCE = 200
"""Candidates that are matched before others may run."""


HERE, USUAL, FAR = 1.5, 1.0, 0.6
"""How much more what concerns the selection counts, and how much less what concerns many VMs."""
BY_OTHER_WORD, BY_HELP = 0.7, 0.5
"""Matches in other words and in a description rank below matches in a name."""
_LONG = 3
"""With fewer letters, the beginning of another word says nothing yet."""


class _Command(NamedTuple):
    text: str
    help: str
    run: Callable[[], object]
    weight: float = USUAL
    moves_many: bool = False
    """Whether it may move many VMs: then only whole words find it."""
    other_words: Sequence[str] = ()
    """Other words that it is found by, as soon as they are begun."""

    def is_called(self, words: Sequence[str]) -> bool:
        """Whether one of the words begins one of its other words, and its text has the rest."""
        long = [word for word in words if len(word) >= _LONG]
        others = [w for w in long if any(other.startswith(w) for other in self.other_words)]
        return bool(others) and _names([w for w in words if w not in others], self.text)


def _names(words: Sequence[str], text: str) -> bool:
    """Whether every word occurs in the text."""
    return all(word in text.casefold() for word in words)


def _highlighted(text: str, offsets: Sequence[int], style: Style) -> Content:
    """Like `Matcher.highlight`, which would read names as markup."""
    content = Content(text)
    for offset in offsets:
        if not text[offset].isspace():
            content = content.stylize(style, offset, offset + 1)
    return content


class ClusterCommands(Provider):
    """Goes to a node or VM, starts actions, switches views and themes."""

    async def discover(self) -> Hits:
        for command in (*self._here(), *self._fixed()):
            yield DiscoveryHit(Content(command.text), command.run, command.text, command.help)

    async def search(self, query: str) -> Hits:
        matcher, words = self.matcher(query), query.casefold().split()
        for number, command in enumerate(self._all()):
            if number % MATCHED_AT_ONCE == 0:
                await asyncio.sleep(0)
            score, offsets = matcher.fuzzy_search.match(query, command.text)
            if command.moves_many and not _names(words, command.text):
                score = 0.0
            if not score and command.is_called(words):
                score = BY_OTHER_WORD
            if not score and _names(words, command.help):
                score = BY_HELP
            if score > 0:
                shown = _highlighted(command.text, offsets, matcher.match_style)
                weighed = score * command.weight
                yield Hit(weighed, shown, command.run, command.text, command.help)

    def _all(self) -> Iterator[_Command]:
        yield from self._here()
        yield from self._fixed()
        yield from self._named()

    def _here(self) -> Iterator[_Command]:
        """Actions on the selection."""
        screen = self.screen
        if not isinstance(screen, MainScreen):
            return
        chosen = screen.selection
        for spec, _ in ACTIONS:
            name, action = spec.about.of(chosen), screen.controller.actions[spec.name]
            if name and action.suits(screen.cluster, chosen):
                text = f"{spec.named(screen.cluster, chosen)}: {escape_control(name)}"
                run = partial(screen.action_start, spec.name)
                moves_many = spec.about not in (Scope.VM, Scope.RESOURCE)
                yield _Command(text, spec.tooltip, run, HERE, moves_many, spec.other_words)
        if chosen.vm is not None:
            text, run = (
                f"Mark: {escape_control(chosen.vm)}",
                partial(screen.board.toggle, chosen.vm),
            )
            yield _Command(text, "Mark it or remove the mark: marked VMs move together", run, HERE)

    def _fixed(self) -> Iterator[_Command]:
        screen = self.screen
        if isinstance(screen, MainScreen):
            for view in VIEWS:
                run = partial(screen.action_view, view.NAME)
                yield _Command(f"View: {view.TITLE}", view.ABOUT, run)
            yield from self._actions_for(screen, Scope.CLUSTER, (Selection(),))
            yield _Command("Refresh", "Read the cluster again now", screen.action_refresh)
            yield _Command("Pause", "Pause the display, or resume it", screen.action_pause)
            yield _Command("Filter", "Show only some VMs", screen.action_filter)
            yield _Command("Help", "All keys and symbols", screen.action_help)
        yield _Command("Quit", "Quit vmferry; running migrations continue", self._quit)
        for theme in OURS:
            yield _Command(f"Theme: {theme}", "Change the colours", partial(self._theme, theme))

    def _named(self) -> Iterator[_Command]:
        screen = self.screen
        if not isinstance(screen, MainScreen):
            return
        nodes, vms = _nodes(screen.cluster), _vms(screen.cluster)
        for node in nodes:
            name = escape_control(node.node or "")
            run = partial(screen.go_to, node)
            yield _Command(f"Go to node {name}", "Select it on the board", run)
        for vm in vms:
            name = escape_control(vm.vm or "")
            yield _Command(f"Go to VM {name}", "Select it", partial(screen.go_to, vm))
        yield from self._actions_for(screen, Scope.NODE, nodes)
        yield from self._actions_for(screen, Scope.VM, vms)

    def _actions_for(
        self, screen: MainScreen, about: Scope, choices: Iterable[Selection]
    ) -> Iterator[_Command]:
        """The actions that make sense for each of these."""
        for spec, _ in ACTIONS:
            if spec.about is not about or spec.listed is None:
                continue
            for chosen in choices:
                if screen.controller.actions[spec.name].suits(screen.cluster, chosen):
                    text = spec.listed.format(escape_control(chosen.vm or chosen.node or ""))
                    run = partial(screen.select_and_start, spec.name, chosen)
                    moves_many = spec.about not in (Scope.VM, Scope.RESOURCE)
                    weight = FAR if moves_many else USUAL
                    yield _Command(text, spec.help, run, weight, moves_many, spec.other_words)

    def _theme(self, name: str) -> None:
        self.app.theme = name

    async def _quit(self) -> None:
        await self.app.run_action("quit")


def _nodes(cluster: Cluster) -> tuple[Selection, ...]:
    return tuple(Selection(node=node.name) for node in cluster.nodes)


def _vms(cluster: Cluster) -> tuple[Selection, ...]:
    return tuple(Selection(vm=vm.id) for vm in cluster.vms)
