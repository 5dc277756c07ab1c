"""`vmferry manage`: let Pacemaker manage a VM again."""

from __future__ import annotations

from backends.model.change import ChangeKind
from tui.cli.runner.change import vm_command

manage = vm_command(
    "manage",
    ChangeKind.MANAGE,
    """Undo `unmanage`: Pacemaker starts, stops and moves VM again.

    Shows what Pacemaker would do at once, and asks first.
    """,
    {"vmferry manage web1": "Let Pacemaker manage web1 again"},
)
