"""While a VM migrates, vmferry is quit, loses its pseudo-terminal, or meets a bug."""

from __future__ import annotations

import json
import re
import signal
import stat
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from support.paths import ROOT, TESTS
from support.terminal import Terminal
from support.waiting import PATIENCE_S, until

TYPED = "hunter2"
RESCUED = {"reboots": 0, "migrates": False, "clean": True}
LEFT = {"reboots": 0, "migrates": True, "clean": False}


def start(home: Path, failing: str, *words: str) -> Terminal:
    program = TESTS / "support/cli/failing_board.py"
    argv = [sys.executable, program, failing, *words, "--log", home / "log", "some-host"]
    environment = {"HOME": str(home), "PYTHONPATH": str(ROOT), "TYPED": TYPED}
    return Terminal(argv, environment)


@contextmanager
def migrating(home: Path, failing: str = "handler") -> Iterator[Terminal]:
    with start(home, failing) as terminal:
        terminal.until_sees("web1")
        terminal.type("/web1\rmbr\r")
        terminal.until_sees("d Details")
        terminal.until_sees("Cancel")
        terminal.type("\r")
        terminal.until(lambda text: re.search(r"[▇▁] bravo +[1-9]\d?%", text), "a copy")
        yield terminal


@contextmanager
def migrating_by_command(home: Path) -> Iterator[Terminal]:
    with start(home, "nothing", "migrate", "--yes", "web1", "bravo") as terminal:
        terminal.until(lambda text: re.search(r"web1 .*\b[1-9]\d? ?%", text), "a copy")
        yield terminal


def read_cluster(home: Path) -> object:
    return json.loads((home / "cluster.json").read_text())


@pytest.mark.parametrize("handler", [signal.SIG_DFL, signal.SIG_IGN], ids=["SIGHUP", "nohup"])
async def test_a_copy_that_fails_after_a_hang_up_is_rescued(home, handler):
    before = signal.signal(signal.SIGHUP, handler)
    try:
        with migrating(home) as terminal:
            terminal.close()
            await until(lambda: "only what is under way" in (home / "log").read_text(), "noticed")
            terminal.process.send_signal(signal.SIGHUP)
            terminal.process.send_signal(signal.SIGUSR2)
            assert terminal.process.wait(timeout=PATIENCE_S) == 130
    finally:
        signal.signal(signal.SIGHUP, before)
    assert read_cluster(home) == RESCUED
    assert "Traceback" not in (home / "log").read_text()


@pytest.mark.parametrize("part", ["handler", "render", "worker"])
def test_a_bug_costs_no_supervision_and_shows_no_variables(home, part):
    with migrating(home, part) as terminal:
        terminal.process.send_signal(signal.SIGUSR1)
        terminal.until_writes("will start nothing new")
        assert terminal.echoes
        terminal.process.send_signal(signal.SIGUSR2)
        assert terminal.end() == 1
    assert read_cluster(home) == RESCUED
    saved = home / ".local/state/vmferry/last-bug.txt"
    printed = terminal.written.rpartition("\x1b[?1049l")[2]
    assert "a bug in vmferry: ZeroDivisionError" in printed and str(saved) in printed
    assert len(printed.splitlines()) < 9 and TYPED not in terminal.written
    assert stat.S_IMODE(saved.stat().st_mode) == 0o600
    for text in (saved.read_text(), (home / "log").read_text()):
        assert "raise ZeroDivisionError" in text and TYPED not in text


def test_the_wait_without_a_screen_can_be_ended(home):
    with migrating(home) as terminal:
        terminal.process.send_signal(signal.SIGHUP)
        terminal.until_writes("will start nothing new")
        terminal.process.send_signal(signal.SIGINT)
        assert terminal.end() == 130
    assert "web1 still has on-fail=block" in terminal.written
    assert read_cluster(home) == LEFT


@pytest.mark.parametrize("front_end", [migrating, migrating_by_command])
async def test_sigterm_waits_for_the_migration_even_if_sighup_follows(home, front_end):
    with front_end(home) as terminal:
        terminal.process.terminate()
        terminal.close()
        await until(lambda: "only what is under way" in (home / "log").read_text(), "noticed")
        terminal.process.send_signal(signal.SIGUSR2)
        assert terminal.process.wait(timeout=PATIENCE_S) == 130
    assert read_cluster(home) == RESCUED


@pytest.mark.parametrize("front_end", [migrating, migrating_by_command])
def test_a_copy_that_fails_after_ctrl_c_is_rescued(home, front_end):
    with front_end(home) as terminal:
        terminal.type("\x03")
        terminal.until_writes("will start nothing new")
        terminal.process.send_signal(signal.SIGUSR2)
        assert terminal.end() == 130
    assert read_cluster(home) == RESCUED


def test_a_copy_that_fails_after_quitting_is_rescued(home):
    with migrating(home) as terminal:
        terminal.type("q")
        terminal.until_sees("Wait and quit")
        terminal.type("q")
        terminal.until_writes("will start nothing new")
        assert terminal.echoes
        terminal.process.send_signal(signal.SIGHUP)
        terminal.process.send_signal(signal.SIGUSR2)
        assert terminal.end() == 0
    assert read_cluster(home) == RESCUED


@pytest.mark.parametrize("front_end", [migrating, migrating_by_command])
def test_a_second_ctrl_c_leaves_at_once(home, front_end):
    with front_end(home) as terminal:
        terminal.type("\x03")
        terminal.until_writes("will start nothing new")
        terminal.type("\x03")
        assert terminal.end() == 130
    assert "continues to migrate web1" in terminal.written
    assert read_cluster(home) == LEFT


async def test_a_command_rescues_a_copy_that_fails_after_a_hang_up(home):
    with migrating_by_command(home) as terminal:
        terminal.close()
        await until(lambda: "only what is under way" in (home / "log").read_text(), "noticed")
        terminal.process.send_signal(signal.SIGHUP)
        terminal.process.send_signal(signal.SIGUSR2)
        assert terminal.process.wait(timeout=PATIENCE_S) == 130
    assert read_cluster(home) == RESCUED
    assert "Traceback" not in (home / "log").read_text()


def test_the_wait_of_a_command_can_be_ended(home):
    with migrating_by_command(home) as terminal:
        terminal.process.send_signal(signal.SIGHUP)
        terminal.until_writes("will start nothing new")
        terminal.process.send_signal(signal.SIGINT)
        assert terminal.end() == 130
    assert "web1 still has on-fail=block" in terminal.written
    assert read_cluster(home) == LEFT
