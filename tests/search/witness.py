"""Puts questions to vmferry, and has the judges compare all that it says with the logbook."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from subprocess import DEVNULL, Popen

from lab.system import LabError
from search.board import Headers, keep_open
from search.calls import Call, Command
from search.desk import OPERATOR, Desk
from search.logbook import Logbook
from search.oracle import Observation
from support.statements import alarms, events, forecasts, outages, reasons
from support.statements.record import Record

TOLERANCE_S = 5.0
"""An agent takes seconds to start or stop a guest on a busy machine."""
NOTICED_S = 15.0
"""By then, corosync has missed a node."""
_SETTLES_S = 30
_UNSETTLED = ("checking failover", "quorum?")
_NEEDS_ALL_INPUTS = re.compile(r": (omits an outage|wrong intention):")
_ONLOOKER = "onlooker"


@dataclass(frozen=True)
class Sample:
    """What `check` and `audit` said between two moments."""

    start: float
    end: float
    check: Call
    audit: Call


@contextmanager
def call_witness(desk: Desk, logbook: Logbook) -> Iterator[Witness]:
    """Keep a `watch` with a hook running, and a board open."""
    base = desk.lab.base
    watched, hooked, config = base / "watch.json", base / "hooks.json", base / "hooks.toml"
    hooked.touch()
    config.write_text(f'[[hooks]]\ncommand = ["tee", "-a", "{hooked}"]\n')
    with ExitStack() as stack:
        watch = Popen(
            (*desk.argv, "watch", "--json", f"--config={config}"),
            env=desk.environment(OPERATOR),  # The operator's journal tells it what is planned.
            stdin=DEVNULL,
            stdout=stack.enter_context(watched.open("w")),
            stderr=DEVNULL,
        )
        stack.callback(watch.wait)
        stack.callback(watch.kill)
        board = keep_open((*desk.argv, "--read-only"), desk.environment(_ONLOOKER))
        yield Witness(desk, logbook, watch, watched, hooked, stack.enter_context(board))


class Witness:
    """Each `judge_` method yields complaints."""

    def __init__(
        self,
        desk: Desk,
        logbook: Logbook,
        watch: Popen,
        watched: Path,
        hooked: Path,
        headers: Headers,
    ) -> None:
        self._desk, self._logbook, self._headers = desk, logbook, headers
        self._watch, self._watched, self._hooked = watch, watched, hooked
        self._explained: list[tuple[str, float | None]] = []
        self._turn = 0
        self._answers: list[Call] = []

    def take_evidence(self) -> str:
        """Return the record, and what vmferry has said since the last call."""
        record, answers, self._answers = self._logbook.read(), self._answers, []
        return "\n".join(
            (
                *(f"$ {each.command.text}\n{each.stdout}{each.stderr}" for each in answers),
                f"the record began at {record.began}",
                *map(str, (*record.outages, *record.facts, *self._headers)),
                self._watched.read_text(),
                f"hooks: {self._hooked.read_text()}",
            )
        )

    def ask(self, *texts: str) -> list[Call]:
        with ThreadPoolExecutor() as pool:
            calls = list(pool.map(self._desk.run, map(Command, texts)))
        self._answers += calls
        return calls

    def sample(self) -> Sample:
        start = time.time()
        check, audit = self.ask("check", "audit")
        return Sample(start, time.time(), check, audit)

    def read_header(self) -> str:
        """Return the first line of the board, once it has caught up with a cluster at rest."""

        def is_settled() -> bool:
            text = self._headers[-1][1] if self._headers else ""
            return "quorum" in text and not any(each in text for each in _UNSETTLED)

        with suppress(LabError):
            self._desk.lab.wait(is_settled, _SETTLES_S, "the board has caught up")
        return self._headers[-1][1]

    def judge_watch(self) -> Iterator[str]:
        if self._watch.poll() is not None:
            yield f"watch: has ended with exit code {self._watch.returncode}"
        said = self._read_events(self._watched), self._read_events(self._hooked)
        yield from events.judge_watch(self._logbook.read(), *said, tolerance_s=TOLERANCE_S)

    def judge_headers(self, start: float, before: str) -> Iterator[str]:
        """Judge the board since `start`, when an operation began that has gone well."""
        at_rest = before, self.read_header()
        record = self._logbook.read()
        for at, text in [each for each in self._headers if each[0] >= start]:
            yield from alarms.judge_header(
                record, text, at_rest, start=at, end=at, tolerance_s=TOLERANCE_S
            )

    def judge_sample(self, sample: Sample, checks: Sequence[Call], before: Call) -> Iterator[str]:
        """`checks`: from before and after the operation. `before`: the audit before it."""
        audits = [sample.audit, before, *self.ask("audit")]
        record = self._logbook.read()
        times = {"start": sample.start, "end": sample.end, "tolerance_s": TOLERANCE_S}
        at_rest = [each.stdout for each in checks]
        yield from alarms.judge_check(record, sample.check.stdout, at_rest, **times)
        yield from _list_silent(audits)
        if all(each.documents for each in audits):
            during, *at_rest = (each.documents[0] for each in audits)
            yield from alarms.judge_audit(record, during, at_rest, **times)

    def judge_failover(self, audit: Call, at: float) -> Iterator[str]:
        yield from _list_silent([audit])
        for document in audit.documents:
            record = self._logbook.read()
            yield from forecasts.judge_failover(record, document, at=at, tolerance_s=TOLERANCE_S)

    def judge_loss(self, audit: Call, node: str, at: float, after: Observation) -> Iterator[str]:
        record = self._logbook.read()
        places = {vm: after.processes.get(vm, (None,))[0] for vm in record.vms}
        for document in audit.documents:
            yield from forecasts.judge_forecast(
                record, document, node, places, lost_at=at, settled_at=time.time(), tolerance_s=1
            )

    def judge_history(self, state: Observation, *, is_last: bool = False) -> Iterator[str]:
        """Ask `why` about one VM, and `since` whenever an outage has begun or ended."""
        record = self._logbook.read()
        known = [(each.vm, each.ended) for each in record.outages]
        hit = [vm for vm, ended in known if (vm, ended) not in self._explained]
        self._explained, self._turn = known, self._turn + 1
        vms = sorted(state.configuration.vms.intersection(hit) or state.configuration.vms)
        began = time.strftime("%Y-%m-%dT%H:%M:%S", time.localtime(record.began))
        questions = [f"why {vms[self._turn % len(vms)]}"]
        if hit or is_last:
            questions.append(f"since {began}")
        if is_last:
            questions.append(f"report - --since {began}")
        asked_at = time.time()
        calls = self.ask(*questions)
        for call in calls:
            yield from _judge_answer(self._logbook.read(), call, asked_at)

    def _read_events(self, path: Path) -> list[dict]:
        """A node that cannot be reached may go by the name that the operator has typed."""
        nodes = dict(zip(self._desk.lab.hosts, self._desk.lab.nodes, strict=True))
        said = [json.loads(line) for line in path.read_text().split("\n")[:-1]]
        # On a busy machine any node may answer too late, which the logbook does not measure.
        said = [each for each in said if each["event"] != "stale"]
        return [each | {"node": nodes.get(each.get("node"), each.get("node"))} for each in said]


class NoWitness:
    """Stands in for the witness where only what vmferry does is judged."""

    def take_evidence(self) -> str:
        return ""

    def read_header(self) -> str:
        return ""

    def judge_watch(self) -> Iterator[str]:
        return iter(())

    def judge_headers(self, start: float, before: str) -> Iterator[str]:
        return iter(())

    def judge_history(self, state: Observation, *, is_last: bool = False) -> Iterator[str]:
        return iter(())


def _judge_answer(record: Record, call: Call, asked_at: float) -> Iterator[str]:
    times = {"asked_at": asked_at, "tolerance_s": TOLERANCE_S, "noticed_s": NOTICED_S}
    if call.command.verb == "report" and call.stdout:
        yield from outages.judge_report(record, call.stdout, **times)
        return
    yield from _list_silent([call])
    for document in call.documents:
        if call.command.verb == "since":
            found = outages.judge_since(record, document, **times)
            found += reasons.judge_entries(record, document, tolerance_s=TOLERANCE_S)
        else:
            found = outages.judge_why(record, document, **times)
            found += reasons.judge_reasons(
                record, document, asked_at=asked_at, tolerance_s=TOLERANCE_S
            )
        if document["dark"]:  # It says that it could not read the history of a node that is off.
            found = [each for each in found if not _NEEDS_ALL_INPUTS.search(each)]
        yield from found


def _list_silent(calls: Sequence[Call]) -> Iterator[str]:
    for call in calls:
        if not call.documents:
            yield f"{call.command.verb}: has no answer: {call.last_words}"
