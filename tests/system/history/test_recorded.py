"""What `why` answers for each kind of incident, on a cluster that decides every 15 minutes."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from support.cli.fixtures import (
    Ended,
)
from support.history.incident import Told
from support.history.incidents_of_changes import CHANGES
from support.history.incidents_of_failures import FAILURES
from support.history.incidents_of_migrations import MIGRATIONS
from support.history.incidents_of_nodes import NODES
from support.history.incidents_of_rules_and_tickets import RULES_AND_TICKETS
from support.history.recorded_histories import Past

pytestmark = pytest.mark.usefixtures("tools")
ALL = pytest.mark.incident
INCIDENTS = CHANGES | FAILURES | MIGRATIONS | NODES | RULES_AND_TICKETS
SHORT = frozenset(
    {
        "a_guest_ended_as_often_as_it_may",
        "a_cleanup_had_only_deleted_the_fail_count",
        "a_returning_node_restarted_the_clones",
        "a_vm_needed_more_memory_and_another_one_had_to_go",
        "the_hour_of_a_rule_came_just_after_a_decision",
        "a_node_died_while_the_others_were_in_standby",
        "a_guest_ignored_its_shutdown_and_its_power_was_cut",
    }
)
"""These are not marked `incident`. `make test-system` plays them all."""
NEAR_S = 1.5
"""Operation histories have whole seconds."""


def local(at: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.localtime(at))


def outages(entries: list[Any]) -> set[tuple[str, float]]:
    """Those that nobody wanted."""
    own = {
        (e["outage"]["vm"], e["outage"]["began"])
        for e in entries
        if e["outage"] is not None and not e["outage"]["wanted"]
    }
    return own.union(*(outages(each["effects"]) for each in entries))


@pytest.mark.parametrize(
    "kind", [pytest.param(each, marks=() if each in SHORT else ALL) for each in INCIDENTS]
)
def test_the_first_sentence_says_what_happened_and_why(
    kind: str,
    tmp_path: Path,
    vmferry: Callable[..., Ended],
) -> None:
    judge(*INCIDENTS[kind](tmp_path), vmferry)


def judge(past: Past, told: Told, vmferry: Callable[..., Ended]) -> None:
    said = ask(vmferry, past, "why", told.vm, "--at", local(told.at))
    summary, outage = said["summary"], said["outage"]
    for phrase in (*told.because, *([re.escape(told.who)] if told.who else [])):
        assert re.search(phrase, summary), summary
    assert told.who or " (by " not in summary, "nobody is invented"
    if told.down is None:
        assert outage is None
    else:
        how, began, ended = told.down
        assert outage["kind"] == how
        assert outage["began"] == pytest.approx(began, abs=NEAR_S)
        assert outage["ended"] == (ended and pytest.approx(ended, abs=NEAR_S))
    press = [f"{each['text']} ({each['command']})" for each in said["still_in_the_way"]]
    assert len(press) == len(told.press), press
    assert all(re.search(*both) for both in zip(told.press, press, strict=True)), press
    decision = said["decision"]
    assert decision is None or decision["reason"] not in (None, "no node can run it")
    since = ask(vmferry, past, "since", local(told.at - 600))
    assert {vm for vm, _ in outages(since["entries"])} == told.unwanted


def ask(vmferry: Callable[..., Ended], past: Past, *words: str) -> Any:
    ended = vmferry(*words, "--json", past=past.record)
    assert ended.code == 0, ended.err
    return json.loads(ended.out)
