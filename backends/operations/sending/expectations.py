"""What the writes of an operation have predicted, and Pacemaker has not begun yet.

An idle scheduler does not show that nothing is to come. An agent may still be about to set a node
attribute or a promotion score, and the scheduler plans what depends on it only after that.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress

from backends.model.cluster import LOST, CibVersion, Cluster, VMState
from backends.model.errors import VmferryError
from backends.model.plan import Action, ActionKind
from backends.model.text import some_of, span_text
from backends.operations.progress import Stage
from backends.operations.sending.sender import Sender
from backends.operations.states import SETTLED_WITHIN_S, is_busy, wait_for_pacemaker
from backends.pacemaker.cib.agent_attributes import (
    list_missing_attributes,
    read_delay_s,
    sets_attribute,
)
from backends.pacemaker.cib.shared import read_shared

MARGIN_S = 30.0
"""How long to wait on an idle cluster, beyond the agents' own delay."""
_VERBS = {
    ActionKind.MIGRATE: "migrate",
    ActionKind.MOVE: "move",
    ActionKind.START: "start",
    ActionKind.STOP: "stop",
}
_BRINGS_BACK = (ActionKind.START, ActionKind.PROMOTE)
_DEMOTES = (ActionKind.DEMOTE, ActionKind.STOP, ActionKind.MOVE)

Place = tuple[str, str]
"""A resource and a node."""


class Expectations:
    """Follows the effects of the writes that start or stop resources other than VMs."""

    def __init__(self) -> None:
        self._actions: dict[str, Action] = {}
        """The first predicted action of each VM, until it begins."""
        self._late: set[str] = set()
        """The VMs whose action may depend on an attribute, until the scheduler plans it."""
        self._starting: set[Place] = set()
        self._promoted: dict[str, int] = {}
        """How many instances of each resource are going to be promoted."""
        self._given_up: set[Place] = set()
        self._delay_s = 0.0
        self._simulated: CibVersion | None = None
        """The CIB about which the scheduler was asked last."""

    async def follow(self, run: Sender, before: Cluster, actions: Sequence[Action]) -> None:
        """Expect the actions that were predicted for a write, in the state `before` it. If they
        may depend on attributes, `wait` for those."""
        possible = [each for each in actions if not each.is_blocked]
        for action in possible:
            self._actions.pop(action.resource, None)
        services = [each for each in possible if before.resource(each.primitive)]
        if not services:
            return
        cib = read_shared(await run.backend.general_configuration()).root
        delay_s = read_delay_s(cib, {each.primitive for each in services})
        if delay_s is None and not any(each.kind in _BRINGS_BACK for each in services):
            return

        first = {each.resource: each for each in reversed(possible) if before.vm(each.resource)}
        expected = {vm: each for vm, each in first.items() if each.kind in _VERBS}
        self._actions |= expected
        if delay_s is not None:
            self._delay_s, self._late, self._simulated = delay_s, set(expected), None
            self._starting = {(each.primitive, each.target) for each in services if each.target}
            self._promoted = _count_promoted_after(before, services)
            await self.wait(run)

    def observe(self, cluster: Cluster) -> None:
        """Forget the actions that have begun in this state."""
        for vm, action in [*self._actions.items()]:
            if _has_begun(action, cluster):
                del self._actions[vm]

    async def wait(self, run: Sender, *, for_stops: bool = False) -> None:
        """Wait until the attributes have arrived, and the scheduler knows of all that is expected.
        Tell the operator what is awaited, and if it does not come in time.

        Only the end of an operation waits `for_stops`, since a later write may prevent them.
        """
        awaited: str | None = None
        idle_since = began = time.monotonic()

        async def has_come(cluster: Cluster) -> bool:
            nonlocal awaited, idle_since
            earlier, awaited = awaited, await self._describe_awaited(run, for_stops)
            if awaited not in (None, earlier):
                run.say(Stage.FOLLOWING, f"waiting for {awaited}")
            if is_busy(cluster) or cluster.stale_pacemaker():
                idle_since = time.monotonic()
            return awaited is None

        def is_overdue() -> bool:
            limit_s = run.backend.limit_s(MARGIN_S) + self._delay_s
            now = time.monotonic()
            return now > idle_since + limit_s or now > began + SETTLED_WITHIN_S

        is_in_time = await has_come(run.cluster)
        if not is_in_time:
            is_in_time = await wait_for_pacemaker(run.backend, has_come, is_overdue=is_overdue)
        if not is_in_time:
            waited = span_text(time.monotonic() - began)
            run.say(Stage.FOLLOWING, f"gave up waiting for {awaited} after {waited}", is_note=True)
            self._given_up.update(await self._find_missing_attributes(run))
            self._late.difference_update(self._list_late(for_stops))
            self._promoted = {}
        self._starting = set()

    def describe_missed(self) -> dict[str, str]:
        """Describe, by VM, the predicted migrations and starts that have never begun."""
        return {
            vm: f"Pacemaker did not {action.what} as planned"
            for vm, action in sorted(self._actions.items())
            if action.kind is not ActionKind.STOP
        }

    async def _describe_awaited(self, run: Sender, for_stops: bool) -> str | None:
        """Return what has to happen next, to follow "waiting for"; `None` if nothing has."""
        if missing := await self._find_missing_attributes(run):
            (resource, node), attribute = min(missing.items())
            return f"{resource} to set {attribute} on {node}"

        promoted = _count_promoted(run.cluster)
        self._promoted = {name: n for name, n in self._promoted.items() if promoted[name] < n}
        if self._promoted:
            return f"{some_of(sorted(self._promoted))} to be promoted"

        version = run.cluster.version
        if self._list_late(for_stops) and (version is None or version != self._simulated):
            with suppress(VmferryError):  # Without an answer, they are still awaited.
                planned = await run.backend.simulate(())
                self._simulated = version
                self._late -= {each.resource for each in planned if not each.is_blocked}
                await run.backend.catch_up()  # It plans nothing for what has begun meanwhile.
            self.observe(run.cluster)
        if late := self._list_late(for_stops):
            kind = self._actions[late[0]].kind
            alike = [vm for vm in late if self._actions[vm].kind is kind]
            return f"Pacemaker to {_VERBS[kind]} {some_of(alike)}"
        return None

    def _list_late(self, for_stops: bool) -> list[str]:
        late = sorted(self._late & self._actions.keys())
        return [vm for vm in late if for_stops or self._actions[vm].kind is not ActionKind.STOP]

    async def _find_missing_attributes(self, run: Sender) -> dict[Place, str]:
        """Return the attributes that running or starting agents have yet to set. That includes
        agents which no write of this run has started, as after a boot or an interruption."""
        places: set[Place] = set()
        for resource in run.cluster.resources:
            if sets_attribute(resource.agent) and resource.managed:
                places.update((resource.id, node) for node, _ in resource.roles)
                places.update(each for each in self._starting if each[0] == resource.id)
        lost = {node.name for node in run.cluster.nodes if node.state in LOST}
        places = {each for each in places - self._given_up if each[1] not in lost}
        if not places:
            return {}
        cib = read_shared(await run.backend.general_configuration()).root
        missing = list_missing_attributes(cib, sorted(places), places - self._starting)
        if missing:
            delay_s = read_delay_s(cib, {resource for resource, _ in missing})
            self._delay_s = max(self._delay_s, delay_s or 0.0)
        return missing


def _has_begun(action: Action, cluster: Cluster) -> bool:
    """Return whether the VM is no longer as it was before this action."""
    vm = cluster.vm(action.resource)
    if vm is None or vm.failed or cluster.migration(vm.id) is not None:
        return True
    if action.kind is ActionKind.START:
        return bool(vm.nodes) or vm.state is VMState.STARTING
    return vm.node != action.source or vm.state is VMState.STOPPING


def _count_promoted(cluster: Cluster) -> Counter[str]:
    return Counter(name for name, _ in cluster.promoted)


def _count_promoted_after(before: Cluster, actions: Sequence[Action]) -> dict[str, int]:
    """Return how many promoted instances each resource will have that gains some. The scheduler
    may choose other nodes than predicted, since the agents' scores were not known."""
    gains = Counter(each.primitive for each in actions if each.kind is ActionKind.PROMOTE)
    # The scheduler lists no demotion for a promoted instance that it stops or moves.
    ended = {(each.primitive, each.source) for each in actions if each.kind in _DEMOTES}
    gains -= Counter(name for name, _ in ended.intersection(before.promoted))
    promoted = _count_promoted(before)
    return {name: promoted[name] + count for name, count in gains.items()}
