"""The scripts that start and read an update, in a real shell."""

from __future__ import annotations

import os
import signal
import subprocess
import time

import pytest

from backends.model.findings import ProbeResult
from backends.model.update import (
    UpdateState,
    is_update_process,
    parse_reading,
    probe_update,
    start_update,
    to_plain_text,
)
from support.waiting import PATIENCE_S


@pytest.fixture
def log(tmp_path):
    return str(tmp_path / "the logs" / "1.log")


@pytest.fixture
def gate(tmp_path):
    """Provide a file whose removal ends `wait_for(gate)`."""
    path = tmp_path / "gate"
    path.touch()
    yield path
    path.unlink(missing_ok=True)


def wait_for(gate):
    return f"while [ -e '{gate}' ]; do sleep 0.05; done"


def start(update, log):
    return subprocess.run(start_update("alpha", update, log).argv, capture_output=True, text=True)


def read(log, offset=0):
    script = probe_update(log, offset).script
    ended = subprocess.run(["sh", "-c", script], capture_output=True, text=True)
    return parse_reading(ProbeResult(ended.returncode, ended.stdout))


def read_end(log):
    deadline = time.monotonic() + PATIENCE_S
    while (reading := read(log)).state is UpdateState.RUNNING:
        assert time.monotonic() < deadline
    return reading


def test_it_has_no_input_and_its_output_and_status_are_kept(log):
    assert read(log).state is UpdateState.ABSENT
    start("cat; echo 'a \"$b\"' && printf '\\377' >&2; exit 100", log)
    end = read_end(log)
    assert (end.exit_status, end.output) == (100, b'a "$b"\n\xff')
    assert read(log, 7).output == b"\xff"


def test_it_outlives_its_session_and_never_runs_twice(log, gate):
    update = f"{wait_for(gate)}; tr '\\0' ' ' </proc/$PPID/cmdline; echo"
    session = ["sh", "-c", '"$@"; kill -9 0', "sh", *start_update("alpha", update, log).argv]
    assert subprocess.run(session, start_new_session=True).returncode == -signal.SIGKILL
    assert start(update, log).returncode == 0
    assert "another update is still running" in start("true", f"{log}2").stderr
    assert read(log).state is UpdateState.RUNNING
    gate.unlink()
    [process] = os.fsdecode(read_end(log).output).splitlines()
    assert is_update_process(process)


def test_a_daemon_that_it_has_started_holds_up_nothing(log, gate):
    start(f"{wait_for(gate)} &", log)
    assert read_end(log).exit_status == 0
    assert start("true", f"{log}2").returncode == 0


def test_one_that_was_killed_has_no_result(log):
    start("kill -9 $PPID", log)
    assert read_end(log).state is UpdateState.LOST


@pytest.mark.parametrize("answer", ["", "ended \n", "ended 0\nA", "welcome\n"])
def test_a_damaged_answer_is_none(answer):
    assert parse_reading(ProbeResult(0, answer)) is None


def test_output_becomes_plain_text():
    assert to_plain_text(b"5%\r\x1b]0;title\x07\x1b[1;32m[ok]\x1b(B\x00 100%\r") == "[ok] 100%"
