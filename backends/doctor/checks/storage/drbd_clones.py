"""The clones that run DRBD, and how many primaries LINBIT's agent accepts. Pure.

An agent that refuses its settings ends with "not configured". Pacemaker then stops the clone on
every node, and every guest on it. Source: `_drbd_validate_all` of LINBIT's agent in drbd-utils
9.22, which runs before every action. The older agent of resource-agents has no such check.
"""

from __future__ import annotations

from collections.abc import Collection

from msgspec import Struct

from backends.doctor.checks.storage.drbd_config import View
from backends.doctor.context import CheckContext
from backends.doctor.resources import Resource
from backends.pacemaker.xml import number

_LINBIT = "ocf:linbit:drbd"
_OLD = "ocf:heartbeat:drbd"


class Clone(Struct, frozen=True):
    """The clone of a DRBD resource."""

    id: str
    is_linbit: bool
    primaries: int
    instances: int
    counts_nodes: bool
    """Whether `clone-max` is not set, so that every node counts as an instance."""
    is_pair: bool
    """Whether only two nodes may run it, and DRBD has no third host."""

    @property
    def needs_clone_max(self) -> bool:
        """Whether it has more than two instances only because nodes without DRBD count."""
        return self.is_linbit and self.instances > 2 and self.counts_nodes and self.is_pair

    def why_refused(self, primaries: int) -> str | None:
        """Return why the agent refuses this many primaries; `None` if it accepts them."""
        if primaries < 2 or not self.is_linbit:
            return None
        if primaries > 2:
            return f"{_LINBIT} refuses more than two primaries"
        if self.instances <= 2:
            return None
        count = f"{self.id} has clone-max={self.instances}"
        if self.counts_nodes:
            count = f"{self.id} has no clone-max, so all {self.instances} nodes count"
        return f"{_LINBIT} refuses a second primary with more than two instances ({count})"

    @property
    def why_one_primary(self) -> str | None:
        """Why it cannot be given a second primary; `None` if it can."""
        return None if self.needs_clone_max else self.why_refused(2)


def list_managing(context: CheckContext, name: str) -> list[Resource]:
    """Return the primitives that manage a DRBD resource."""
    resources = context.configuration.of_agent(_LINBIT, _OLD)
    return [each for each in resources if each.parameters.get("drbd_resource") == name]


def find_clone(context: CheckContext, name: str, views: Collection[View]) -> Clone | None:
    """Return the clone that manages a DRBD resource, if there is one."""
    resource = next((each for each in list_managing(context, name) if each.clone), None)
    if resource is None:
        return None
    nodes = {each.name for each in context.cluster.nodes}
    hosts = nodes - context.configuration.barred.get(resource.id, frozenset())
    has_one_peer = all(len(each.resource.peers) + len(each.outside) == 1 for each in views)
    instances = number(resource.meta.get("clone-max"))
    return Clone(
        id=resource.outer_id,
        is_linbit=resource.agent == _LINBIT,
        primaries=number(resource.promoted_max) or 0,
        instances=len(nodes) if instances is None else instances,
        counts_nodes=instances is None,
        is_pair=len(hosts) == 2 and has_one_peer,
    )
