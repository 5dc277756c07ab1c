"""What each kind of installation must be able to do."""

import json
import re
import subprocess

from support.engine.aftermath import configuration
from support.install.machine import ENVIRONMENT
from support.mouse import drag
from support.terminal import Terminal


def migrate_with_progress(lab, vmferry, target, *options):
    """Move web1, and return what was printed. `vmferry`: the words that start it."""
    before = lab.guest("web1")
    command = [*vmferry, "migrate", "web1", target, "--yes", "--json", *options]
    moved = subprocess.run(command, input="", capture_output=True, text=True, env=ENVIRONMENT)
    assert moved.returncode == 0, moved.stdout + moved.stderr
    assert re.search(r'"remaining_bytes": [1-9]', moved.stdout), moved.stdout
    _assert_runs_on(lab, target, before)
    return [json.loads(line) for line in moved.stdout.splitlines()]


def drag_on_the_board(lab, board, target, environment=ENVIRONMENT):
    """Drag web1 with the mouse, and quit. `board`: the words that open the board on the lab."""
    before, configured = lab.guest("web1"), configuration(lab)
    assert lab.where("web1") != target
    with Terminal(board, environment) as terminal:
        drag(terminal, "web1", target)
        terminal.type("q")
        assert terminal.end() == 0
    assert "Traceback" not in terminal.written
    _assert_runs_on(lab, target, before)
    assert configuration(lab) == configured


def _assert_runs_on(lab, node, before):
    assert lab.where("web1") == node
    after = lab.wait_guest("web1", after_ticks=before.ticks + 2)
    assert (after.boot_id, after.boots) == (before.boot_id, before.boots)
