"""Work that an earlier run left unfinished is reported first, and finished first."""

from __future__ import annotations

import errno
import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path

import pytest

from backends.analysis.op_history import calls
from backends.clusters.simulated import SimulatedBackend
from backends.journal.format import Entry
from backends.journal.intents import MoveIntent, UnstandbyIntent
from backends.journal.store import Journal, JournalEntry
from backends.model.commands import constraint_commands
from support.cli.fixtures import Vmferry
from support.cli.scene import calm, end_of, on
from support.cli.terminal import on_terminal
from support.workflow_helpers import is_clearing, written


def leave_open(backend: SimulatedBackend, journal: Journal, vm_id: str, target: str) -> None:
    """As if vmferry had been killed right after it told a VM to move."""
    vm = end_of(backend).vm(vm_id)
    assert vm is not None
    intent = MoveIntent(
        cluster="demo", vm=vm_id, source=vm.node, target=target, at=time.time(), calls=calls(vm)
    )
    act = journal.create_entry(intent)
    command = constraint_commands.move(vm_id, target)
    act.note("moving", command.purpose, command=str(command))
    act.release()
    backend.world.execute(command.argv)


@pytest.fixture
def journal(home: Path) -> Journal:
    return Journal(home / ".local/state/vmferry/acts")


@contextmanager
def full_disk(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    def fsync(_: int) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    with monkeypatch.context() as patch:
        patch.setattr("os.fsync", fsync)
        yield


def opened(home: Path) -> int:
    return len(list((home / ".local/state/vmferry/acts").glob("*.jsonl")))


@pytest.mark.parametrize(
    "args",
    [["migrate", "web2", "charlie"], ["clear", "web2"], ["evacuate", "charlie"]],
    ids=" ".join,
)
def test_with_yes_what_was_left_open_is_finished_first(
    vmferry: Vmferry, journal: Journal, home: Path, args: list[str]
) -> None:
    backend = calm()
    leave_open(backend, journal, "web1", "bravo")
    ended = vmferry(*args, "--yes", on=backend)
    assert ended.code == 0, ended.err
    said = ended.err.splitlines()
    assert said[0] == "an earlier run was moving web1 from alpha to bravo: finishing that first"
    assert "web1 is now running on bravo: " in ended.err
    assert is_clearing(written(backend)[0], "web1")
    assert opened(home) == 0


@pytest.mark.parametrize("lines_that_fit", [1, 2, 3, 4])
def test_a_disk_that_fills_up_in_the_middle_says_what_is_left_in_the_cluster(
    vmferry: Vmferry, home: Path, monkeypatch: pytest.MonkeyPatch, lines_that_fit: int
) -> None:
    backend, written = calm(), 0
    write = JournalEntry.write

    def write_while_there_is_room(entry: JournalEntry, *entries: Entry) -> None:
        nonlocal written
        written += 1
        with nullcontext() if written <= lines_that_fit else full_disk(monkeypatch):
            write(entry, *entries)

    monkeypatch.setattr(JournalEntry, "write", write_while_there_is_room)
    ended = vmferry("migrate", "web1", "bravo", "--yes", on=backend)
    assert ended.code == 2
    assert "the journal cannot be written: [Errno 28]" in ended.err
    left = [c.id for vm in end_of(backend).vms for c in vm.constraints]
    assert all(constraint in ended.err for constraint in left)
    assert bool(left) == (lines_that_fit > 2)
    monkeypatch.undo()
    monkeypatch.setenv("HOME", str(home))
    ended = vmferry("clear", "web2", "--yes", on=backend)
    assert ended.code == 0 and opened(home) == 0
    assert not [c.id for vm in end_of(backend).vms for c in vm.constraints]


def test_without_a_word_of_consent_it_is_told_and_left(
    vmferry: Vmferry, journal: Journal, home: Path
) -> None:
    backend = calm()
    leave_open(backend, journal, "web1", "bravo")
    ended = vmferry("clear", "web2", on=backend)
    assert "an earlier run was interrupted while moving web1 from alpha to bravo" in ended.err
    assert (written(backend), opened(home)) == ([], 1)


def test_a_move_that_is_to_be_aborted_is_not_waited_for_but_closed(
    vmferry: Vmferry, journal: Journal, home: Path
) -> None:
    backend = calm(5)
    guest = backend.world.guest("web1")
    guest.dirty_rate_bytes_per_s, guest.migrate_to_timeout_s = 64e9, 3600.0
    leave_open(backend, journal, "web1", "bravo")
    backend.world.advance(5)
    ended = vmferry("abort", "web1", "--yes", on=backend)
    assert ended.code == 0, ended.err
    assert on(backend, "alpha") >= {"web1"} and opened(home) == 0


def test_what_cannot_be_finished_is_told_and_does_not_stand_in_the_way(
    vmferry: Vmferry, journal: Journal
) -> None:
    backend = calm()
    backend.world.guest("web1").on_fail = None
    backend.world.fail_next_migration("web1")
    leave_open(backend, journal, "web1", "bravo")
    ended = vmferry("migrate", "web2", "charlie", "--yes", on=backend)
    assert ended.code == 0, ended.err
    assert "that failed" in ended.err and "restarted" in ended.err


def test_asked_on_a_terminal_enter_finishes_it_and_no_leaves_it(home: Path) -> None:
    acts = Journal(home / ".local/state/vmferry/acts")
    intent = UnstandbyIntent(cluster="demo", node="alpha", at=time.time())
    acts.create_entry(intent).release()
    for typed, left in (("n\n", 1), ("\n", 0)):
        with on_terminal(home, "clear", "web1") as terminal:
            terminal.until_writes("taking alpha out of standby. Finish that first? [Y/n] ")
            terminal.type(typed)
            assert terminal.end() == 0
        assert opened(home) == left


def test_abort_does_not_wait_for_the_other_moves_of_an_interrupted_run(vmferry, journal):
    backend = calm()
    leave_open(backend, journal, "web2", "charlie")
    leave_open(backend, journal, "web1", "bravo")
    backend.world.guest("web1").memory_bytes = 32 << 30
    backend.world.advance(2)
    ended = vmferry("abort", "web1", "--yes", on=backend)
    assert ended.code == 0 and "web1" in on(backend, "alpha"), ended.err
    assert "moving web2" in vmferry("clear", "web1", "--yes", on=backend).err
