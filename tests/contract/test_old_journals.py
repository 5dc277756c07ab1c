"""Journals of vmferry 0.1 are finished by every later version.

`samples/journal-format-1` holds what it left when it was killed, one directory for each kind of
work and the last line that was written of it.
"""

from __future__ import annotations

import asyncio
import json
import shlex
import shutil
from collections.abc import Callable, Sequence
from contextlib import nullcontext, suppress
from pathlib import Path
from typing import Any

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.commands import constraint_commands, node_commands
from backends.model.errors import WorkflowFailed
from backends.model.replace import replace
from backends.operations.resume import find_interrupted, resume
from backends.operations.workflows.fixes.deferred import waiting
from support.operations.scene import boots, left_behind, living, rebooted
from support.paths import TESTS
from support.virtual_clock import virtually
from support.waiting import until
from support.workflow_helpers import carry_out

SAMPLES = TESTS / "samples" / "journal-format-1"
CASES = sorted(path.name for path in SAMPLES.iterdir())
BEGAN = 1795397258.0

Line = dict[str, Any]


def on_its_way(backend: SimulatedBackend, dirty_rate_bytes_per_s: float = 64e9) -> None:
    guest = backend.world.guest("web1")
    guest.dirty_rate_bytes_per_s = dirty_rate_bytes_per_s
    guest.migrate_to_timeout_s = 3600.0
    backend.world.execute(constraint_commands.move("web1", "bravo").argv)
    backend.world.advance(5)


def failed(backend: SimulatedBackend) -> None:
    backend.world.guest("web1").on_fail = "block"
    backend.world.fail_next_migration("web1")
    backend.world.execute(constraint_commands.move("web1", "bravo").argv)
    backend.world.advance(300)


def moved(backend: SimulatedBackend) -> None:
    backend.world.execute(constraint_commands.move("web1", "bravo").argv)
    backend.world.advance(600)


def been_there(backend: SimulatedBackend) -> None:
    for node in ("bravo", "alpha"):
        backend.world.execute(constraint_commands.move("web1", node).argv)
        backend.world.advance(900)
    backend.world.execute(constraint_commands.clear("web1").argv)
    backend.world.advance(60)


def in_standby(backend: SimulatedBackend) -> None:
    backend.world.guest("build-7").dirty_rate_bytes_per_s = 1e6  # it arrives in time
    backend.world.execute(node_commands.standby("charlie", on=True).argv)
    backend.world.advance(900)


BEFORE: dict[str, Callable[[SimulatedBackend], None]] = {
    "abort": on_its_way,
    "guard": lambda backend: on_its_way(backend, 1e8),
    "recover": failed,
    "clear": moved,
    "move-back": been_there,
    "bring-back": in_standby,
}


def lines_of(case: str) -> list[list[Line]]:
    files = sorted((SAMPLES / case).iterdir())
    return [[json.loads(line) for line in file.read_bytes().splitlines()] for file in files]


def notes_of(files: list[list[Line]]) -> list[Line]:
    return sorted((line for _, *rest in files for line in rest), key=lambda line: line["at"])


def as_it_was(case: str, *, last_was_sent: bool) -> SimulatedBackend:
    """The cluster when vmferry was killed, with the operation history that the journal recorded."""
    backend = SimulatedBackend(3, 16, 1, 0, "calm", clock=lambda: BEGAN)
    if (prepare := BEFORE.get(case.split(".")[0])) is not None:
        prepare(backend)
    files = lines_of(case)
    for intent, *_ in files:
        remember(backend, intent["vm"], intent["calls"])
        for each in intent["evacuees"]:
            remember(backend, each["vm"], each["calls"])
    notes = notes_of(files)
    for number, note in enumerate(notes, start=1):
        if note.get("command") and (last_was_sent or number < len(notes)):
            backend.world.execute(shlex.split(note["command"]), note["node"])
        if number < len(notes):
            backend.world.advance(600)
    return backend


def remember(backend: SimulatedBackend, vm: str, calls: Sequence[Sequence[Any]]) -> None:
    known = {(node, task): (call_id, at) for node, task, call_id, at in calls}
    history = backend.world.state.guests[vm].history if vm else {}
    for slot, operation in history.items():
        if found := known.get((operation.node, operation.task)):
            history[slot] = replace(operation, call_id=found[0], at=found[1])


@pytest.mark.parametrize("last_was_sent", [True, False], ids=["sent", "not sent"])
@pytest.mark.parametrize("case", CASES)
@virtually
async def test_it_is_finished_and_leaves_nothing_behind(
    case: str, last_was_sent: bool, tmp_path: Path
) -> None:
    shutil.copytree(SAMPLES / case, tmp_path / "acts")
    journal = Journal(tmp_path / "acts")
    cluster = as_it_was(case, last_was_sent=last_was_sent)
    async with asyncio.timeout(3600), living(cluster) as backend:
        before, others = boots(backend), set(left_behind(backend))
        found = find_interrupted(backend, journal)
        assert found.left_alone == ()
        for entry in found.entries:
            with suppress(WorkflowFailed) if entry.intent.kind == "evacuate" else nullcontext():
                await carry_out(resume, backend, entry)  # an evacuation says that it ended early
        if case.startswith("cure-waits"):
            assert [each.vm for each in waiting(journal, backend.cluster)] == ["web1"]
            return
        assert not list((tmp_path / "acts").glob("*.jsonl"))
        notes = notes_of(lines_of(case))[: None if last_was_sent else -1]
        nothing_was_sent = not any(note.get("command") for note in notes)
        expected = others if nothing_was_sent else set()
        # Pacemaker may still be moving VMs back to a node whose standby has ended.
        await until(lambda: set(left_behind(backend)) <= expected, "nothing is left", within_s=600)
        assert rebooted(backend, before) <= {"legacy-erp"}
