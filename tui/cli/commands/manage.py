"""`vmferry manage`: let Pacemaker manage a VM again."""

from __future__ import annotations

from backends.model.change import ChangeKind
from tui.cli.runner.change import vm_command

manage = vm_command(
    "manage",
    ChangeKind.MANAGE,
    """Let Pacemaker start, stop and move VM again. This reverses `vmferry unmanage`.

    vmferry shows what Pacemaker would do immediately, and asks for confirmation.
    """,
    {"vmferry manage web1": "Let Pacemaker manage web1 again"},
)
