"""`since` and `why` on recorded histories, with the real scheduler."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from backends.history.why.attribution import explain_events, newest_or_serious, read_events
from support.cli.fixtures import (
    Ended,
)
from support.history.recorded_histories import SAMPLES, Past
from tui.session.unread import missed_events

pytestmark = pytest.mark.usefixtures("tools")


@pytest.fixture(params=sorted(SAMPLES.glob("*.tar.xz")), ids=lambda each: each.name.split(".")[0])
def past(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Past:
    monkeypatch.setenv("TZ", "UTC")
    time.tzset()
    return Past.of(request.param, tmp_path)


def with_causes(entries: Any, above: tuple[str, ...] = ()) -> Iterator[tuple[Any, tuple[str, ...]]]:
    for entry in entries:
        yield entry, above
        yield from with_causes(entry["effects"], (*above, entry["text"]))


def test_since_tells_each_event_under_its_cause(past: Past, vmferry: Callable[..., Ended]) -> None:
    for since, expected in past.expected["since"].items():
        ended = vmferry("since", since, "--json", past=past.record)
        told = list(with_causes(json.loads(ended.out)["entries"]))
        for wanted in expected["told"]:
            found = [each for each in told if re.search(wanted["text"], each[0]["text"])]
            assert found, wanted
            severities = {entry["severity"] for entry, _ in found}
            assert severities & set(wanted.get("severity", severities)), wanted
            above = [text for _, causes in found for text in causes]
            under = wanted.get("under")
            assert under is None or any(re.search(under, text) for text in above), wanted
        for unwanted in expected.get("not", ()):
            assert not any(re.search(unwanted, entry["text"]) for entry, _ in told), unwanted


async def test_the_few_questions_after_the_start_suffice_for_the_incidents(past):
    async with past.record as record:
        inputs = await record.read(record.files)
        events = await read_events(record, inputs, await record.fencings())
        whole, now = await explain_events(record, events), inputs[-1].at
        assert list(missed_events(whole.entries, None, now))
        for last_viewed in (0.0, *(each.at for each in inputs)):
            few = newest_or_serious(events.entries, 1, last_viewed)
            first = await explain_events(record, events, few)
            assert list(missed_events(first.entries, last_viewed, now)) == list(
                missed_events(whole.entries, last_viewed, now)
            )


def test_why_answers_for_a_time(past: Past, vmferry: Callable[..., Ended]) -> None:
    for question, expected in past.expected["why"].items():
        subject, _, at = question.partition("@")
        said = vmferry("why", subject, "--at", at, past=past.record).out
        assert not [word for word in expected["has"] if not re.search(word, said)], said


def test_each_time_that_since_prints_can_be_given_to_why(
    past: Past,
    vmferry: Callable[..., Ended],
) -> None:
    for since in past.expected["since"]:
        ended = vmferry("since", since, "--json", past=past.record)
        for entry, _ in with_causes(json.loads(ended.out)["entries"]):
            if entry["outage"] is None:
                continue
            at = time.strftime("%Y-%m-%dT%H:%M:%S", time.localtime(entry["at"]))
            why = json.loads(
                vmferry("why", entry["vm"], "--at", at, "--json", past=past.record).out
            )
            assert why["outage"] == entry["outage"]
            assert entry["vm"] in why["summary"]
