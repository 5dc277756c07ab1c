"""What each kind of installation must be able to do."""

import json
import re
import subprocess

from support.install.machine import ENVIRONMENT
from support.terminal import Terminal


def migrate_with_progress(lab, vmferry, target, *options):
    """Move web1, and return what was printed. `vmferry`: the words that start it."""
    before = lab.guest("web1")
    command = [*vmferry, "migrate", "web1", target, "--yes", "--json", *options]
    moved = subprocess.run(command, input="", capture_output=True, text=True, env=ENVIRONMENT)
    assert moved.returncode == 0, moved.stdout + moved.stderr
    assert re.search(r'"remaining_bytes": [1-9]', moved.stdout), moved.stdout
    assert lab.where("web1") == target
    after = lab.wait_guest("web1", after_ticks=before.ticks + 2)
    assert (after.boot_id, after.boots) == (before.boot_id, before.boots)
    return [json.loads(line) for line in moved.stdout.splitlines()]


def open_board(vmferry):
    with Terminal([*vmferry, "alpha"], ENVIRONMENT) as terminal:
        terminal.until_sees("web1")
        terminal.until_sees("quorum")
        terminal.type("q")
        assert terminal.end() == 0
