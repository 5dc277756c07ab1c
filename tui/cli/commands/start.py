"""`vmferry start`: start a VM that was shut down."""

from __future__ import annotations

from backends.model.change import ChangeKind
from tui.cli.runner.change import vm_command

start = vm_command(
    "start",
    ChangeKind.START,
    """Start VM or another resource, and wait until it is running.

    This removes the target-role that keeps it stopped. vmferry shows what else Pacemaker would do,
    and asks for confirmation.
    """,
    {"vmferry start staging": "Start the VM staging wherever Pacemaker places it"},
)
