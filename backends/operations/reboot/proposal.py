"""Proposes to begin a rolling reboot, to continue one, or to give it up."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager

from backends.journal.intents import RebootIntent
from backends.journal.store import JournalEntry
from backends.model.errors import Refused
from backends.model.plan import Action, ActionKind
from backends.model.reboot import Pause
from backends.model.replace import replace
from backends.operations.core.completion import complete
from backends.operations.core.proposal import Context, Level, Proposal, Remark
from backends.operations.core.run import Run
from backends.operations.core.spec import OperationSpec
from backends.operations.evacuation.rules import Outcome
from backends.operations.reboot.progress import GO_ON, reboot_of, standing, unfinished_reboot
from backends.operations.reboot.remaining import commands_to_end, plan_rest
from backends.operations.reboot.rules import WAY, RollingRebootPlan, Turn, members
from backends.operations.reboot.run import (
    OnQueue,
    continue_rolling_reboot,
    end_rolling_reboot,
    rolling_reboot,
)

NAME = "rolling reboot"
_DOING = "rebooting the nodes one after the other"
_PAUSES = {
    Pause.BEFORE.value: "vmferry pauses each time a node is empty",
    Pause.AFTER.value: "vmferry pauses each time a node is back, still in standby",
}
RebootProposal = Proposal[RollingRebootPlan]


async def propose_reboot(
    context: Context, plan: RollingRebootPlan, on_queue: OnQueue = lambda _: None
) -> RebootProposal:
    """`plan`: as the operator's choices have made it."""

    async def carry_out(_: RebootProposal, run: Run) -> None:
        await rolling_reboot(run, plan, on_queue, policy=context.policy)

    draft = _draft(context, plan, carry_out)
    live = sum(len(turn.evacuation.having(WAY, Outcome.LIVE)) for turn in plan.turns)
    nodes = f"{len(plan.turns)} of {len(members(context.backend.cluster))} nodes"
    verb, does = ("reboot", "Reboots") if plan.reboot.command else ("empty", "Empties")
    order = _describe_order(plan, context.backend.cluster.dc)
    summary = Remark(f"{does} {nodes}{order}; {2 * live} migrations", Level.CAUTION)
    draft = replace(
        draft,
        effects=(summary, *draft.effects),
        warnings=(*draft.warnings, *(problem.text for problem in plan.problems)),
        refusal=None if plan.turns else "no node can be rebooted",
        hazard=f"{verb} {nodes}",
    )
    return await complete(draft)


def _describe_order(plan: RollingRebootPlan, dc: str | None) -> str:
    if len(plan.turns) < 2:
        return ""
    if (last := plan.turns[-1].node) == plan.reboot.own_node:
        return f", {last} last because vmferry runs there"
    return ", the DC last" if last == dc else ""


async def propose_rest(
    context: Context, on_queue: OnQueue = lambda _: None, *, accept_problems: bool = True
) -> RebootProposal:
    """Continue the one that has paused or stopped. Without `accept_problems`, those that are new
    since its plan end it again. Raises `Refused`."""
    backend, journal = context.backend, context.journal
    with lock_reboot(context) as entry:
        plan, state = await plan_rest(backend, journal, entry), _describe_state(context, entry)
    accepted = tuple(problem.key for problem in plan.problems if accept_problems)

    async def carry_out(_: RebootProposal, run: Run) -> None:
        with lock_reboot(context) as entry:
            await continue_rolling_reboot(
                replace(run, entries=(entry,)),
                on_queue,
                accepted=accepted,
                own_node=plan.reboot.own_node,
                policy=context.policy,
            )

    draft = _draft(context, plan, carry_out)
    draft = replace(
        draft,
        title="Continue the rolling reboot",
        label="Continue",
        effects=(*state, *draft.effects),
        warnings=(*draft.warnings, *(f"new since the plan: {p.text}" for p in plan.problems)),
    )
    return await complete(draft)


async def propose_end(context: Context) -> RebootProposal:
    """Give up the one that has paused or stopped. Raises `Refused`."""
    with lock_reboot(context) as entry:
        draft = Proposal(
            context=context,
            plan=RollingRebootPlan(reboot_of(entry), (), {}, {}),
            run=_end,
            name=NAME,
            title="Abandon the rolling reboot, and leave the nodes as they are",
            label="Give up",
            doing="ending the rolling reboot",
            commands=await commands_to_end(context.backend, entry),
            effects=_describe_state(context, entry),
        )
    return await complete(draft)


async def _end(proposal: RebootProposal, run: Run) -> None:
    with lock_reboot(proposal.context) as entry:
        await end_rolling_reboot(replace(run, entries=(entry,)))


@contextmanager
def lock_reboot(context: Context) -> Iterator[JournalEntry]:
    """The entry of the one that has paused or stopped. Raises `Refused`."""
    unfinished = unfinished_reboot(context.journal, context.backend.cluster)
    if unfinished is None:
        raise Refused("you have no unfinished rolling reboot on this cluster")
    entry = context.journal.lock(unfinished[0])
    if entry is None:
        raise Refused("another vmferry is carrying it out")
    try:
        yield entry
    finally:
        entry.release()


def _describe_state(context: Context, entry: JournalEntry) -> tuple[Remark, ...]:
    return tuple(map(Remark, standing(context.backend.cluster, entry).split("; ")))


def _draft(
    context: Context,
    plan: RollingRebootPlan,
    run: Callable[[RebootProposal, Run], Awaitable[None]],
) -> RebootProposal:
    evacuations = [turn.evacuation for turn in plan.turns]
    policy = replace(context.policy, protect=context.policy.protect or plan.reboot.protect)
    return Proposal(
        context=replace(context, policy=policy),
        plan=plan,
        run=run,
        name=NAME,
        title=f"Reboot {', '.join(plan.reboot.nodes) or 'no node'}",
        label="Reboot the nodes",
        doing=_DOING,
        in_turns=True,
        commands=plan.commands,
        main_commands=tuple(command for command in plan.commands if command.node),
        actions=tuple(action for turn in plan.turns for action in _list_actions(turn)),
        effects=tuple(_effects(plan)),
        warnings=(
            *plan.own_node_warnings,
            *(warning for each in evacuations for warning in each.warnings),
        ),
        steps=tuple(
            f"{each.node}: {vm.vm} moves live → {vm.goes_to(WAY)}, and back"
            for each in evacuations
            for vm in each.vms
            if vm.fate(WAY) is Outcome.LIVE
        ),
        stopped=plan.stopped,
        requested=plan.stopped,
        words=("REBOOT",),
    )


def _list_actions(turn: Turn) -> Iterator[Action]:
    """Yield the actions of a turn. A VM that is shut down for it starts on no other node."""
    for action in turn.evacuation.actions(WAY, standby=True):
        is_shut_down = action.resource in turn.shut_down
        yield replace(action, kind=ActionKind.STOP, target=None) if is_shut_down else action


def _effects(plan: RollingRebootPlan) -> Iterator[Remark]:
    for turn in plan.turns:
        for name in turn.shut_down:
            yield Remark(f"{name} is shut down until {turn.node} is back", Level.HARM)
        for vm in turn.evacuation.vms:
            if vm.fate(WAY) is not Outcome.LIVE:
                fate = f"{vm.vm} {vm.fate(WAY).value}"
                yield Remark(f"{fate}, and again when it returns", Level.HARM)
    stops = (each for turn in plan.turns for each in turn.evacuation.also)
    if others := sorted({each.primitive for each in stops if each.kind is ActionKind.STOP}):
        yield Remark(f"also stopped on each node during its turn: {', '.join(others)}")
    for node, why in plan.left_out.items():
        yield Remark(f"{node} is left out: {why}", Level.CAUTION)
    if plan.later:
        yield Remark(f"planned when their turn comes: {', '.join(plan.later)}")
    yield from (Remark(text) for pause, text in _PAUSES.items() if pause in plan.reboot.pauses)
    if plan.reboot.protect:
        yield Remark("No failed migration restarts its guest.")


def _describe(intent: RebootIntent) -> str:
    return f"rebooting {', '.join(intent.reboot.nodes)} one after the other"


ROLLING_REBOOT = OperationSpec(
    RebootIntent, _describe, f"a rolling reboot has stopped, and `{GO_ON}` resumes it"
)
