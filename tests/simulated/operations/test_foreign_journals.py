"""Unfinished work on another cluster of the same name, or in another journal format."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.intents import FixIntent, MoveIntent
from backends.journal.store import Journal, Note, recognizes
from backends.model.commands import constraint_commands
from backends.model.replace import replace
from backends.operations.resume import find_interrupted
from support.operations.scene import living

DAY_S = 86400.0


def cluster_of(age_days: float, nodes: int = 3, vms: int = 16) -> SimulatedBackend:
    """All of them have the same name, and call their nodes and VMs the same."""
    now = 1795397258.0
    return SimulatedBackend(nodes, vms, 1, 0, "calm", clock=lambda: now - age_days * DAY_S)


def leave_a_move_open(backend: SimulatedBackend, journal: Journal) -> Path:
    """As if vmferry had been killed when it had just told `web1` to move."""
    cluster = backend.world.cluster()
    vm = cluster.vm("web1")
    assert vm is not None
    calls = tuple((op.node, op.task, op.call_id, op.at) for op in vm.history)
    intent = MoveIntent(
        cluster=cluster.name, vm="web1", source=vm.node, target="bravo", at=1.8e9, calls=calls
    )
    entry = journal.create_entry(intent, cluster)
    command = constraint_commands.move("web1", "bravo")
    entry.write(Note(cluster.taken_at, "moving", command.purpose, str(command)))
    entry.release()
    backend.world.execute(command.argv)
    return entry.path


def without_fingerprint(path: Path) -> None:
    """As the first vmferry wrote it."""
    _, intent, *notes = [json.loads(line) for line in path.read_bytes().splitlines()]
    del intent["fingerprint"]
    path.write_text("".join(json.dumps(line) + "\n" for line in (intent, *notes)))


@pytest.mark.parametrize("other", [cluster_of(400), cluster_of(400, nodes=2), cluster_of(1, vms=0)])
@pytest.mark.parametrize("first_format", [False, True])
async def test_a_move_that_was_begun_on_another_cluster_of_that_name_is_left_alone(
    journal: Journal, other: SimulatedBackend, first_format: bool
) -> None:
    path = leave_a_move_open(cluster_of(3), journal)
    if first_format:
        without_fingerprint(path)
    async with other:
        found = find_interrupted(other, journal)
    assert found.entries == ()
    (alone,) = found.left_alone
    assert "moving web1 from alpha to bravo, on another cluster (demo" in str(alone)
    assert path.exists()


async def test_newer_cluster_of_same_name_is_told_apart_by_missing_traces(
    journal: Journal,
) -> None:
    leave_a_move_open(cluster_of(3), journal)
    async with cluster_of(1) as other:
        assert find_interrupted(other, journal).entries == ()


@pytest.mark.parametrize("first_format", [False, True])
async def test_journal_recognizes_its_cluster_after_later_changes(
    journal: Journal, first_format: bool
) -> None:
    backend = cluster_of(3)
    path = leave_a_move_open(backend, journal)
    if first_format:
        without_fingerprint(path)
    backend.world.advance(600)
    async with living(backend):
        (entry,) = find_interrupted(backend, journal).entries
        entry.release()


async def test_deferred_fix_is_not_closed_by_another_cluster_of_same_name(
    journal: Journal,
) -> None:
    cluster = cluster_of(3).world.cluster()
    way = "at its next stop"
    fix = FixIntent(cluster=cluster.name, vm="web1", at=1.8e9, when=way, commands=())
    entry = journal.create_entry(fix, cluster)
    entry.release()
    async with cluster_of(1, vms=0) as other:
        found = find_interrupted(other, journal)
    assert (found.entries, found.left_alone, entry.path.exists()) == ((), (), True)


async def test_two_nodes_with_one_vm_are_recognized_by_what_the_move_left(journal: Journal) -> None:
    """Nothing else is left of the operation history, once the only VM has moved."""
    backend = cluster_of(3, nodes=2, vms=1)
    leave_a_move_open(backend, journal)
    backend.world.advance(600)
    async with living(backend):
        (entry,) = find_interrupted(backend, journal).entries
        assert recognizes(entry.intent, backend.cluster) is not False
        entry.release()


async def test_a_twin_that_made_the_same_move_later_finishes_it_only_after_asking(
    journal: Journal,
) -> None:
    leave_a_move_open(cluster_of(400), journal)
    twin = cluster_of(1)
    twin.world.execute(constraint_commands.move("web1", "bravo").argv)
    twin.world.advance(600)
    async with twin:
        unasked = find_interrupted(twin, journal)
        assert unasked.entries == () and "perhaps on another cluster" in str(unasked.left_alone[0])
        (entry,) = find_interrupted(twin, journal, can_ask=True).unproven
        entry.release()


def rewritten(change: Callable[[list[dict[str, Any]]], object]) -> Callable[[Path], None]:
    def write(path: Path) -> None:
        lines = [json.loads(line) for line in path.read_bytes().splitlines()]
        change(lines)
        path.write_text("".join(json.dumps(line) + "\n" for line in lines))

    return write


@pytest.mark.parametrize(
    ("damage", "says"),
    [
        (rewritten(lambda lines: lines[0].update(format=5, vmferry="0.9")), "vmferry 0.9 wrote it"),
        (rewritten(lambda lines: lines[1].update(kind="rebalance")), "'rebalance' of web1"),
        (rewritten(lambda lines: lines.pop(0) and lines[0].update(kind="new")), "'new' of web1"),
        (rewritten(lambda lines: lines[1].update(at="noon")), "damaged: Expected `float`"),
        (rewritten(lambda lines: lines.pop(1)), "beginning is missing"),
        (lambda path: path.write_bytes(b'{"type":"jour'), "first line is truncated"),
        (lambda path: (path.unlink(), path.mkdir()), "cannot be opened"),
    ],
    ids=["newer format", "unknown kind", "unknown in format 1", "type", "no intent", "cut", "dir"],
)
async def test_unknown_journal_entry_is_reported_and_kept(
    journal: Journal, damage: Callable[[Path], object], says: str
) -> None:
    backend = cluster_of(3)
    path = leave_a_move_open(backend, journal)
    damage(path)
    before = path.read_bytes() if path.is_file() else None
    async with backend:
        found = find_interrupted(backend, journal)
    assert found.entries == ()
    (alone,) = found.left_alone
    assert says in str(alone) and str(path) in str(alone)
    assert (path.read_bytes() if path.is_file() else None) == before


async def test_an_empty_file_is_cleared_away(journal: Journal) -> None:
    """Its vmferry was killed before it had written a word, so it had sent nothing either."""
    backend = cluster_of(3)
    path = leave_a_move_open(backend, journal)
    path.write_bytes(b"")
    async with backend:
        assert find_interrupted(backend, journal).left_alone == ()
    assert not path.exists()


async def test_a_recorded_move_is_not_taken_for_one_of_a_namesake(journal: Journal) -> None:
    path = leave_a_move_open(cluster_of(3), journal)
    here, elsewhere = cluster_of(3).world.cluster(), cluster_of(400).world.cluster()
    assert [each for each, _ in journal.unfinished(here)] == [path]
    assert list(journal.unfinished(elsewhere)) == []
    assert list(journal.unfinished(replace(here, name="another"))) == []
