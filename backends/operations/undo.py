"""What vmferry has done last on a cluster, and what would take each of it back."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import islice

from msgspec import Struct

from backends.journal.format import Closed, End, Entry, Note, Trip
from backends.journal.intents import ChangeIntent, EvacuationIntent, MoveIntent, SupervisionIntent
from backends.journal.store import Intent, Journal
from backends.model.change import Change
from backends.model.cluster import Cluster, ConstraintKind
from backends.model.errors import Refused
from backends.model.plan import VerdictKind
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.planning.completion import advise, with_report
from backends.operations.planning.proposal import AnyProposal, Context, Level, Remark
from backends.operations.planning.spec import PastAction
from backends.operations.progress import Stage
from backends.operations.resume import describe, spec_of
from backends.operations.workflows.change.bans import plan_again
from backends.operations.workflows.change.proposal import propose_change
from backends.operations.workflows.move.proposal import MoveOptions, MoveProposal, propose_moves

MOST = 10


class _Done(Struct, frozen=True):
    """A workflow that has changed something."""

    intent: Intent
    trips: tuple[Trip, ...]
    end: Closed

    @property
    def undoes(self) -> float | None:
        return getattr(self.intent, "undoes", None)

    @property
    def action(self) -> float:
        """The same for all workflows of one action, and for those that undo it."""
        queued_at = self.intent.queued_at if isinstance(self.intent, MoveIntent) else None
        return self.undoes or queued_at or self.intent.at


def past_actions(journal: Journal, cluster: Cluster) -> tuple[PastAction, ...]:
    """The last things that vmferry has done on this cluster, the newest first.

    Moves that were confirmed together are one action. An action stays in the list until all of it
    is undone: its commands, then the places of its VMs, then constraints that moves have removed.
    """
    found = (_done(*each) for each in journal.finished_entries(cluster))
    ended = sorted(filter(None, found), key=lambda done: done.intent.at)
    evacuations = [done for done in ended if isinstance(done.intent, EvacuationIntent)]
    actions: dict[float, list[_Done]] = defaultdict(list)
    for done in ended:
        if not any(_is_part_of(done.intent, each) for each in evacuations):
            actions[done.action].append(done)
    past = (_action(cluster, at, actions[at]) for at in sorted(actions, reverse=True))
    return tuple(islice(filter(None, past), MOST))


def _done(intent: Intent, lines: Sequence[Entry]) -> _Done | None:
    notes, end = [line for line in lines if isinstance(line, Note)], lines[-1]
    sent = [note for note in notes if note.command and note.stage != Stage.PREPARING]
    if not sent or not isinstance(end, Closed) or isinstance(intent, SupervisionIntent):
        return None
    if end.end is End.REJECTED and len(sent) == 1:
        return None
    if isinstance(intent, MoveIntent) and end.end is not End.NOT_MOVED:
        return _Done(intent, ((intent.vm, intent.source, intent.target),), end)
    return _Done(intent, tuple(trip for note in notes for trip in note.trips), end)


def _is_part_of(intent: Intent, emptying: _Done) -> bool:
    during = emptying.intent.at <= intent.at <= emptying.end.at
    node = emptying.intent.node if isinstance(emptying.intent, EvacuationIntent) else None
    return during and isinstance(intent, MoveIntent) and intent.source == node


def _action(cluster: Cluster, at: float, workflows: Sequence[_Done]) -> PastAction | None:
    """`workflows`: those of one action, and those that have undone it. `None` if all is undone."""
    own = [done.intent for done in workflows if done.undoes is None]
    is_undone = len(own) < len(workflows)
    if not own:
        return None
    if not isinstance(own[0], MoveIntent) and not is_undone:
        return _past(cluster, own[0])
    what = describe(own[0])
    if len(own) > 1:
        targets = dict.fromkeys(part.target or "" for each in own for part in each.parts)
        what = f"moving {all_of(each.resource for each in own)} to {all_of(targets)}"
    if moves := tuple(_ways_back(cluster, workflows)):
        return PastAction(at, f"{what} (partly undone)" if is_undone else what, moves=moves)
    if is_undone and (again := next(_constraints_back(cluster, workflows), None)):
        return PastAction(at, f"{what} (partly undone)", replace(again, undoes=at))
    why = "; ".join(_where(cluster, each.resource) for each in own)
    return None if is_undone else PastAction(at, what, why_not=why)


def _ways_back(cluster: Cluster, workflows: Sequence[_Done]) -> Iterator[tuple[str, str]]:
    """The VMs that are still where these workflows have left them, with their nodes from before."""
    trips = [trip for done in workflows for trip in done.trips]
    homes = {vm: source for vm, source, _ in reversed(trips)}
    for name, place in {vm: target for vm, _, target in trips}.items():
        vm, home = cluster.vm(name), homes[name]
        if vm is not None and home and place and home != place == vm.node:
            yield name, home


def _constraints_back(cluster: Cluster, workflows: Sequence[_Done]) -> Iterator[Change]:
    """Changes that restore the bans and preferences that these moves have removed, each once. The
    constraint that a move has kept is not one of them."""
    intents = [done.intent for done in workflows]
    kept = {each.vm for each in intents if isinstance(each, MoveIntent) and each.keep}
    for number, intent in enumerate(intents):
        later = [each.steps for each in intents[number:] if isinstance(each, ChangeIntent)]
        for constraint in intent.removed if isinstance(intent, MoveIntent) else ():
            is_own = constraint.vm in kept and constraint.kind is ConstraintKind.PREFER
            again = None if is_own else plan_again(cluster, constraint)
            if again is not None and again.steps not in later:
                yield again


def _where(cluster: Cluster, name: str) -> str:
    vm = cluster.vm(name)
    return f"{name} is on {vm.node} now" if vm and vm.node else f"{name} is not running now"


def rest_of_undo(journal: Journal, cluster: Cluster, at: float | None) -> str | None:
    """What is left to undo of the action of this time; `None` if nothing is."""
    for each in past_actions(journal, cluster) if at is not None else ():
        if each.at == at and each.moves:
            ways = all_of(f"{vm} back to {node}" for vm, node in each.moves)
            return f"Undo it once more to move {ways}."
        if each.at == at and each.change is not None:
            return f"Undo it once more to {each.change.steps[0].command.purpose} again."
    return None


def _past(cluster: Cluster, intent: Intent) -> PastAction:
    past, undo = PastAction(intent.at, describe(intent)), spec_of(intent).undo
    return replace(past, why_not=undo) if isinstance(undo, str) else undo(cluster, intent, past)


async def propose_undo(context: Context, past: PastAction) -> AnyProposal:
    """Raises `Refused` if there is none."""
    if past.propose is not None:
        return await past.propose(context)
    if past.moves:
        return await _propose_moves_back(await with_report(context), past)
    why = f"{past.what} cannot be undone: {past.why_not}"
    if past.command is not None:
        why = f"to undo {past.what}, run `{past.command}`"
    return await propose_change(context, past.change or why)


async def _propose_moves_back(context: Context, past: PastAction) -> MoveProposal:
    possible, reasons = [], list[str]()
    for node in dict.fromkeys(home for _, home in past.moves):
        plan = await context.backend.plan([vm for vm, home in past.moves if home == node], node)
        if (advised := advise(context, plan.verdict)).kind is VerdictKind.REFUSED:
            reasons += advised.reasons
        else:
            possible.append(plan.verdict)
    if not possible:
        raise Refused(f"no VM can move back now: {'; '.join(reasons)}", fix="nothing was changed")
    refused = (Remark(reason, Level.CAUTION) for reason in reasons)
    options = MoveOptions(undoes=past.at)
    proposal = await propose_moves(context, f"Undo {past.what}", possible, options, refused)
    return replace(proposal, label="Move back")
