"""How an action describes itself. Footer, help, palette and menus show the same text."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from typing import Protocol

from msgspec import Struct
from textual.binding import Binding

from backends.model.cluster import Cluster
from tui.synonyms import words_for
from widgets.base.selection import Selection


class Scope(Enum):
    """What an action applies to."""

    VM = "VM"
    RESOURCE = "VM or other resource"
    DOMAIN = "domain without a resource"
    NODE = "node"
    EITHER = "VM or node"
    CLUSTER = "cluster"
    ANY = "whatever is selected, or the cluster"

    def of(self, chosen: Selection) -> str | None:
        """The name of what is selected; `None` if nothing fits. For the cluster it is
        empty."""
        if self is Scope.CLUSTER:
            return ""
        if self is Scope.ANY:
            return chosen.vm or chosen.node or ""
        if self is Scope.EITHER:
            return chosen.vm or chosen.node
        if self is Scope.DOMAIN:
            return chosen.domain
        if self is Scope.RESOURCE:
            return chosen.vm or chosen.resource
        return chosen.vm if self is Scope.VM else chosen.node


class ActionSpec(Struct, frozen=True):
    name: str
    """Also the id of its key binding."""
    label: str
    """The text in the footer."""
    tooltip: str
    about: Scope
    key: str = ""
    """A key for the whole screen; empty if it has none, or if a view binds it."""
    view_key: str = ""
    """The key in the views that bind it."""
    show: bool = False
    """Whether it leads the footer while it is possible; for urgent ones."""
    urgent: bool = False
    """If the action does not suit the selection, it applies to the only migrating or failed VM
    that it suits, or to the only such node."""
    command: str = ""
    """The command of the command line that does the same; empty if there is none."""
    changes: bool = True
    """Whether it may change the cluster. If so, it is not offered for a moment of the past."""
    by_state: Callable[[Cluster, Selection], str | None] | None = None
    """Returns the text for a selection, if it depends on the state; `None`: `label`."""
    takes_marks: bool = False
    """Whether it suits several VMs. If any are marked, it applies to them and not to the cursor."""

    def names(self, chosen: Selection) -> tuple[str, ...]:
        """Return the names of everything that the action applies to."""
        if self.takes_marks and chosen.marked:
            return tuple(sorted(chosen.marked))
        name = self.about.of(chosen)
        return () if name is None else (name,)

    def subject(self, chosen: Selection) -> str | None:
        """Describe what the action applies to; `None` if nothing fits, empty for the cluster."""
        names = self.names(chosen)
        return f"{len(names)} marked VMs" if names[1:] else next(iter(names), None)

    def named(self, cluster: Cluster, chosen: Selection) -> str:
        """The text in the footer for this selection."""
        return (self.by_state and self.by_state(cluster, chosen)) or self.label

    @property
    def other_words(self) -> tuple[str, ...]:
        """What else operators may call it. Palette and help find it by these words, too."""
        return words_for(self.command) if self.command else ()

    def binding(self) -> Binding:
        return Binding(
            self.key,
            f"start('{self.name}')",
            self.label,
            id=self.name,
            show=self.show,
            tooltip=self.tooltip,
        )


class Action(Protocol):
    """An action that a key, the palette or a menu starts."""

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        """Whether it makes sense to offer it for this selection."""

    def objection(self, chosen: Selection) -> str | None:
        """Why it is not possible for this selection now; `None` if it is."""

    def begin(self, chosen: Selection) -> None:
        """Propose it, or say why it is not possible."""


def resolve_target(
    spec: ActionSpec, cluster: Cluster, chosen: Selection, suits: Callable[[Selection], bool]
) -> Selection:
    """What the key of an action applies to: the selection, or for an urgent action the only
    VM or node that it suits."""
    if not spec.urgent or suits(chosen):
        return chosen
    if spec.about is Scope.NODE:
        nodes = [one for node in cluster.nodes if suits(one := Selection(node.name))]
        return nodes[0] if len(nodes) == 1 else chosen
    names = {each.vm for each in cluster.migrations} or {each.resource for each in cluster.failures}
    vms = [one for vm in map(cluster.vm, names) if vm and suits(one := Selection(vm.node, vm.id))]
    return vms[0] if len(vms) == 1 else chosen
