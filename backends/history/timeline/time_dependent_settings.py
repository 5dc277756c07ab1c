"""What in a configuration depends on the time. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from backends.history.inputs.transition import TransitionInput
from backends.pacemaker.xml import parse

_DATE, _EXPIRY = b"<date_expression", b'"failure-timeout"'


def rules_on_time(each: TransitionInput) -> tuple[str, ...]:
    """What may be different later, in words: rules with a date, and failures that expire. Most
    configurations have neither."""
    return tuple(dict.fromkeys(_rules(each)))


def failures_expire(each: TransitionInput) -> bool:
    return _EXPIRY in each.configuration


def _rules(each: TransitionInput) -> Iterator[str]:
    if _DATE in each.configuration:
        for date in parse(each.configuration, "a recorded input").iter("date_expression"):
            rule = next(date.iterancestors("rule"), None)
            if rule is not None:
                name = rule.get("id") or rule.get("id-ref")
                yield f"the result of the rule {name} changed at this time"
    if failures_expire(each):
        yield from (f"the failures of {vm} expired (failure-timeout)" for vm, _ in each.barred)
