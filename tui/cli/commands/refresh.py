"""`vmferry refresh`: have Pacemaker probe a VM or another resource again."""

from __future__ import annotations

from backends.model.change import ChangeKind
from tui.cli.runner.change import vm_command

refresh = vm_command(
    "refresh",
    ChangeKind.REFRESH,
    """Clear the operation history and the failures of VM, or of another resource, and have
    Pacemaker probe it on all nodes.

    A VM is put into maintenance mode during the refresh, so that its guest is not restarted.
    vmferry asks for confirmation first.
    """,
    {"vmferry refresh web1": "Let Pacemaker find web1 after it was migrated with virsh"},
)
