"""Output of other programs on the terminal does not stay on the board."""

import os
import signal
import sys
from pathlib import Path

import pytest

from lab.system import wait
from support.terminal import Terminal
from support.waiting import PATIENCE_S

OPEN = """
import sys
import tui.app
from tui.cli import main
tui.app.REDRAW_S = float(sys.argv.pop(1))
main()
"""
DEMO = ("demo", "--seed", "1", "--scenario", "calm", "--nodes", "3", "--vms", "12", "--speed", "1")


@pytest.fixture
def open_board(tmp_path):
    terminals = []

    def start(redraw_s=1e6):
        argv = [sys.executable, "-c", OPEN, str(redraw_s), *DEMO]
        terminal = Terminal(argv, {"HOME": str(tmp_path), "PYTHONPATH": str(Path.cwd())})
        terminals.append(terminal.__enter__())
        terminal.until_sees("● web1")
        terminal.quiet(0.3)
        return terminal

    yield start
    for terminal in terminals:
        terminal.__exit__(None, None, None)


def _overwrite(terminal):
    for line in range(1, terminal.screen.lines + 1):
        terminal.screen.cursor_position(line, 1)
        terminal.screen.draw("X" * terminal.screen.columns)


def _is_whole(text):
    return "XX" not in text and "● web1" in text


@pytest.mark.parametrize("key", ["r", "\x0c"], ids=["r", "ctrl+l"])
def test_the_board_is_whole_again_after_a_key(open_board, key):
    board = open_board()
    _overwrite(board)
    board.type(key)
    board.until(_is_whole, "the whole board")


def test_the_board_is_whole_again_by_itself(open_board):
    board = open_board(redraw_s=3)
    _overwrite(board)
    board.until(_is_whole, "the whole board")


def test_the_board_is_whole_again_after_a_stop_and_fg(open_board):
    board = open_board()
    pid = board.process.pid
    os.kill(pid, signal.SIGTSTP)

    def is_stopped():
        board.read(0.1)  # or it waits for its terminal
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "T"

    wait(is_stopped, PATIENCE_S, "it is stopped")
    board.quiet(0.1)
    _overwrite(board)
    os.kill(pid, signal.SIGCONT)
    board.until(_is_whole, "the whole board")
