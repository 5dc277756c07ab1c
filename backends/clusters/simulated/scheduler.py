"""A small scheduler: where each VM should be, and which actions bring it there. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec import Struct

from backends.clusters.simulated.resources import has_to_stop
from backends.clusters.simulated.state import Activity, Guest, Location, Stage, State
from backends.model.cluster import ConstraintKind
from backends.model.plan import Action, ActionKind

INFINITY = 1_000_000
_CHANGED = "its configuration was changed"
_RESTARTS_DEPENDENTS = frozenset(
    {ActionKind.MOVE, ActionKind.RESTART, ActionKind.STOP, ActionKind.RECOVER, ActionKind.START}
)


class Placement(Struct, frozen=True):
    """Where the VMs are and which constraints hold. A prediction changes only this."""

    places: Mapping[str, str | None]
    constraints: Sequence[Location]


def present(state: State) -> Placement:
    """The current placement. A VM that is migrating counts as being on its target."""
    return Placement(
        {guest.id: _place(guest) for guest in state.guests.values()},
        tuple(c for c in state.constraints if c.holds(state.now)),
    )


def _place(guest: Guest) -> str | None:
    activity = guest.activity
    if activity is None or activity.stage in (Stage.REQUESTED, Stage.WAITING, Stage.PROBE):
        return guest.host
    return activity.target if activity.target is not None else guest.host


def decide(state: State, placement: Placement) -> list[Action]:
    """The actions of one transition."""
    if state.maintenance:
        return []
    if _stops_without_quorum(state):
        return [
            Action(ActionKind.STOP, guest.id, here, None, "no quorum")
            for guest in state.guests.values()
            if (here := placement.places[guest.id]) is not None and is_free(state, guest, here)
        ]
    targets = place(state, placement)
    actions: dict[str, Action] = {}
    for guest in state.guests.values():
        here, there = placement.places[guest.id], targets[guest.id]
        if here == there and not guest.needs_recovery and not guest.changed:
            continue
        if is_free(state, guest, here):
            action = _action(state, guest, here, there)
            if action is not None and not (here is None and _is_frozen(state)):
                actions[guest.id] = action
    stranded = find_stranded(state)
    for vm, node in stranded.items():
        kind = ActionKind.MOVE if targets[vm] else ActionKind.STOP
        actions[vm] = Action(kind, vm, node, targets[vm], f"{node} has left the cluster")
    fencing = (Action(ActionKind.FENCE, node, node) for node in sorted({*stranded.values()}))
    for guest in _dependents(state):
        _cascade(state, placement, guest, actions)
    return [*fencing, *actions.values(), *_companions(state, actions.values())]


def find_stranded(state: State) -> dict[str, str]:
    """Return the managed VMs that are recorded on a node without Pacemaker, each with that node.
    Pacemaker fences such a node."""
    return {
        guest.id: host.name
        for host in state.hosts.values()
        if host.has_left and state.quorum
        for guest in state.guests.values()
        if guest.host == host.name and state.manages(guest, host)
    }


def _stops_without_quorum(state: State) -> bool:
    return not state.quorum and state.no_quorum_policy not in ("freeze", "ignore")


def _is_frozen(state: State) -> bool:
    """Whether, for lack of quorum, running VMs are still managed but none is started."""
    return state.no_quorum_policy == "freeze" and not state.quorum


def under_way(state: State, placement: Placement) -> list[Action]:
    """The migrations under way that the next transition continues."""
    if state.maintenance or _stops_without_quorum(state):
        return []
    return [
        Action(ActionKind.MIGRATE, guest.id, guest.host, activity.target)
        for guest in state.guests.values()
        if (activity := guest.activity) is not None
        and activity.in_flight
        and may_arrive(state, placement, guest, activity)
        and guest.managed
        and not guest.maintenance
    ]


def may_arrive(state: State, placement: Placement, guest: Guest, activity: Activity) -> bool:
    """Whether the scheduler still chooses the target. Until then, the VM sticks to its source."""
    if activity.stage in (Stage.MIGRATE_TO, Stage.HELD):
        placement = Placement(
            {**placement.places, guest.id: activity.source}, placement.constraints
        )
    return guest.allow_migrate and place(state, placement)[guest.id] == activity.target


def place(state: State, placement: Placement) -> dict[str, str | None]:
    """The node where each VM should run; `None` if it should be stopped."""
    scores = _scores(state, placement.constraints)
    able = {host.name for host in state.hosts.values() if host.can_host}
    targets = dict(placement.places)
    usage = _NodeUsage(state, placement)
    leaders = {guest.colocated_with for guest in state.guests.values()}
    anchored = []
    for guest in state.guests.values():
        if guest.colocated_with or guest.apart_from or guest.after:
            anchored.append(guest)
            continue
        here = placement.places[guest.id]
        unconstrained = (
            guest.id not in scores and guest.id not in leaders and not guest.cannot_start_on
        )
        if not (unconstrained and here in able and not has_to_stop(state, guest)):
            targets[guest.id] = _best(state, guest, here, able, scores, targets, usage)
    names = {guest.id for guest in anchored}
    for guest in sorted(anchored, key=lambda each: not names.isdisjoint(each.after)):
        here = placement.places[guest.id]
        targets[guest.id] = _best(state, guest, here, able, scores, targets, usage)
    return targets


def is_free(state: State, guest: Guest, here: str | None) -> bool:
    """Whether Pacemaker may act on the VM now."""
    if guest.is_left_alone:
        return False
    if here is not None and here in state.hosts:
        host = state.hosts[here]
        if host.unclean or host.pending or host.maintenance or not host.online:
            return False
    activity = guest.activity
    return activity is None or activity.stage in (Stage.REQUESTED, Stage.WAITING)


class _NodeUsage:
    """How many VMs each node has, and how much memory they take."""

    def __init__(self, state: State, placement: Placement) -> None:
        self._state = state
        self.count = defaultdict(int, {node: count for node, (count, _) in state.left_out.items()})
        self.memory = defaultdict(int, {node: size for node, (_, size) in state.left_out.items()})
        for guest in state.guests.values():
            node = placement.places[guest.id]
            if node is not None:
                self.count[node] += 1
                self.memory[node] += guest.memory_bytes

    def fits(self, guest: Guest, node: str) -> bool:
        capacity = self._state.hosts[node].memory_bytes
        return not self._state.use_capacity or (self.memory[node] + guest.memory_bytes <= capacity)

    def move(self, guest: Guest, here: str | None, there: str | None) -> None:
        for node, sign in ((here, -1), (there, 1)):
            if node is not None:
                self.count[node] += sign
                self.memory[node] += sign * guest.memory_bytes


def scores(state: State) -> dict[str, dict[str, int]]:
    """The score of each VM on each node that can run VMs, as `crm_simulate -s` prints it."""
    now = present(state)
    own = _scores(state, now.constraints)
    found: dict[str, dict[str, int]] = {}
    for guest in state.guests.values():
        stopped = has_to_stop(state, guest)
        found[guest.id] = {
            host.name: -INFINITY
            if stopped or host.name in guest.cannot_start_on
            else _total(state, guest, host.name, own.get(guest.id, {}), now.places)
            for host in state.hosts.values()
            if host.can_host
        }
    return found


def _total(
    state: State,
    guest: Guest,
    node: str,
    own: Mapping[str, int],
    places: Mapping[str, str | None],
) -> int:
    score = own.get(node, 0)
    with_, without = guest.colocated_with, guest.apart_from
    if (with_ and places.get(with_) != node) or (without and places.get(without) == node):
        return -INFINITY
    if places[guest.id] == node:
        score += state.stickiness
    return max(-INFINITY, min(INFINITY, score))


def _scores(state: State, constraints: Iterable[Location]) -> dict[str, dict[str, int]]:
    scores = {g.id: dict(g.preferences) for g in state.guests.values() if g.preferences}
    leaders = {g.id: g.colocated_with for g in state.guests.values() if g.colocated_with}
    for follower, leader in leaders.items():
        guest = state.guests[follower]
        if guest.blocked or guest.maintenance:  # it attracts to wherever it counts as active
            source = guest.activity.source if guest.activity is not None else None
            ends = filter(None, (guest.host, guest.half_on, source))
            scores[leader] = scores.get(leader, {}) | dict.fromkeys(ends, INFINITY)
    members = {g.group: g.id for g in state.guests.values() if g.group}
    for constraint in constraints:
        score = INFINITY if constraint.kind is ConstraintKind.PREFER else -INFINITY
        name = members.get(constraint.vm, constraint.vm)
        for vm in (name, leaders.get(name)):
            if vm is not None:
                own = scores.setdefault(vm, {})
                banned = own.get(constraint.node, 0) <= -INFINITY
                own[constraint.node] = -INFINITY if banned else score
    return scores


def _best(
    state: State,
    guest: Guest,
    here: str | None,
    able: set[str],
    scores: Mapping[str, Mapping[str, int]],
    targets: Mapping[str, str | None],
    usage: _NodeUsage,
) -> str | None:
    if guest.is_left_alone:
        return here
    if has_to_stop(state, guest) or any(_is_unrunnable(state, targets, vm) for vm in guest.after):
        usage.move(guest, here, None)
        return None
    if (primary := state.guests.get(guest.colocated_with or "")) and _is_split(state, primary):
        is_first = any(primary.id in (*g.after, g.waits_for) for g in state.guests.values())
        best = primary.half_on if primary.half_on in able and not is_first else None
        usage.move(guest, here, best)
        return best
    own = scores.get(guest.id, {})
    heading = _find_heading(state, guest.activity)

    def may_run(node: str) -> bool:
        return (
            node in able
            and own.get(node, 0) > -INFINITY
            and node not in guest.cannot_start_on
            and (guest.colocated_with is None or targets.get(guest.colocated_with) == node)
            and (guest.apart_from is None or targets.get(guest.apart_from) != node)
            and (node == here or usage.fits(guest, node))
        )

    def score(node: str) -> tuple[int, bool, bool]:
        stickiness = state.stickiness if node == here else 0
        return own.get(node, 0) + stickiness, node == here, node == heading

    # Of nodes with equal scores, the one with the fewest VMs comes first.
    nodes = sorted(state.hosts, key=usage.count.__getitem__)
    if own or here in able or heading:
        nodes.sort(key=score, reverse=True)
    best = next(filter(may_run, nodes), None)
    usage.move(guest, here, best)
    return best


def _find_heading(state: State, activity: Activity | None) -> str | None:
    """Return the node that wins a tie: the target of a migration under way, or of one that waits in
    the same transition. Pacemaker does not plan again just because another migration has ended."""
    if activity is None or activity.kind is not ActionKind.MIGRATE:
        return None
    is_planned = activity.in_flight or activity.epoch == state.version.epoch
    return activity.target if is_planned else None


def _is_split(state: State, guest: Guest) -> bool:
    """A blocked VM is assigned to that end of its migration where the guest does not run. What must
    run with it follows, but is stopped if the VM comes first in any order."""
    is_probed = guest.activity is not None
    has_two_ends = guest.half_on is not None and state.hosts[guest.half_on].online
    return guest.blocked and has_two_ends and not is_probed


def _is_unrunnable(state: State, targets: Mapping[str, str | None], vm: str) -> bool:
    """A blocked VM cannot be recovered, so Pacemaker stops what is ordered after it."""
    first = state.guests[vm]
    return targets.get(vm) is None or (first.blocked and not first.maintenance)


def _action(state: State, guest: Guest, here: str | None, there: str | None) -> Action | None:
    if here is None:
        return Action(ActionKind.START, guest.id, None, there) if there else None
    if there is None:
        return Action(ActionKind.STOP, guest.id, here, None, "no node can take it")
    if guest.needs_recovery:
        return Action(ActionKind.RECOVER, guest.id, here, there, "an action on it failed")
    if here == there:
        return Action(ActionKind.RESTART, guest.id, here, here, _CHANGED)
    reason = why_not_live(state, guest, there)
    kind = ActionKind.MIGRATE if reason is None else ActionKind.MOVE
    return Action(kind, guest.id, here, there, reason)


def why_not_live(state: State, guest: Guest, target: str) -> str | None:
    """Why a move to the target would stop the guest; `None` if it would not."""
    if guest.changed:
        return _CHANGED
    if not guest.allow_migrate:
        return "allow-migrate is not set"
    for companion in guest.companions:
        return f"it depends on {companion}, which cannot move live"
    for clone in guest.needs:
        if target not in state.clones.get(clone, frozenset()):
            return f"{clone}, on which it depends, does not run on {target}"
    return None


def _dependents(state: State) -> Iterator[Guest]:
    return (guest for guest in state.guests.values() if guest.after)


def _cascade(state: State, placement: Placement, guest: Guest, actions: dict[str, Action]) -> None:
    acted_on = (vm for vm in guest.after if vm in actions)
    cause = next((vm for vm in acted_on if actions[vm].kind in _RESTARTS_DEPENDENTS), None)
    here = placement.places[guest.id]
    if cause is None or here is None or not is_free(state, guest, here):
        return
    planned = actions.get(guest.id)
    reason = f"it depends on {cause}"
    if planned is None:
        actions[guest.id] = Action(ActionKind.RESTART, guest.id, here, here, reason)
    elif planned.kind is ActionKind.MIGRATE:
        actions[guest.id] = Action(ActionKind.MOVE, guest.id, here, planned.target, reason)


def _companions(state: State, actions: Iterable[Action]) -> Iterator[Action]:
    for action in actions:
        for companion in state.guests[action.resource].companions:
            if action.source != action.target:
                yield Action(action.kind, companion, action.source, action.target)
