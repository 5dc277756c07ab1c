"""The board can be stopped and continued at any moment, and leaves a usable terminal."""

import os
import shlex
import signal
import sys
from pathlib import Path

import psutil
import pytest

from lab.system import wait
from support.terminal import Terminal
from support.waiting import PATIENCE_S
from tui.cli.exits import ExitCode

DEMO = ("demo", "--seed", "1", "--scenario", "calm", "--nodes", "3", "--vms", "12")
VMFERRY = str(Path(sys.executable).with_name("vmferry"))
CARD = "● web1"
STOPPED_IN_A_WRITE = """
import queue, signal
from tui.cli import main
put = queue.Queue._put
def put_and_stop(self, item):  # the queue's lock is held here
    put(self, item)
    if isinstance(item, str) and "web1" in item:
        queue.Queue._put = put
        signal.raise_signal(signal.SIGTSTP)
queue.Queue._put = put_and_stop
main()
"""


@pytest.fixture
def environment(tmp_path):
    return {"HOME": str(tmp_path), "PATH": os.environ["PATH"], "PS1": "shell> "}


def _until_stopped(terminal, process):
    def is_stopped():
        terminal.read(0.1)
        return process.status() == psutil.STATUS_STOPPED

    wait(is_stopped, PATIENCE_S, "the board is stopped")
    terminal.quiet(0.1)
    terminal.screen.reset()


def test_a_stop_in_the_middle_of_a_write_does_not_hang(environment):
    with Terminal([sys.executable, "-c", STOPPED_IN_A_WRITE, *DEMO], environment) as terminal:
        board = psutil.Process(terminal.process.pid)
        _until_stopped(terminal, board)
        assert terminal.echoes
        board.resume()
        terminal.until_sees(CARD)
        terminal.type("q")
        assert terminal.end() == 0


@pytest.mark.parametrize("stop", [signal.SIGTSTP, signal.SIGSTOP], ids=["SIGTSTP", "SIGSTOP"])
def test_a_stopped_board_ends_on_sigterm_and_restores_the_terminal(environment, stop):
    with Terminal([VMFERRY, *DEMO], environment) as terminal:
        terminal.until_sees(CARD)
        board = psutil.Process(terminal.process.pid)
        board.send_signal(stop)
        _until_stopped(terminal, board)
        board.terminate()
        board.resume()
        assert terminal.end() == ExitCode.INTERRUPTED
        assert terminal.echoes


def test_a_stopped_board_ends_when_its_terminal_is_closed(environment):
    with Terminal([VMFERRY, *DEMO], environment) as terminal:
        terminal.until_sees(CARD)
        terminal.process.send_signal(signal.SIGTSTP)
        _until_stopped(terminal, psutil.Process(terminal.process.pid))
        assert terminal.hang_up() == ExitCode.INTERRUPTED


@pytest.mark.parametrize("stop", [signal.SIGTSTP, signal.SIGSTOP], ids=["SIGTSTP", "SIGSTOP"])
def test_after_bg_the_board_waits_for_fg_and_then_takes_keys(environment, stop):
    with Terminal(["bash", "--norc", "-i"], environment) as shell:
        shell.type(f"{shlex.join([VMFERRY, *DEMO])}\n")
        shell.until_sees(CARD)
        (board,) = psutil.Process(shell.process.pid).children()
        board.send_signal(stop)
        shell.until_writes("Stopped")
        shell.type("bg; wait %1; echo waits $?\n")
        shell.until_writes(f"waits {128 + signal.SIGTTOU}")
        shell.screen.reset()
        shell.type("fg; echo ended $?\n")
        shell.until_sees(CARD)
        shell.type("q")
        shell.until_writes("ended 0")
