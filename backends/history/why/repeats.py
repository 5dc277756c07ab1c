"""Keeps an explanation from saying the same thing twice. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from backends.analysis.health.advice import omit_told_reasons
from backends.analysis.health.problems import Problem
from backends.history.why.text import decision_text
from backends.model.explanation import Explanation, PlacementReasons
from backends.model.failures import cite
from backends.model.plan import Action
from backends.model.replace import replace


def without_told_errors(text: str, told: str, explanation: Explanation) -> str:
    """Remove the quotations of errors that are in `told` already."""
    for error in explanation.errors:
        for message in filter(None, (error.message, error.operation.reason)):
            quoted = cite(message, error.operation.resource)
            if quoted.strip('"') in told:
                text = text.replace(f": {quoted}", "").replace(f" ({quoted})", "")
    return text


def brief_decision(decision: Action, explanation: Explanation) -> str:
    """Say what the scheduler decided, without a reason that is one of the events."""
    events = (each.text.partition(": ")[0] for each in (*explanation.chain, *explanation.failures))
    if (decision.reason or "").startswith(tuple(events)):
        decision = replace(decision, reason=None)
    return decision_text(decision)


def brief_placement(now: PlacementReasons, causes: Sequence[Problem]) -> PlacementReasons:
    """Remove the reasons that the causes give. After failed starts, that is all of them."""
    commands = {step.command for cause in causes if cause.reason for step in cause.steps}
    if f"vmferry cleanup {now.subject}" in commands:
        return replace(now, reasons=(), places=())
    told = "\n".join(cause.text for cause in causes)
    places = (each for each in now.places if any(reason not in told for reason in each.reasons))
    return omit_told_reasons(replace(now, places=tuple(places)), causes)


def omit_offered(past: Explanation, causes: Sequence[Problem]) -> Explanation:
    """Remove what is still in the way if a step offers the command for it."""
    offered = {step.command for cause in causes for step in cause.steps if step.command}
    if f"vmferry abort {past.subject}" in offered:
        return replace(past, remainders=())  # It removes them in a safe order.
    left = (each for each in past.remainders if each.command not in offered)
    return replace(past, remainders=tuple(left))
