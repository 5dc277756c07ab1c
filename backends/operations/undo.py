"""What vmferry has done last on a cluster, and what would take each of it back."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from itertools import chain, islice

from msgspec import Struct

from backends.analysis.constraints import find_preference
from backends.journal.format import Closed, End, Entry, Note, Trip
from backends.journal.intents import ChangeIntent, EvacuationIntent, MoveIntent, SupervisionIntent
from backends.journal.store import Intent, Journal
from backends.model.change import Change
from backends.model.cluster import Cluster, Constraint, ConstraintKind
from backends.model.commands import constraint_commands
from backends.model.commands.constraint_commands import preference_id
from backends.model.errors import Refused
from backends.model.plan import Verdict, VerdictKind
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.planning.completion import advise, with_report
from backends.operations.planning.proposal import AnyProposal, Context, Level, Remark
from backends.operations.planning.spec import PastAction
from backends.operations.progress import Stage
from backends.operations.resume import describe, spec_of
from backends.operations.workflows.change.bans import plan_again
from backends.operations.workflows.change.proposal import propose_change
from backends.operations.workflows.move.proposal import (
    MoveOptions,
    MoveProposal,
    list_rewrites,
    propose_moves,
)

MOST = 10
"""How many past actions are offered."""


class _Workflow(Struct, frozen=True):
    """A workflow that has changed something."""

    intent: Intent
    trips: tuple[Trip, ...]
    """Each VM that it has moved, with source and target."""
    end: Closed

    @property
    def undoes(self) -> float | None:
        """The time of the action that this workflow has undone, if it is an undo."""
        return getattr(self.intent, "undoes", None)

    @property
    def action(self) -> float:
        """The time that identifies its action. All workflows of one action share it, and so do
        those that undo it."""
        queued_at = self.intent.queued_at if isinstance(self.intent, MoveIntent) else None
        return self.undoes or queued_at or self.intent.at


def past_actions(journal: Journal, cluster: Cluster) -> tuple[PastAction, ...]:
    """The last things that vmferry has done on this cluster, the newest first.

    Moves that were confirmed together are one action. An action stays in the list until all of it
    is undone: its commands, then the places of its VMs, then constraints that moves have removed.
    """
    found = (_read_workflow(*each) for each in journal.finished_entries(cluster))
    ended = sorted(filter(None, found), key=lambda done: done.intent.at)
    evacuations = [done for done in ended if isinstance(done.intent, EvacuationIntent)]
    actions: dict[float, list[_Workflow]] = defaultdict(list)
    for done in ended:
        if not any(_is_move_of_evacuation(done.intent, each) for each in evacuations):
            actions[done.action].append(done)
    past = (_make_past_action(cluster, at, actions[at]) for at in sorted(actions, reverse=True))
    return tuple(islice(filter(None, past), MOST))


def _read_workflow(intent: Intent, lines: Sequence[Entry]) -> _Workflow | None:
    """Return what a finished journal entry has changed; `None` if it leaves nothing to undo."""
    end = lines[-1]
    if not isinstance(end, Closed) or isinstance(intent, SupervisionIntent):
        return None
    notes = [line for line in lines if isinstance(line, Note)]
    sent = [note for note in notes if note.command and note.stage != Stage.PREPARING]
    if not sent:
        return None
    if end.end is End.REJECTED and len(sent) == 1:
        return None  # Its only command had no effect.
    if isinstance(intent, MoveIntent) and end.end is not End.NOT_MOVED:
        return _Workflow(intent, ((intent.vm, intent.source, intent.target),), end)
    return _Workflow(intent, tuple(trip for note in notes for trip in note.trips), end)


def _is_move_of_evacuation(intent: Intent, evacuation: _Workflow) -> bool:
    """Return whether this is a move off the evacuated node, made during the evacuation."""
    if not isinstance(intent, MoveIntent) or not isinstance(evacuation.intent, EvacuationIntent):
        return False
    is_during = evacuation.intent.at <= intent.at <= evacuation.end.at
    return is_during and intent.source == evacuation.intent.node


def _make_past_action(
    cluster: Cluster, at: float, workflows: Sequence[_Workflow]
) -> PastAction | None:
    """Return an action with the next step that undoes it; `None` if all of it is undone.

    `workflows`: those of the action itself, and those that have undone a part of it.
    """
    own = [done.intent for done in workflows if done.undoes is None]
    if not own:
        return None
    has_undo_begun = len(own) < len(workflows)
    if not isinstance(own[0], MoveIntent) and not has_undo_begun:
        return _plan_undo_by_kind(cluster, own[0])

    what = _describe_action(own)
    if has_undo_begun:
        what = f"{what} (partly undone)"
    if moves := tuple(_list_moves_back(cluster, workflows)):
        return PastAction(at, what, moves=moves, going_home=_find_going_home(own, moves))
    if not has_undo_begun:  # Its VMs are no longer where it has left them.
        why = "; ".join(_describe_location(cluster, each.resource) for each in own)
        return PastAction(at, what, why_not=why)
    change = next(_list_constraints_to_restore(cluster, workflows), None)
    if change is None:
        return None
    return PastAction(at, what, replace(change, undoes=at))


def _describe_action(intents: Sequence[Intent]) -> str:
    """Describe one workflow, or several moves that were confirmed together."""
    if len(intents) == 1:
        return describe(intents[0])
    targets = dict.fromkeys(part.target or "" for each in intents for part in each.parts)
    return f"moving {all_of(each.resource for each in intents)} to {all_of(targets)}"


def _list_moves_back(cluster: Cluster, workflows: Sequence[_Workflow]) -> Iterator[tuple[str, str]]:
    """Yield each VM that is still where these workflows have left it, with its earlier node."""
    trips = [trip for done in workflows for trip in done.trips]
    first_sources = {vm: source for vm, source, _ in reversed(trips)}
    last_targets = {vm: target for vm, _, target in trips}
    for name, target in last_targets.items():
        vm, home = cluster.vm(name), first_sources[name]
        if vm is None or not home or not target:
            continue
        if vm.node == target and target != home:
            yield name, home


def _find_going_home(
    own: Sequence[Intent], moves: Sequence[tuple[str, str]]
) -> tuple[Constraint, ...]:
    """Return the lasting preferences that these workflows have removed, and to whose nodes the VMs
    go back. Each takes the place of the constraint of the move back."""
    homes = []
    for intent in own:
        if isinstance(intent, MoveIntent):
            homes += [each for each in _list_lost(intent) if each.id == preference_id(each.vm)]
    return tuple(each for each in homes if each.expires is None and (each.vm, each.node) in moves)


def _list_lost(move: MoveIntent) -> tuple[Constraint, ...]:
    """Return the constraints that a move has removed, or replaced with its own."""
    if move.keep and move.preference is not None:
        return (*move.removed, move.preference)
    return move.removed


def _list_constraints_to_restore(
    cluster: Cluster, workflows: Sequence[_Workflow]
) -> Iterator[Change]:
    """Yield the changes that restore the bans and preferences which these moves have removed."""
    intents = [done.intent for done in workflows]
    moves = [each for each in intents if isinstance(each, MoveIntent)]
    kept = {(each.vm, each.target) for each in moves if each.keep}
    for number, intent in enumerate(intents):
        if not isinstance(intent, MoveIntent):
            continue
        restored = [each.steps for each in intents[number:] if isinstance(each, ChangeIntent)]
        for constraint in _list_lost(intent):
            if intent.undoes and _is_among(constraint, kept):
                continue  # The move itself has made and kept it.
            vm = cluster.vm(constraint.vm)
            present = find_preference(cluster, vm) if vm else None
            replaced = present if present and _is_among(present, kept) else None
            change = plan_again(cluster, constraint, replaced)
            if change is not None and change.steps not in restored:
                yield change


def _is_among(constraint: Constraint, moves: Collection[tuple[str, str]]) -> bool:
    """Return whether this is the constraint of one of these moves, each a VM with its target."""
    is_of_a_move = constraint.kind is ConstraintKind.PREFER and constraint.expires is None
    return is_of_a_move and (constraint.vm, constraint.node) in moves


def _describe_location(cluster: Cluster, name: str) -> str:
    """Say on which node the VM is now, or that it is not running."""
    vm = cluster.vm(name)
    return f"{name} is on {vm.node} now" if vm and vm.node else f"{name} is no longer running"


def rest_of_undo(journal: Journal, cluster: Cluster, at: float | None) -> str | None:
    """Say what another undo would do for the action of this time; `None` if nothing is left."""
    if at is None:
        return None
    for each in past_actions(journal, cluster):
        if each.at == at and each.moves:
            ways = all_of(f"{vm} back to {node}" for vm, node in each.moves)
            return f"Undo again to move {ways}."
        if each.at == at and each.change is not None:
            return f"Undo again to {each.change.steps[0].command.purpose}."
    return None


def _plan_undo_by_kind(cluster: Cluster, intent: Intent) -> PastAction:
    """Return a past action with the undo that its kind of operation defines, or why it has none."""
    past = PastAction(intent.at, describe(intent))
    undo = spec_of(intent).undo
    if isinstance(undo, str):
        return replace(past, why_not=undo)
    return undo(cluster, intent, past)


async def propose_undo(context: Context, past: PastAction) -> AnyProposal:
    """Return the proposal that undoes a past action. Raises `Refused` if there is none."""
    if past.propose is not None:
        return await past.propose(context)
    if past.moves:
        return await _propose_moves_back(await with_report(context), past)
    why = f"{past.what} cannot be undone: {past.why_not}"
    if past.command is not None:
        why = f"to undo {past.what}, run `{past.command}`"
    return await propose_change(context, past.change or why)


async def _propose_moves_back(context: Context, past: PastAction) -> MoveProposal:
    """Propose to move back those VMs that can, and warn of the others. Raises `Refused`."""
    possible, reasons = [], list[str]()
    for node in dict.fromkeys(home for _, home in past.moves):
        plan = await context.backend.plan([vm for vm, home in past.moves if home == node], node)
        if (advised := advise(context, plan.verdict)).kind is VerdictKind.REFUSED:
            reasons += advised.reasons
        else:
            possible.append(plan.verdict)
    if not possible:
        raise Refused(f"no VM can move back now: {'; '.join(reasons)}", fix="nothing was changed")
    remarks = [Remark(reason, Level.CAUTION) for reason in reasons]
    homes = await _list_restorable(context, past.going_home, possible)
    title, options = f"Undo {past.what}", MoveOptions(undoes=past.at, going_home=homes)
    proposal = await propose_moves(context, title, possible, options, remarks)
    if proposal.refusal is not None and past.going_home:
        # VMs that are tied together may be unable to move apart. The next undo restores the homes.
        options = MoveOptions(undoes=past.at)
        proposal = await propose_moves(context, title, possible, options, remarks)
    return replace(proposal, label="Move back")


async def _list_restorable(
    context: Context, preferences: Sequence[Constraint], moves: Sequence[Verdict]
) -> dict[str, Constraint]:
    """Return by VM the preferences that these moves can restore. One that differs from the
    constraint of a move is left for the next undo, if Pacemaker would act on that difference."""
    places = {vm: each.node for each in moves for vm in each.vms}
    homes = {each.vm: each for each in preferences if each.vm in places}
    if last_write := list_rewrites(homes.values()):
        moving = [constraint_commands.moves(places, keep=True)]
        before = await context.backend.simulate_states([moving])
        after = await context.backend.simulate_states([moving, last_write])
        if [*chain(*after)] != [*chain(*before)]:
            return {vm: each for vm, each in homes.items() if not each.xml}
    return homes
