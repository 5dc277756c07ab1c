"""`vmferry unmanage`: keep Pacemaker from starting, stopping or moving a VM."""

from __future__ import annotations

from backends.model.change import ChangeKind
from tui.cli.runner.change import vm_command

unmanage = vm_command(
    "unmanage",
    ChangeKind.UNMANAGE,
    """Set is-managed=false on VM. Pacemaker still monitors it and reports failures.

    Use `maintenance` if it should not be monitored either.
    """,
    {"vmferry unmanage web1": "Pacemaker leaves web1 alone, even if it fails"},
)
