"""`vmferry start`: start a VM that was shut down."""

from __future__ import annotations

from backends.model.change import ChangeKind
from tui.cli.runner.change import vm_command

start = vm_command(
    "start",
    ChangeKind.START,
    """Start VM or another resource, and wait until it runs.

    Removes the target role that keeps it stopped. Shows what else Pacemaker would do, and asks
    first.
    """,
    {"vmferry start staging": "Start staging where Pacemaker places it"},
)
