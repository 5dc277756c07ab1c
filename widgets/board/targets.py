"""The nodes that dragged VMs could move to, the best first. All views use this. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from msgspec import Struct, field

from backends.analysis.moves.footprint import needed_bytes, occupied_bytes
from backends.model.cluster import VM, Cluster, Node, VMState
from backends.model.migration import Estimate
from backends.model.plan import Verdict, VerdictKind
from backends.model.replace import replace
from widgets.base.text import escape_control
from widgets.board import drag


class DropVerdict(Struct, frozen=True):
    """What a move of the dragged VMs to one node would be."""

    verdict: Verdict | None = None
    """`None` until the scheduler has answered."""
    home: bool = False
    """Whether all of them run here."""
    target: bool = False
    best: bool = False
    """Whether this node would have the most free memory and CPU."""
    used_after_bytes: int | None = None
    """The node's used memory after the VMs have arrived, or have left it."""

    @property
    def why(self) -> str:
        """The reasons of the verdict; empty if there is no verdict yet. Of several VMs, those are
        named first that would be rebooted."""
        if self.verdict is None:
            return ""
        if len(self.verdict.vms) > 1 and self.verdict.reboots:
            reasons = "; ".join(self.verdict.reasons)
            return escape_control(f"{', '.join(self.verdict.reboots)}: {reasons}")
        if not self.verdict.reasons and self.verdict.not_checked:
            return escape_control("; ".join(map(str, self.verdict.not_checked)))
        return "; ".join(map(escape_control, self.verdict.reasons))


class DragSession(Struct, frozen=True):
    """A state of `widgets.board.drag`, with the verdicts for its VMs."""

    state: drag.State = field(default_factory=drag.Resting)
    verdicts: Mapping[str, Verdict] = field(default_factory=dict)
    best: str | None = None
    """The node that would have the most free memory and CPU, if that is known."""
    dragged: tuple[VM, ...] = ()
    """The dragged VMs, from the newest cluster state."""
    estimates: Mapping[str, tuple[Estimate, ...]] = field(default_factory=dict)
    """Of their copies, by the nodes that they were held over."""

    @property
    def dragging(self) -> drag.Dragging | None:
        return self.state if isinstance(self.state, drag.Dragging) else None

    @property
    def vms(self) -> tuple[str, ...]:
        """The names of the dragged VMs."""
        return self.state.vms if isinstance(self.state, drag.Dragging) else ()

    @property
    def touched(self) -> tuple[str, ...]:
        """The names of the dragged VMs, or of those under the pressed mouse button."""
        return () if isinstance(self.state, drag.Resting) else self.state.vms

    @property
    def target(self) -> str | None:
        """The node that the VMs would be dropped on."""
        return self.state.target if isinstance(self.state, drag.Dragging) else None

    @property
    def resting(self) -> bool:
        return isinstance(self.state, drag.Resting)

    @property
    def pressed(self) -> bool:
        """Whether the mouse button is down on a VM that is not dragged yet."""
        return isinstance(self.state, drag.Pressed)

    @property
    def by_mouse(self) -> bool:
        return isinstance(self.state, drag.Dragging) and self.state.by_mouse

    def fed(self, happened: drag.Input) -> tuple[DragSession, tuple[drag.Intent, ...]]:
        """The session after an input, and what the operator meant by it. A new drag starts without
        verdicts."""
        state, intents = drag.step(self.state, happened)
        if any(isinstance(intent, drag.PickUp) for intent in intents):
            return DragSession(state), intents
        return replace(self, state=state), intents

    def seen_in(self, cluster: Cluster) -> DragSession:
        """The same drag, with its VMs as they are in this cluster state."""
        return replace(self, dragged=tuple(filter(None, map(cluster.vm, self.vms))))

    def with_verdicts(self, verdicts: Mapping[str, Verdict], best: str | None) -> DragSession:
        return replace(self, verdicts=dict(verdicts), best=best)

    def with_estimates(self, node: str, estimates: Iterable[Estimate]) -> DragSession:
        return replace(self, estimates={**self.estimates, node: tuple(estimates)})

    def offer(self, node: Node | None) -> DropVerdict | None:
        """What a move to this node would be; `None` without a drag or a node."""
        if not isinstance(self.state, drag.Dragging) or node is None:
            return None
        home = self.state.sources == {node.name}
        return DropVerdict(
            self.verdicts.get(node.name),
            home,
            node.name == self.state.target,
            node.name == self.best and not home,
            self._used_after(node, home),
        )

    def _used_after(self, node: Node, home: bool) -> int | None:
        """`None` if the node's used memory or the size of a VM is not known. VMs that already run
        on the node are not added again, and huge pages count as used even while they are free."""
        verdict = self.verdicts.get(node.name)
        if verdict is not None and verdict.used_after_bytes is not None:
            return verdict.used_after_bytes  # It also knows what is under way, or comes along.
        size_of = occupied_bytes if home else needed_bytes
        ordinary = [vm for vm in self.dragged if not vm.on_huge_pages]
        moving = [size_of(vm) for vm in ordinary if home or vm.node != node.name]
        sizes = [size for size in moving if size is not None]
        if node.memory_used_bytes is None or not self.dragged or len(sizes) < len(moving):
            return None
        return node.memory_used_bytes + (-sum(sizes) if home else sum(sizes))


class Draggable(Struct, frozen=True):
    """Which of some VMs can be dragged."""

    sources: dict[str, str]
    """Each VM that can be dragged, and the node it runs on."""
    refused: dict[str, str]
    """Each VM that cannot be dragged, and why, as a sentence."""


def draggable(cluster: Cluster, vms: Iterable[str]) -> Draggable:
    """Sort the VMs by whether they can be dragged. VMs that no longer exist are left out."""
    sources: dict[str, str] = {}
    refused: dict[str, str] = {}
    for vm in filter(None, map(cluster.vm, vms)):
        reason = why_unmovable(cluster, vm)
        if reason is not None:
            refused[vm.id] = reason
        elif vm.node is not None:
            sources[vm.id] = vm.node
    return Draggable(sources, refused)


def why_unmovable(cluster: Cluster, vm: VM) -> str | None:
    """Why a VM cannot be dragged at all. Whether a move is possible is up to the verdicts."""
    if vm.state is VMState.MIGRATING or cluster.migration(vm.id) is not None:
        return f"{vm.id} is already migrating"
    if vm.node is None:
        return cluster.limitation or f"{vm.id} is not running"
    return None


class Target(Struct, frozen=True):
    """A node, and what a move of the dragged VMs to it would be."""

    node: Node
    offer: DropVerdict

    @property
    def order(self) -> tuple[int, bool, float, str]:
        """Sort key: better verdicts first, then the best node, then those with more free memory
        and CPU. Nodes without a verdict are last."""
        verdict = self.offer.verdict
        kind = verdict.kind.rank if verdict is not None else len(VerdictKind)
        return kind, not self.offer.best, self._full, self.node.name

    @property
    def _full(self) -> float:
        """The used share of memory or CPU, whichever is higher; 1.0 if it is not known."""
        total, cpu = self.node.memory_bytes, self.node.cpu_percent
        used = self.offer.used_after_bytes
        if used is None or not total or cpu is None:
            return 1.0
        return max(used / total, cpu / 100)


def targets(nodes: Iterable[Node], session: DragSession) -> tuple[Target, ...]:
    """Every node except the one that the VMs run on, the best first."""
    offers = ((node, session.offer(node)) for node in nodes)
    asked = (Target(node, offer) for node, offer in offers if offer is not None and not offer.home)
    return tuple(sorted(asked, key=lambda target: target.order))
