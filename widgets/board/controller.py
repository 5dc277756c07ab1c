"""Selection and drag on the board, without a widget."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from textual.message import Message

from backends.analysis.health.problems import Assessment
from backends.model.cluster import Cluster
from backends.model.keys import own_key
from backends.model.plan import Verdict
from widgets.base.selection import Selection
from widgets.board import drag, messages
from widgets.board.model import BoardModel
from widgets.board.navigation import Direction, Position, ends, followed, moved, neighbour, spot_of
from widgets.board.targets import DragSession, draggable
from widgets.board.viewport import Viewport


class BoardController:
    """Follows the model. Methods that move the cursor return the position to scroll to."""

    def __init__(self, model: BoardModel, say: Callable[[Message], object]) -> None:
        self._model = model
        self._say = say
        self.selection = Selection()
        self.session = DragSession()
        self._emptied: frozenset[str] = frozenset()

    # Called by the app

    def show(self, cluster: Cluster, assessment: Assessment) -> None:
        """Take a new state of the cluster: selection, marks and drag follow their VMs."""
        before = self._spot()
        if self.selection.node in assessment.emptied - self._emptied:
            # On a VM, the cursor would leave with it, and the next key would hit another node.
            self.selection = self.selection.at(self.selection.node, None)
        self._emptied = assessment.emptied
        self._follow_release(cluster)
        self._model.show(cluster, assessment)
        if self.selection.marked:
            self.selection = self.selection.among({vm.id for vm in cluster.vms})
        if not self.session.resting:
            sources = draggable(cluster, self.session.touched).sources
            self.feed(drag.Changed(sources, self._model.scene.nodes))
            self.session = self.session.seen_in(cluster)
        self._follow(before)

    def _follow_release(self, cluster: Cluster) -> None:
        """The cursor stays on a guest whose resource is gone."""
        name = self.selection.vm
        if name is not None and cluster.vm(name) is None and (vm := self._model.cluster.vm(name)):
            nodes = (n for n in cluster.nodes for d in n.unmanaged_domains if d.name == vm.domain)
            node = next((each.name for each in nodes), next(iter(vm.found_on), None))
            if node is not None:
                self.selection = self.selection.at(node, None, vm.domain)

    def filter(self, text: str) -> Position | None:
        """Hide cards that the filter does not match; the cursor goes to one that is left."""
        before = self._spot()
        self.selection = self.selection.at(self.selection.node, self.selection.vm)
        self._model.filter(text)
        self._follow(before)
        if (named := self._model.scene.find(text.strip())) is not None:
            return self.go(named)  # web1, and not web10
        spot = self._spot()
        if spot is not None and spot[1] is None and self._model.text:
            return self.go((spot[0], ends(self._model.scene, spot[0])[0]))
        return spot

    def set_verdicts(self, verdicts: Mapping[str, Verdict], best: str | None) -> None:
        """Take the verdict of each node on the dragged VMs."""
        self.session = self.session.with_verdicts(verdicts, best)

    # Selection

    def _spot(self) -> Position | None:
        return spot_of(self._model.scene, self.selection)

    def seen_in(self, viewport: Viewport) -> Position | None:
        """The position of the cursor, if it is visible."""
        spot = self._spot()
        if spot is None or not viewport.has_place(*spot):
            return None
        return spot if viewport.clipped(viewport.place(*spot)) else None

    def _follow(self, before: Position | None) -> None:
        spot = followed(self._model.scene, self.selection, before)
        if spot is None:
            self.selection = self.selection.at(None, None)
        else:
            self.go(spot)

    def go(self, spot: Position) -> Position:
        """Select what is at this position."""
        column, index = spot
        content = self._model.scene.columns[column]
        domain = None if index is None else content.domains.get(index)
        vm = None if index is None or domain else content.cards[index].vm.id
        self.selection = self.selection.at(content.name, vm, domain)
        return spot

    def select(
        self, vm: str | None, node: str | None, domain: str | None = None
    ) -> Position | None:
        """Select a VM, a domain, or a node's header, if it is on the board."""
        spot = spot_of(self._model.scene, Selection(node, vm, domain=domain))
        return self.go(spot) if spot is not None else None

    def step(self, way: Direction, cards: int = 1) -> Position | None:
        """Move the cursor by `cards` in a direction."""
        spot = self._spot()
        if spot is None:
            return None
        return self.go(moved(self._model.scene, self._model.layout, spot, way, cards))

    def to_end(self, end: int) -> Position | None:
        """Go to the first (0) or last (1) card of the column."""
        spot = self._spot()
        if spot is None:
            return None
        return self.go((spot[0], ends(self._model.scene, spot[0])[end]))

    def mark(self) -> None:
        """Mark the selected VM, or remove its mark."""
        if self.selection.vm is not None:
            self.toggle(self.selection.vm)

    def toggle(self, *vms: str) -> None:
        """Mark these VMs, or unmark them if all are marked."""
        self.selection = self.selection.toggled(*vms)

    # Drag

    def feed(self, happened: drag.Input) -> None:
        """Give an event to the drag, and post the intent that follows."""
        self.session, intents = self.session.fed(happened)
        if self.session.vms and not self.session.dragged:
            self.session = self.session.seen_in(self._model.cluster)
        for intent in intents:
            self._say(messages.to_message(intent))

    def sources(self, vms: Iterable[str], *, complain: bool = False) -> dict[str, str]:
        """The VMs that can be moved, with the node where each runs."""
        found = draggable(self._model.cluster, vms)
        for vm, reason in found.refused.items() if complain else ():
            self._say(messages.Unmovable(vm, reason))
        return found.sources

    def refuse(self, reason: str) -> None:
        """Post why the dragged VMs cannot be dropped there."""
        for vm in self.session.vms[:1]:
            self._say(messages.Unmovable(vm, reason))

    def sources_with(self, vm: str, *, complain: bool = False) -> dict[str, str]:
        """The same for a drag that starts at this VM: all marked ones, if it is marked."""
        here = (card.vm.id for card in self._model.scene.cards if not card.arriving)
        every = (each.id for each in self._model.cluster.vms)  # a filter may hide marked ones
        order = dict.fromkeys((*here, *every))
        return self.sources(self.selection.with_others(vm, order), complain=complain)

    def lift(self, sources: Mapping[str, str]) -> None:
        """Start a drag by key. If there is only one other node, that is the target."""
        self.feed(drag.Lift(tuple(sources), frozenset(sources.values())))
        others = set(self._model.scene.nodes).difference(sources.values())
        if len(others) == 1:
            self.feed(drag.Aim(others.pop()))

    def lift_selected(self) -> None:
        """Start a drag of the marked VMs, or of the selected one."""
        vm = self.selection.to_take()
        if vm is None and self.selection.domain is None:
            self._say(messages.Unmovable("", "Select a VM first."))
        elif vm is None:
            self.complain()
        elif not self.session.dragging:
            self.lift(self.sources_with(vm, complain=True))

    def complain(self) -> None:
        """Post why the selected card cannot be moved."""
        if (domain := self.selection.domain) is not None:
            reason = f"{domain} has no resource, so Pacemaker cannot move it."
            reason += f" Press {own_key('I')} to adopt it."
            self._say(messages.Unmovable(domain, reason))
        self.sources(filter(None, [self.selection.vm]), complain=True)

    def aim(self, way: Direction) -> Position | None:
        """Aim at the neighbouring column."""
        start = self._model.scene.index(self.session.target or self.selection.node)
        if start is None:
            return None
        beside = neighbour(self._model.layout, start, way)
        node = self._model.scene.columns[beside].name
        if node is None:
            return None
        self.feed(drag.Aim(node))
        return beside, None

    def type(self, character: str) -> Position | None:
        """Aim at the node whose name begins with what was typed."""
        self.feed(drag.Type(character, self._model.scene.nodes))
        if self.session.target is None:
            return None
        return spot_of(self._model.scene, Selection(self.session.target))

    def put_back(self) -> None:
        """Cancel the drag; without one, remove all marks."""
        if self.session.resting:
            self.selection = self.selection.unmarked()
        else:
            self.feed(drag.Escape())
