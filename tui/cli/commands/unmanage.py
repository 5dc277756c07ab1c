"""`vmferry unmanage`: keep Pacemaker from starting, stopping or moving a VM."""

from __future__ import annotations

from backends.model.change import ChangeKind
from tui.cli.runner.change import vm_command

unmanage = vm_command(
    "unmanage",
    ChangeKind.UNMANAGE,
    """Stop Pacemaker from starting, stopping or moving VM, by setting is-managed=false.

    Pacemaker still monitors the VM and reports failures. To turn off monitoring as well, use
    `vmferry maintenance`.
    """,
    {"vmferry unmanage web1": "Have Pacemaker leave web1 alone, even if it fails"},
)
