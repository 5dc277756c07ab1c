"""Plan several moves: place the VMs, ask the scheduler, and place again without what it rejects.

Evacuation, failback, balance and the rolling reboot differ only in their `Goal`.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence

from msgspec import Struct

from backends.analysis.moves.placement import sort_largest_first
from backends.analysis.moves.ties import list_joint_moves
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.commands import constraint_commands
from backends.model.plan import Action, ActionKind, Command, Verdict
from backends.model.text import all_of
from backends.operations.checks.side_effects import predict_side_effects

_OPEN_ROUNDS = 8
"""After this many placements, only moves that have passed before are considered."""
_NOT_AS_PLANNED = "Pacemaker would not move it as planned"

Targets = Mapping[str, str]
"""Nodes by VM."""
IsAllowed = Callable[[str, str], bool]
"""Tells whether a VM may still be placed on a node."""


class Goal(ABC):
    """Where an operation wants VMs, and which moves it accepts."""

    @abstractmethod
    async def place(self, is_allowed: IsAllowed) -> Targets:
        """Choose an allowed target node for each VM that is to move. If two moves conflict, the
        earlier one wins."""

    async def reject_each(self, targets: Targets) -> Mapping[str, str]:
        """Return the VMs whose moves are unsuitable by themselves, and why."""
        return {}

    @abstractmethod
    def why_not_together(self, targets: Targets, actions: Sequence[Action]) -> str | None:
        """Say why the scheduler's response to these moves is not acceptable."""


class FixedTargets(Goal):
    """Makes as many of the given moves as possible. `objection` judges their actions."""

    def __init__(
        self, targets: Targets, objection: Callable[[Sequence[Action]], str | None]
    ) -> None:
        self._targets = targets
        self._objection = objection

    async def place(self, is_allowed: IsAllowed) -> Targets:
        """Return those of the given targets that are still allowed."""
        return {vm: node for vm, node in self._targets.items() if is_allowed(vm, node)}

    def why_not_together(self, targets: Targets, actions: Sequence[Action]) -> str | None:
        """Return the caller's objection to these actions, if any."""
        return self._objection(actions)


class AcceptedMoves(Struct, frozen=True):
    """The moves that both a goal and the scheduler accept."""

    targets: Targets
    """The largest VM comes first, so that the small ones migrate beside it."""
    actions: tuple[Action, ...]
    """What the scheduler does in response to all of them."""
    rejected: Mapping[str, str]
    """Why each VM stays that was placed at first."""


class MovePlanner:
    """Plans for one state of the cluster, and asks the scheduler nothing twice. `first`: commands
    that precede the moves. The methods raise what `Backend.simulate` raises."""

    def __init__(self, backend: Backend, first: Sequence[Command] = ()) -> None:
        self.backend = backend
        self._first = first
        self._verdicts: dict[tuple[tuple[str, ...], str], Verdict] = {}
        self._actions: dict[frozenset[tuple[str, str]], tuple[Action, ...]] = {}

    async def plan(self, goal: Goal, trusted: Targets | None = None) -> AcceptedMoves:
        """Let the goal choose targets, simulate them, and repeat without the rejected moves until
        all are accepted. `trusted`: moves that are still considered when the search is cut
        short."""
        rejected: dict[tuple[str, str], str] = {}
        passed = set(trusted.items() if trusted else ())
        rounds = 0

        def is_allowed(vm: str, node: str) -> bool:
            """Return whether this round may place the VM on this node."""
            if (vm, node) in rejected:
                return False
            return rounds < _OPEN_ROUNDS or (vm, node) in passed

        while True:  # It ends, because each round rejects a move.
            targets = await goal.place(is_allowed)
            reasons = await goal.reject_each(targets) or await self._reject_together(goal, targets)
            if not reasons:
                break
            rejected |= {(vm, targets[vm]): why for vm, why in reasons.items()}
            passed.update(targets.items())
            rounds += 1
        staying = {vm: why for (vm, _), why in rejected.items() if vm not in targets}
        ordered = sort_largest_first(self.backend.cluster, targets)
        return AcceptedMoves(ordered, await self.predict(targets), staying)

    async def preview(self, targets: Targets) -> dict[str, Verdict]:
        """Simulate each move by itself, and return the verdicts by VM. VMs that can only move
        together share one. Results are cached."""
        moves = {vm: vms for vms in list_joint_moves(self.backend.cluster, targets) for vm in vms}
        unknown: dict[str, list[str]] = {}
        for vm, node in targets.items():
            if (moves[vm], node) not in self._verdicts:
                unknown.setdefault(node, []).append(vm)
        for node, vms in unknown.items():
            found = await self.preview_on(vms, [node])
            self._verdicts |= {(moves[vm], node): found[vm][node] for vm in vms}
        return {vm: self._verdicts[moves[vm], node] for vm, node in targets.items()}

    async def preview_on(
        self, vms: Sequence[str], nodes: Sequence[str]
    ) -> dict[str, dict[str, Verdict]]:
        """Like `preview` for each of these nodes, by VM and node, and without the cache."""
        moves = list_joint_moves(self.backend.cluster, dict.fromkeys(vms, ""))
        single = [each[0] for each in moves if len(each) == 1]
        found = await self.backend.preview_separately(single, nodes) if single else {}
        for tied in moves:
            if len(tied) > 1:
                found |= dict.fromkeys(tied, await self.backend.preview(tied, nodes))
        return found

    async def predict(self, targets: Targets) -> tuple[Action, ...]:
        """Return what the scheduler does if all these moves are sent at once."""
        if not targets:
            return ()
        key = frozenset(targets.items())
        if key not in self._actions:
            sent = (*self._first, constraint_commands.moves(targets))
            self._actions[key] = await predict_side_effects(self.backend, sent)
        return self._actions[key]

    async def _reject_together(self, goal: Goal, targets: Targets) -> dict[str, str]:
        """Simulate all moves together, and return the VMs whose moves cause an objection or would
        not happen, each with the reason."""
        actions = await self.predict(targets)
        if goal.why_not_together(targets, actions) is not None:
            return await self._bisect(goal, targets)
        return dict.fromkeys(_list_unmoved(targets, actions), _NOT_AS_PLANNED)

    async def _bisect(self, goal: Goal, targets: Targets) -> dict[str, str]:
        """Find by bisection the moves to which the goal objects, and return the reason by VM. The
        scheduler's actions do not name a cause."""
        accepted: dict[str, str] = {}

        async def accept_or_split(moves: Sequence[Sequence[str]]) -> dict[str, str]:
            """Accept these moves together, or else try each half. Return the rejected, and why."""
            vms = [vm for each in moves for vm in each]
            tried = accepted | {vm: targets[vm] for vm in vms}
            actions = await self.predict(tried)
            why = goal.why_not_together(tried, actions)
            if why is None and not _list_unmoved(tried, actions):
                accepted.update(tried)
                return {}
            if len(moves) <= 1:
                return dict.fromkeys(vms, why or _NOT_AS_PLANNED)
            half = len(moves) // 2
            return await accept_or_split(moves[:half]) | await accept_or_split(moves[half:])

        return await accept_or_split(list_joint_moves(self.backend.cluster, targets))


def list_arrivals(actions: Sequence[Action]) -> dict[str, str]:
    """Return the target of each live migration."""
    return {a.resource: a.target for a in actions if a.kind is ActionKind.MIGRATE and a.target}


def _list_unmoved(targets: Targets, actions: Sequence[Action]) -> list[str]:
    """Return the VMs that these actions do not migrate live to their targets."""
    arrivals = list_arrivals(actions)
    return [vm for vm, node in targets.items() if arrivals.get(vm) != node]


def why_harmful(cluster: Cluster, actions: Sequence[Action]) -> str | None:
    """Name the guests that these actions would stop, if any."""
    stopped = stopped_guests(cluster, actions)
    return f"moving it would stop {all_of(stopped)}" if stopped else None
