"""Prints any proposal: the verdict, the forecast and what is unusual first, then the details."""

from __future__ import annotations

from collections.abc import Iterator

from backends.model.commands import is_patch
from backends.model.plan import Command, VerdictKind
from backends.operations.core.proposal import AnyProposal, Level
from backends.operations.move.proposal import MoveProposal, plan_of
from tui.cli.formats.cluster import (
    action_document,
    command_document,
    forecast_document,
    plan_document,
)
from tui.cli.output import Tone, say

_TONES = {
    Level.PLAIN: None,
    Level.GOOD: Tone.GOOD,
    Level.CAUTION: Tone.WARNING,
    Level.HARM: Tone.BAD,
}


def show_proposal(proposal: AnyProposal, *, err: bool = False, details: bool = True) -> None:
    """Without `details`, it has what the board's dialog shows first."""
    if len(proposal.verdicts) != 1:
        say(proposal.title, Tone.STRONG, err=err)
    for verdict in proposal.verdicts:
        tone = Tone.WARNING if verdict.kind.rank < VerdictKind.FAILS.rank else Tone.BAD
        tone = Tone.GOOD if verdict.title == VerdictKind.LIVE else tone
        say(f"{', '.join(verdict.vms)} → {verdict.node}: {verdict.title}", tone, err=err)
        because = "because: " if verdict.kind is VerdictKind.REFUSED else ""
        for reason in verdict.reasons:
            say(f"  {because}{reason}", err=err)
    for text, line_tone in _summarize(proposal):
        say(f"  {text}", line_tone, err=err)
    for text in _list_details(proposal) if details else map(_format, proposal.main_commands):
        say(f"  {text}", Tone.QUIET, err=err)


def _summarize(proposal: AnyProposal) -> Iterator[tuple[str, Tone | None]]:
    yield from ((f"NOT CHECKED: {text}", Tone.WARNING) for text in proposal.not_checked)
    yield from ((remark.text, _TONES[remark.level]) for remark in proposal.effects)
    if proposal.stopped:
        yield f"STOPS OR REBOOTS: {', '.join(proposal.stopped)}", Tone.BAD
    yield from ((f"STATE LOSS: {loss}", Tone.BAD) for loss in proposal.losses)
    yield from ((text, None) for text in proposal.forecast)
    yield from ((f"warning: {text}", Tone.WARNING) for text in proposal.warnings)
    yield from ((text, Tone.GOOD) for text in proposal.improvements)


def _list_details(proposal: AnyProposal) -> Iterator[str]:
    yield from (f"{number}. {step}" for number, step in enumerate(proposal.steps, start=1))
    yield from (f"note: {text}" for text in proposal.risks)
    for command in proposal.commands:
        if is_patch(command):
            yield f"in one write: {command.purpose}"
        yield _format(command)


def _format(command: Command) -> str:
    where = f" (on {command.node})" if command.node else ""
    reads = " (reads the definition from standard input; --json has it)" if command.stdin else ""
    return f"$ {command}{where}{reads}"


def proposal_document(proposal: AnyProposal) -> dict[str, object]:
    """The fields that every plan has."""
    return {
        "stopped": list(proposal.stopped),
        "warnings": [*proposal.warnings, *proposal.risks],
        "not_checked": list(proposal.not_checked),
        "needs_allow_unchecked": proposal.needs_unchecked,
        "state_losses": [
            {"guest": each.guest, "what": each.what, "why": each.why} for each in proposal.losses
        ],
        "needs_allow_state_loss": bool(proposal.losses),
        "refusal": proposal.refusal,
        "forecasts": list(map(forecast_document, proposal.safeguards.forecasts)),
        "commands": list(map(command_document, proposal.commands)),
    }


def move_document(proposal: MoveProposal) -> dict[str, object]:
    """What `preview` and `migrate` print."""
    plan, cluster = plan_of(proposal), proposal.context.backend.cluster
    document = {**plan_document(plan), **proposal_document(proposal)}
    failing = {*plan.verdict.expected_failures} - {*proposal.protected}
    if plan.verdict.kind is VerdictKind.FAILS and any(
        vm.id in failing and vm.migrate_to_on_fail != "block" for vm in cluster.vms
    ):
        # Without the default protection it is REBOOT. No script may take it for a live move.
        document["verdict"] = VerdictKind.REFUSED.value
    return document


def eta_document(proposal: AnyProposal) -> dict[str, object]:
    if proposal.duration_s is None:
        is_idle = proposal.refusal is None and not proposal.safeguards.forecasts
        return {"eta_s": 0.0 if is_idle else None}
    return {"eta_s": float(round(sum(proposal.duration_s) / 2))}


def actions_document(proposal: AnyProposal) -> dict[str, object]:
    return {"actions": list(map(action_document, proposal.actions))}
