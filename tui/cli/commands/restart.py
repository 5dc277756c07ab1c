"""`vmferry restart`: shut a VM down and start it again."""

from __future__ import annotations

from backends.model.change import ChangeKind
from tui.cli.runner.change import vm_command

restart = vm_command(
    "restart",
    ChangeKind.RESTART,
    """Shut VM down, and start it again. This reboots its guest.

    VM can also be another resource, a group or a clone.

    vmferry shows which other guests would be stopped because they depend on VM, and asks for
    confirmation.
    """,
    {"vmferry restart web1 --dry-run": "Show which other VMs would be stopped"},
)
