"""Completes the draft of any operation with all that follows from the scheduler's actions."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Iterable

from backends.analysis.constraints import clearing_recorded, list_constraint_ids
from backends.analysis.moves.pending import expect_memory
from backends.analysis.preconditions import unprotected
from backends.audit.impact import audit_moves
from backends.backend import Backend
from backends.doctor.advice import adjust_verdict
from backends.model.audit import AuditChange
from backends.model.cluster import Cluster
from backends.model.commands.node_commands import standby
from backends.model.errors import VmferryError
from backends.model.findings import Finding, Report
from backends.model.plan import ActionKind, Verdict
from backends.model.record import describe_settings
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.checks.feasibility import Judgement, find_moves, judge_actions
from backends.operations.checks.libvirt_down import (
    why_probe_fences,
    why_target_is_fenced,
)
from backends.operations.checks.on_fail_block import with_on_fail_block
from backends.operations.planning.harm import add_losses, add_risks, apply_findings, refuse
from backends.operations.planning.migrations import add_safeguards
from backends.operations.planning.overview import add_overview, add_refused_rows
from backends.operations.planning.proposal import (
    AnyProposal,
    Context,
    Proposal,
    Remark,
)
from backends.operations.planning.restarts import add_restarts
from backends.operations.states import require_vm
from backends.pacemaker.cib.agent_attributes import read_delay_s
from backends.pacemaker.cib.move_bans import list_unbanned
from backends.pacemaker.cib.shared import read_shared


async def complete[P](draft: Proposal[P]) -> Proposal[P]:
    """Add checks, safeguards, risks and exact commands to a draft. Raises what `Backend.simulate`
    raises."""
    if draft.refusal is None:
        constraints = list_constraint_ids(draft.context.backend.cluster)
        draft = replace(draft, work=replace(draft.work, constraints=constraints))
        draft = await _check_logins(draft)
    if draft.refusal is not None:
        return add_refused_rows(draft)

    facts, audit, guarded = await _examine(draft)
    if facts.refusal is None and (restarting := await add_restarts(draft, facts.report)):
        facts, audit, guarded = await _examine(restarting)
    draft = _with_facts(guarded, facts)

    # The harm is judged for the cluster as it will be once the safeguards are in place.
    cluster = with_on_fail_block(draft.context.backend.cluster, draft.migrations.protected)
    cluster = draft.migrations.safeguards.apply_to(cluster)
    proposal = apply_findings(cluster, draft)
    proposal = await _refuse_fencing(proposal)
    if proposal.refusal is not None:
        return add_refused_rows(proposal)
    proposal = await _doubt_attributes(add_risks(cluster, proposal))
    proposal = await add_losses(proposal)
    if proposal.refusal is not None:
        return add_refused_rows(proposal)

    proposal = add_overview(expect_memory(cluster, draft.context.pending), proposal)
    briefing = replace(
        proposal.briefing,
        warnings=tuple(dict.fromkeys((*proposal.briefing.warnings, *audit.warnings))),
        improvements=audit.improvements,
    )
    words = draft.stakes.words or _list_words(cluster, proposal)
    return replace(proposal, briefing=briefing, stakes=replace(proposal.stakes, words=words))


async def _examine[P](draft: Proposal[P]) -> tuple[Judgement, AuditChange, Proposal[P]]:
    """Return what the nodes and the audit say of the draft, and the draft with its safeguards. All
    three wait for the cluster, so they run at the same time."""
    reading = asyncio.create_task(_read_facts(draft))
    return await asyncio.gather(
        reading,
        _audit_moves(draft, reading),
        add_safeguards(_adopt_abandoned_records(draft), reading),
    )


def _with_facts[P](draft: Proposal[P], facts: Judgement) -> Proposal[P]:
    """Store the results of the checks on the nodes in the draft, and update its doctor's report."""
    context = draft.context
    # If there was no report, the new one covers only these moves, and must not pass for a full one.
    if context.report is not None and facts.report.findings:
        context = replace(context, report=facts.report)
    return replace(draft, context=context, work=replace(draft.work, facts=facts))


async def with_report(context: Context, *, awaits_jobs: bool = False) -> Context:
    """Return the context with a report of the doctor, for an operation that chooses targets by
    it. `awaits_jobs`: see `Report`."""
    report = context.report
    if report is None:
        # Imported here, so that the board appears before the doctor is loaded.
        from backends.doctor.examine import examine

        report = await _await_report(context.backend, examine(context.backend))
        context = replace(context, is_fresh=True)
    if awaits_jobs:
        report = replace(report, awaits_jobs=True)
    return replace(context, report=report)


async def _await_report(backend: Backend, examination: Awaitable[Report]) -> Report:
    """Wait for the doctor's report. If the examination fails, return one in which no node has
    answered."""
    try:
        return await examination
    except VmferryError as error:
        seen = f"the doctor could not examine the cluster: {error}"
        return Report(tuple(Finding.of_silence(seen, n.name) for n in backend.cluster.nodes))


def advise(context: Context, verdict: Verdict) -> Verdict:
    """Return the verdict adjusted by the doctor's findings. It assumes that the VMs have the
    `on-fail=block` which their move will give them."""
    report = context.report or Report(())
    advised = adjust_verdict(context.backend.cluster, verdict, report)
    if not advised.expected_failures:
        return advised
    cluster = expect_protection(context, advised.expected_failures, permanent=False)
    return adjust_verdict(cluster, verdict, report)


async def _check_logins[P](draft: Proposal[P]) -> Proposal[P]:
    """Refuse the draft if a command needs a node without a login; warn if a migration's source has
    none."""
    needed = {command.node: command for command in reversed(draft.work.commands) if command.node}
    sources = {a.source for a in draft.work.actions if a.kind is ActionKind.MIGRATE and a.source}
    nodes = sorted({*needed, *sources})
    reasons = await asyncio.gather(*map(draft.context.backend.why_no_login, nodes))
    denials = {node: reason for node, reason in zip(nodes, reasons, strict=True) if reason}
    for node, reason in denials.items():
        if node in needed:
            refusal = f"{needed[node].program} has to run on {node}, which is unreachable: {reason}"
            return replace(
                draft,
                work=replace(draft.work, commands=()),
                refusal=refusal,
            )
    warnings = (
        f"without a login to {node}, vmferry cannot show, tune or abort a migration from that node"
        for node in denials
    )
    return draft.with_warnings(*warnings)


async def _doubt_attributes[P](draft: Proposal[P]) -> Proposal[P]:
    """Warn if a plan on a report starts or stops an agent whose node attributes place others."""
    backend = draft.context.backend
    if backend.cluster.report is None:
        return draft
    cib = read_shared(await backend.configuration()).root
    changed = sorted({action.primitive for action in draft.work.actions})
    agents = [name for name in changed if read_delay_s(cib, [name]) is not None]
    if not agents:
        return draft
    return draft.with_warnings(
        f"other VMs may move or stop too, because a plan on a report does not follow the node "
        f"attributes of {all_of(agents)}"
    )


async def _refuse_fencing[P](draft: Proposal[P]) -> Proposal[P]:
    """Refuse a draft whose start, migration or probe would fail for lack of libvirt and get a node
    fenced. Urgent operations are exempt: they are checked as they run."""
    if draft.refusal is not None or draft.traits.is_urgent:
        return draft
    backend = draft.context.backend
    refusal = why_target_is_fenced(backend.cluster, draft.work.actions, draft.stakes.stopped)
    refusal = refusal or await why_probe_fences(backend, draft.work.commands)
    if refusal is None:
        return draft
    return refuse(draft, refusal)


async def _read_facts(draft: AnyProposal) -> Judgement:
    """Ask the nodes whether the draft's moves and starts can succeed. Without a report of the
    doctor, examine as little as is needed."""
    context = draft.context
    cluster, actions = context.backend.cluster, draft.work.actions
    moves = find_moves(cluster, actions)
    targets = {move.resource: move.target or "" for move in moves}
    touched = {*draft.stakes.stopped, *(action.resource for action in actions)}
    affects_other_vms = any(cluster.vm(name) for name in touched if name not in targets)
    moves_a_vm_twice = any(targets[move.resource] != move.target for move in moves)
    if moves and (affects_other_vms or moves_a_vm_twice):
        # To examine only these moves would not be enough.
        context = await with_report(context)
    elif moves and context.report is None:
        from backends.doctor.examine import examine_moves

        report = await _await_report(context.backend, examine_moves(context.backend, targets))
        context = replace(context, report=report, is_fresh=True)
    report = context.report or Report(())
    return await judge_actions(
        context.backend,
        draft.work.commands,
        draft.work.actions,
        report,
        is_fresh=context.is_fresh,
        in_turns=draft.traits.in_turns,
    )


async def _audit_moves(draft: AnyProposal, beside: asyncio.Task[Judgement]) -> AuditChange:
    """Ask the audit how the draft changes the cluster's ability to survive a node's failure.
    `beside`: the task that reads the facts meanwhile."""
    if draft.work.audited is None:
        return AuditChange()
    in_standby = standby(draft.name, on=True) in draft.work.commands
    when = f"with {draft.name} in standby" if in_standby else "afterwards"
    return await audit_moves(
        draft.context.backend, draft.work.audited, draft.context.audit, when, beside
    )


def expect_protection(context: Context, vms: Iterable[str], *, permanent: bool) -> Cluster:
    """Return the cluster as if these VMs already had the `on-fail=block` that their moves will give
    them. `permanent`: the operator has asked to set it on all of them."""
    cluster = context.backend.cluster
    protected: list[str] = []
    if permanent:
        protected = list(vms)
    elif context.policy.protect:
        protected = [vm for vm in vms if unprotected(cluster, require_vm(cluster, vm)) is None]
    return with_on_fail_block(cluster, protected)


def _adopt_abandoned_records[P](draft: Proposal[P]) -> Proposal[P]:
    """Plan to revert the temporary CIB settings that dead operations left for the draft's VMs."""
    names = {draft.name, *(action.resource for action in draft.work.actions)}
    cluster = draft.context.backend.cluster
    found = (each for each in cluster.records if each.is_abandoned and each.cause in names)
    adopted = tuple(dict.fromkeys((*draft.work.adopted, *found)))
    remarks = [
        Remark(
            f"reverts the settings that {each.by} left on {each.resource} at {each.since}: "
            f"{describe_settings(replace(each, prefers=None, displaced=None))}"
        )
        for each in adopted
        if each.settings
    ]
    edited = {name for command in draft.work.commands for name in list_unbanned(command)}
    for each in adopted:
        if each.resource not in edited and clearing_recorded(cluster, [each]):
            text = f"removes the leftover cli-prefer-{each.resource}, unless a VM would then move"
            remarks.append(Remark(text))
    return replace(
        draft,
        work=replace(draft.work, adopted=adopted),
        briefing=draft.briefing.plus(effects=remarks),
    )


def _list_words(cluster: Cluster, proposal: AnyProposal) -> tuple[str, ...]:
    """Return what may be typed to consent: the name of the VM or node, or a general word."""
    name, word = proposal.name, _choose_general_word(proposal)
    if not name:
        return (word,)
    is_node = cluster.node(name) is not None and cluster.vm(name) is None
    if is_node and proposal.stakes.stopped:
        return (word,)  # The name of a node never accepts the stop of a guest.
    return (name, word)


def _choose_general_word(proposal: AnyProposal) -> str:
    """Return the word that confirms the plan: STOP if a guest stays down, otherwise REBOOT."""
    last_action = {action.resource: action.kind for action in proposal.work.actions}
    stays_down = any(last_action.get(vm) is ActionKind.STOP for vm in proposal.stakes.stopped)
    return "STOP" if stays_down else "REBOOT"
