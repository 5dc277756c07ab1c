"""What a running change tells the operator. Pure.

A message about one resource or node gives its state and how to finish the change. One about several
VMs counts them. No message advises the raw command of a step, which would bypass its checks.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Sequence

from backends.analysis.remote import find_connection
from backends.analysis.states import describe_unseen, node_state_text, standing_text
from backends.journal.intents import AnyChangeIntent, BatchIntent, ChangeIntent
from backends.model.change import ChangeKind, ChangeStep, ExpectedState
from backends.model.cluster import Cluster
from backends.model.errors import (
    WorkflowFailed,
)
from backends.model.text import all_of, some_of
from backends.operations.planning.series import name_or_count
from backends.operations.workflows.change.kinds import SPECS, find_restored_home

_UNTIL: dict[str, str] = {
    ExpectedState.PROBED: "has been checked by Pacemaker",
    ExpectedState.AWAY: "is banned from {0} and is not running there",
    ExpectedState.PREFERRED: "prefers {0}",
    ExpectedState.NOT_PREFERRED: "no longer prefers {0}",
    ExpectedState.SCORED: "has its constraint again",
    ExpectedState.NOT_SCORED: "no longer has that constraint",
    ExpectedState.ALLOWED: "may run on {0} again",
}
"""Where "is" and the word of the journal would not say it."""


def describe_batch(intent: BatchIntent) -> str:
    """Say what a batch does, as in "stopping 12 VMs"."""
    doing = SPECS[ChangeKind(intent.changes[0].kind)].doing
    return doing.format(name_or_count([each.vm for each in intent.changes]))


def describe_wait(change: ChangeIntent, step: ChangeStep) -> str:
    """Say which state a step of a single change waits for."""
    name = change.vm or change.node
    if step.bystander is not None:
        name = step.bystander
    state = _UNTIL.get(step.until, f"is {step.until}").format(step.node or "the node")
    return f"waiting until {name or 'the cluster'} {state}"


def describe_batch_wait(waiting: Sequence[ChangeIntent], number: int) -> str:
    """Say which VMs of a batch have not completed this step yet."""
    names = name_or_count([each.vm for each in waiting])
    return f"waiting for {names} to be {waiting[0].steps[number].until}"


def describe_success(cluster: Cluster, intent: AnyChangeIntent, restarting: Collection[str]) -> str:
    """Return the last line of a change whose steps have all taken effect. `restarting`: the VMs
    that its operation starts again later."""
    if isinstance(intent, BatchIntent):
        return f"finished {describe_batch(intent)}"
    if intent.kind in (ChangeKind.START, ChangeKind.STOP) and find_connection(cluster, intent.vm):
        state = "disabled" if intent.kind == ChangeKind.STOP else "up"
        return f"the connection to {intent.vm} is {state}"
    if intent.kind == ChangeKind.STOP and intent.vm in restarting:
        return f"{intent.vm} is shut down"
    if intent.kind == ChangeKind.LIFT_PREFERENCE and (home := find_restored_home(intent.steps)):
        return f"{intent.vm} prefers {home} again"
    name = intent.vm or intent.node or ""
    done = SPECS[ChangeKind(intent.kind)].describe_done(name, intent.steps)
    still_failed_on = {each.node for each in cluster.failures if each.resource == intent.vm}
    if intent.kind == ChangeKind.CLEANUP and still_failed_on:
        return f"{done}, except on {all_of(sorted(still_failed_on))}"
    return done


def explain_unsent(
    cluster: Cluster,
    intent: AnyChangeIntent,
    changes: Sequence[ChangeIntent],
    number: int,
    why: str,
) -> WorkflowFailed:
    """Return the error for changes that are half done, because this step was refused."""
    if isinstance(intent, ChangeIntent):
        return _explain_unfinished(cluster, intent, intent.steps[number:], why)
    # Of all batches only a restart has a second step.
    vms = [each.vm for each in changes]
    return WorkflowFailed(
        f"{why}; {describe_vms(cluster, vms)}",
        fix=f"fix the cause, then run {_quote('start', ','.join(vms))}",
    )


def explain_idle(
    cluster: Cluster, change: ChangeIntent, number: int, idle_s: float
) -> WorkflowFailed:
    """Return the error for a single change, if Pacemaker has not acted on this step."""
    purpose = change.steps[number].command.purpose
    why = f"Pacemaker did nothing for {idle_s:.0f} s after it was asked to {purpose}"
    return _explain_unfinished(cluster, change, change.steps[number + 1 :], why)


def explain_partial_batch(
    cluster: Cluster,
    intent: BatchIntent,
    changes: Sequence[ChangeIntent],
    proven: Sequence[ChangeIntent],
) -> WorkflowFailed:
    """Return the error for a batch in which only the `proven` changes have taken effect."""
    failed = [each.vm for each in changes if each not in proven]
    return WorkflowFailed(
        f"{describe_batch(intent)} succeeded for {len(proven)} of {len(changes)}; "
        f"{describe_vms(cluster, failed)}",
        fix=f"`vmferry why {failed[0]}` shows the cause",
    )


def _explain_unfinished(
    cluster: Cluster, intent: ChangeIntent, rest: Sequence[ChangeStep], why: str
) -> WorkflowFailed:
    """Return an error with the state of the VM or node, and how to make up for the `rest`."""
    fix = _advise_on_rest(cluster, intent, rest) if rest else "check the failed actions"
    return WorkflowFailed(f"{why}; {describe_state(cluster, intent)}", fix=fix)


def _advise_on_rest(
    cluster: Cluster, intent: ChangeIntent, rest: Sequence[ChangeStep]
) -> str | None:
    """Name the commands of vmferry that check these steps again, and then take them."""
    if intent.kind in (ChangeKind.CLEANUP, ChangeKind.REFRESH):
        commands = _list_after_probes(cluster, intent, rest)
    elif rest[-1].until == ExpectedState.RUNNING:
        commands = [_quote("start", intent.vm)]
    elif intent.kind == ChangeKind.POWER_OFF:
        commands = [_quote("stop", intent.vm, "--power-off")]
    elif intent.undoes is None:
        return "fix the cause, then try again"
    else:
        # Another `undo` would take back something else.
        return f"vmferry did not {all_of(each.command.purpose for each in rest)}"
    return f"fix the cause, then run {', then '.join(commands)}" if commands else None


def _list_after_probes(
    cluster: Cluster, intent: ChangeIntent, rest: Sequence[ChangeStep]
) -> list[str]:
    """Return the commands that finish a cleanup or a refresh.

    The holds of other resources need none if they have a record. The end of the operation reverts
    those, or says how to.
    """
    recorded = {each.resource for each in cluster.records if each.maintenance}
    if intent.vm in recorded and cluster.vm(intent.vm) is not None:
        return [_quote("abort", intent.vm)]  # It probes the VM again before it ends the hold.
    commands = []
    if any(step.until == ExpectedState.PROBED for step in rest):
        commands.append(_quote(intent.kind, intent.vm))
    for step in rest:
        held = intent.vm if step.bystander is None else step.bystander
        if step.until == ExpectedState.OUT_OF_MAINTENANCE and held not in recorded:
            commands.append(_quote("maintenance", held or "cluster", "--end"))
    return commands


def _quote(*words: str) -> str:
    """Return a command of vmferry as a message shows it."""
    return f"`vmferry {shlex.join(words)}`"


def describe_state(cluster: Cluster, intent: ChangeIntent) -> str:
    """Say in which state the VM or node of a change is."""
    vm, node = cluster.vm(intent.vm), cluster.node(intent.node or "")
    if vm is not None:
        return describe_unseen(cluster, vm) or standing_text(vm)
    if node is None:
        return "its state is unknown"
    return f"{node.name} is {node_state_text(node.state)}"


def describe_vms(cluster: Cluster, names: Sequence[str]) -> str:
    """Say in which state these VMs are."""
    texts = []
    for name in names:
        vm = cluster.vm(name)
        texts.append(standing_text(vm) if vm else f"{name} is gone")
    return some_of(texts)
