"""How long a shutdown takes if every stop uses all its time. Pure."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Mapping

from msgspec import Struct

from backends.model.cluster import Cluster
from backends.operations.workflows.power.deadline.timetable import make_timetable
from backends.operations.workflows.power.shutdown.options import Depth
from backends.pacemaker.cib.dependencies import order_pairs
from backends.pacemaker.cib.shared import SharedCib, read_shared
from backends.pacemaker.config.nvpairs import score_of
from backends.pacemaker.config.options import timeout_s

ASSUMED_S = 60.0
"""For a stop without a known timeout, such as that of a guest without a resource."""
_ALLOWANCES_S = {Depth.PACEMAKER: 30.0, Depth.NODES: 60.0}
"""For the steps after the storage, which have no timeouts in the CIB."""
_DEADLINE_STEP_S = 30
_ACTIONS_PER_CPU = 2
"""Pacemaker's default for `node-action-limit`."""


class Duration(Struct, frozen=True):
    """The longest time that each part of a shutdown may take."""

    guests_s: float = 0.0
    last_turn_s: float = 0.0
    """When the last guest is asked to shut down."""
    storage_s: float = 0.0
    migrations_s: float = 0.0
    """Until the running migrations have timed out."""

    def total_s(self, depth: Depth) -> float:
        """Return the longest time of a shutdown that goes this far."""
        storage_s = self.storage_s if depth >= Depth.STORAGE else 0.0
        return self.migrations_s + self.guests_s + storage_s + _ALLOWANCES_S.get(depth, 0.0)

    def fits(self, within_s: float) -> bool:
        """Return whether this deadline forces no guest off sooner than Pacemaker would."""
        return make_timetable(within_s).force_s >= self.guests_s

    @property
    def sufficient_s(self) -> float:
        """The shortest deadline, rounded up to half a minute, that gives the guests their full stop
        timeouts."""
        steps = max(1, math.ceil(self.guests_s / _DEADLINE_STEP_S))
        while not self.fits(steps * _DEADLINE_STEP_S):
            steps += 1
        return float(steps * _DEADLINE_STEP_S)


def estimate_duration(
    cib: bytes,
    cluster: Cluster,
    guests: Mapping[str, Collection[str]],
    services: Mapping[str, Collection[str]],
) -> Duration:
    """Estimate the longest duration of a shutdown, by adding up the stop timeouts along the order
    constraints. `guests` and `services`: what has to stop, with its nodes."""
    rules = _StopRules(read_shared(cib), cluster)
    first, later = dict(guests), {}
    for name, nodes in services.items():
        if rules.list_waiting(name).isdisjoint(guests):
            later[name] = nodes
        else:
            first[name] = nodes  # A guest waits for it.
    ends_s = rules.schedule(first)
    migrating = filter(None, (cluster.vm(each.vm) for each in cluster.migrations))
    return Duration(
        guests_s=_latest(ends_s.values()),
        last_turn_s=_latest(ends_s[name] - rules.limit_s(name) for name in guests),
        storage_s=_latest(rules.schedule(later).values()),
        migrations_s=_latest(vm.migrate_to_timeout_s or ASSUMED_S for vm in migrating),
    )


def _latest(moments_s: Iterable[float]) -> float:
    """Return the latest of these moments, or 0 if there is none."""
    return max(moments_s, default=0.0)


class _StopRules:
    """What makes one stop wait for another: orders, and the limits on concurrent actions."""

    def __init__(self, cib: SharedCib, cluster: Cluster) -> None:
        config = cib.resolve()
        self._config = config
        self._cluster = cluster
        self._members = cib.members
        self._dependencies = cib.dependencies
        self._timeouts_s = {e.id: timeout_s(e.operation("stop")) for e in config.primitives()}

    def limit_s(self, name: str) -> float:
        """Return how long the stop of this resource may take."""
        vm = self._cluster.vm(name)
        if vm is not None and vm.shutdown_limit_s == 0:
            return 0.0  # With force_stop, the agent does not wait.
        return self._timeouts_s.get(name) or ASSUMED_S

    def list_waiting(self, name: str) -> set[str]:
        """Return the resources that stop only after this one."""
        return set(self._dependencies.ordered_after(name))

    def schedule(self, stops: Mapping[str, Collection[str]]) -> dict[str, float]:
        """Return after how many seconds each resource has stopped at the latest, given the stop
        timeouts, order constraints and limits on parallel actions."""
        waiting = {name: self.list_waiting(name) for name in stops}
        pools = [(names, [0.0] * size) for names, size in self._list_limits(stops)]
        turns_s: dict[str, float] = {}
        ends_s: dict[str, float] = {}
        # More resources wait for a stop than for any that follows it. Among equals, it is worst
        # if the longest comes last.
        for name in sorted(stops, key=lambda each: (-len(waiting[each]), self.limit_s(each))):
            own_pools = [slots for names, slots in pools if name in names]
            begin_s = max([turns_s.get(name, 0.0), *map(min, own_pools)])
            ends_s[name] = end_s = begin_s + self.limit_s(name)
            for slots in own_pools:
                slots[slots.index(min(slots))] = end_s
            for other in waiting[name]:
                turns_s[other] = max(turns_s.get(other, 0.0), end_s)
        return ends_s

    def _list_limits(self, stops: Mapping[str, Collection[str]]) -> list[tuple[set[str], int]]:
        """Return sets of resources, each with how many of them can stop at the same time."""
        options = self._config.options
        limits = [(set(stops), score_of(options.get("batch-limit")) or 0)]
        for node in self._cluster.nodes:
            here = {name for name, nodes in stops.items() if node.name in nodes}
            default = _ACTIONS_PER_CPU * (node.cpus or 0)
            limits.append((here, score_of(options.get("node-action-limit")) or default))
        serial = "configuration/constraints/rsc_order[@kind='Serialize']"
        for rule in self._config.root.iterfind(serial):
            names: set[str] = set()
            for then, first in order_pairs(rule):
                names.update(self._members.get(then.id, ()), self._members.get(first.id, ()))
            limits.append((names, 1))
        return [(names, size) for names, size in limits if 0 < size < len(names)]
