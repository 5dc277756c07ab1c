"""VMs that have lost their failover to the time, or to a transient attribute of a node. Pure."""

from __future__ import annotations

import shlex
from collections import defaultdict
from collections.abc import Iterable, Iterator

from backends.analysis.constraints import list_bans_in_force
from backends.analysis.health.problems import Grade, Problem, ProblemKind, Suggestion
from backends.model.cluster import VM, Cluster
from backends.model.text import all_of, some_of


def confined_by_rules(cluster: Cluster, vms: Iterable[VM]) -> Iterator[Problem]:
    """Yield a warning for each running VM that such a value has left with one node or none. Nobody
    has changed the configuration, so nobody may know."""
    confined: dict[tuple[str, str | None], list[str]] = defaultdict(list)
    for vm in vms:
        if vm.node is not None and (found := _find_confinement(cluster, vm)) is not None:
            confined[found].append(vm.id)
    for (why, last), names in confined.items():
        where = f"can run only on {last}" if last else "cannot be started on any node"
        meaning = f"if {last} failed, {some_of(names)} would stay down" if last else ""
        for name in names:
            see = Suggestion("see which rule that is", shlex.join(("vmferry", "why", name)))
            text = f"{name} {where}: {why}"
            yield Problem(
                Grade.WARNING, ProblemKind.CONSTRAINT, text, name, None, why, meaning, (see,)
            )


def _find_confinement(cluster: Cluster, vm: VM) -> tuple[str, str | None] | None:
    """Return the values that keep the VM from nodes, and the node that is left. A node that is out
    of service is no loss: its agents have stopped, and deleted their attributes."""
    passing = [each for each in vm.obstacles if each.condition]
    if not passing:
        return None
    lasting = (each for each in vm.obstacles if not (each.condition or each.is_preference))
    closed: set[str | None] = {each.node for each in lasting if each.is_of_location}
    closed.update(ban.node for ban in list_bans_in_force(cluster, vm))
    usable = [node.name for node in cluster.nodes if node.can_host and node.name not in closed]
    lost = [each for each in passing if each.node in usable]
    left = [name for name in usable if all(each.node != name for each in lost)]
    if not lost or len(left) > 1:
        return None
    return all_of(dict.fromkeys(each.condition for each in lost)), next(iter(left), None)
