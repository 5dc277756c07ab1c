"""The commands of its own that vmferry suggests, and whether following one has done harm."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from itertools import takewhile

from search.calls import CONSENT, REFUSED, Call, Command
from search.oracle import Observation
from search.settings import Constraint

_VERBS = (
    "move|migrate|abort|start-cluster|start|stop|restart|ban|prefer|clear|cleanup|refresh|manage|"
    "fix|adopt|release|evacuate|unstandby|failback|maintenance"
)
_SUGGESTION = re.compile(rf"vmferry ({_VERBS})\b((?: [\w,-]*\w)*)")
_PLACEHOLDERS = {"VM": r"p_vm-\w+", "NODE": "alpha|bravo|charlie"}
"""The operator puts in the first name that the text has."""


@dataclass(frozen=True)
class Advice:
    command: Command
    text: str
    """All that the operator has read with it."""
    problem: str
    """What vmferry should no longer say afterwards."""
    source: Command
    """The command that has given it."""


def collect_advice(call: Call, names: Collection[str]) -> Iterator[Advice]:
    """`names`: those of all resources, domains and nodes."""
    source = call.command
    if source.verb == "check":
        first = call.stdout.partition(": ")[2].partition(" | ")[0]
        problem, _, steps = first.partition(" → ")
        texts = [(f"{problem} → {steps.partition('; ')[0]}", problem)]
    elif source.verb == "doctor":
        findings = call.documents[0]["findings"] if call.documents else ()
        texts = [(_tell(each), each["seen"]) for each in findings if _is_to_be_cured(each)]
    else:
        texts = [(call.last_words, call.last_words if call.code else "")]
        plan = call.stderr.rpartition("vmferry: ")[0]
        texts += ((line, "") for line in plan.splitlines())
        if re.search(rf"→ .*{CONSENT}", call.last_words) and not source.has(CONSENT):
            yield Advice(Command(f"{source.text} {CONSENT}"), call.last_words, "", source)
    for text, problem in texts:
        for command in _read_commands(text, names):
            yield Advice(Command(command), text, problem, source)


def _is_to_be_cured(finding: dict) -> bool:
    """The finding about `on-fail` names a command only for a failure that may come."""
    return finding["state"] in ("wrong", "warning") and not finding["check"].startswith("on-fail")


def _tell(finding: dict) -> str:
    cures = [line for cure in finding["cures"] for line in cure["lines"]]
    return " ".join(filter(None, (finding["vm"], finding["seen"], finding["why"], *cures)))


def _read_commands(text: str, names: Collection[str]) -> Iterator[str]:
    def is_argument(word: str) -> bool:
        known = {*names, *_PLACEHOLDERS, "cluster"}
        return word.startswith("--") or known.issuperset(word.split(","))

    meant = {word: re.search(pattern, text) for word, pattern in _PLACEHOLDERS.items()}
    for verb, rest in _SUGGESTION.findall(text):
        words = list(takewhile(is_argument, rest.split()))
        if {"--dry-run", "--help"}.intersection(words) or (not words and verb != "start-cluster"):
            continue
        if all(meant[word] for word in words if word in meant):
            yield " ".join((verb, *(meant[word][0] if word in meant else word for word in words)))


def find_bad_advice(
    advice: Advice, call: Call, before: Observation, after: Observation
) -> Iterator[str]:
    """Name what following the advice has done that it did not mention, or that it was refused."""
    asks_for_consent = call.code == REFUSED and any(plan["stopped"] for plan in call.plans)
    if call.code and not asks_for_consent and not call.command.has(CONSENT):
        yield f"it ends with exit code {call.code}: {call.last_words}"
    if not re.search(r"stop|shut|stays? (down|off)", advice.text, re.IGNORECASE):
        for vm in sorted(before.processes.keys() - after.processes.keys()):
            yield f"it leaves {vm} stopped"
    if call.command.verb == "clear":
        for each in sorted(
            before.configuration.own_constraints - after.configuration.own_constraints
        ):
            if not each.has_expired and not _is_mentioned(each, advice.text):
                yield f"it removes {each.id}"


def _is_mentioned(constraint: Constraint, text: str) -> bool:
    if constraint.id in text:
        return True
    if constraint.is_ban:
        return "its bans" in text or bool(re.search(rf"banned from [^;→]*{constraint.node}", text))
    return bool(re.search(rf"prefer\w* (for )?{constraint.node}", text))
