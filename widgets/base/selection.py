"""What a key acts on: the selected VM or node, and the marked VMs. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from msgspec import Struct

from backends.model.event_kind import EventKind
from backends.model.replace import replace


class Selection(Struct, frozen=True):
    """A node, a VM if the cursor is on one, and the marked VMs."""

    node: str | None = None
    """The node of the cursor, also if a VM on it is selected."""
    vm: str | None = None
    marked: frozenset[str] = frozenset()
    """The VMs that an action applies to, if it suits several."""
    happening: tuple[float, EventKind] | None = None
    """In a list of events: time (epoch seconds) and kind of the selected one."""
    resource: str | None = None
    """A resource that runs no VM; only views that list such resources have it."""
    domain: str | None = None
    """A domain without a resource; only the board has it."""

    @property
    def anything(self) -> bool:
        """Whether anything is selected."""
        return self.node is not None or self.vm is not None

    def at(self, node: str | None, vm: str | None, domain: str | None = None) -> Selection:
        """The cursor elsewhere; marks stay."""
        return replace(self, node=node, vm=vm, resource=None, happening=None, domain=domain)

    def same_place(self, other: Selection) -> bool:
        """Whether the cursor is at the same place, whatever is marked."""
        return (self.node, self.vm, self.domain) == (other.node, other.vm, other.domain)

    def toggled(self, *vms: str) -> Selection:
        """Mark all of these VMs, or unmark them if all are marked already."""
        change = self.marked.difference if self.marked.issuperset(vms) else self.marked.union
        return replace(self, marked=change(vms))

    def unmarked(self) -> Selection:
        return replace(self, marked=frozenset())

    def among(self, vms: Collection[str]) -> Selection:
        """Without marks of VMs that are gone."""
        gone = self.marked.difference(vms)
        return replace(self, marked=self.marked - gone) if gone else self

    def to_take(self) -> str | None:
        """The VM by which a drag starts: marks win over the cursor."""
        if self.marked:
            return min(self.marked)
        return self.vm

    def with_others(self, vm: str, order: Iterable[str]) -> tuple[str, ...]:
        """The VMs that move if this one is dragged: all marked ones, if it is one of them."""
        if vm not in self.marked:
            return (vm,)
        return tuple(each for each in order if each in self.marked)
