"""`vmferry refresh`: have Pacemaker probe a VM or another resource again."""

from __future__ import annotations

from backends.model.change import ChangeKind
from tui.cli.runner.change import vm_command

refresh = vm_command(
    "refresh",
    ChangeKind.REFRESH,
    """Have Pacemaker forget the operation history and the failures of VM, or of another resource,
    and probe it on all nodes.

    A VM is put into maintenance mode for this, so its guest is not restarted. Asks first.
    """,
    {"vmferry refresh web1": "Let Pacemaker find web1 after it was migrated with virsh"},
)
