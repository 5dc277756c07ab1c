"""Every VM needs a recurring monitor. Pacemaker adds none by itself."""

from __future__ import annotations

from collections.abc import Iterator

from backends.doctor.check import Check
from backends.doctor.context import CheckContext
from backends.doctor.resources import Resource
from backends.model.commands import op_commands
from backends.model.findings import Finding, Fix, State, Topic
from backends.model.impact import HARMLESS

_CHECK = "monitor"


def judge(context: CheckContext) -> Iterator[Finding]:
    for vm, resource in context.vms:
        # Pacemaker monitors a guest node through its connection.
        if not resource.is_monitored and "remote-node" not in resource.meta:
            trait = "has no recurring monitor, or that is disabled"
            yield Finding(
                Topic.RESOURCE,
                _CHECK,
                State.WARNING,
                f"it {trait}",
                "if the guest dies, Pacemaker still reports it as started, and does not restart "
                "it. With a monitor, it also restarts a guest that was shut down from inside",
                vm=vm.id,
                fixes=_advise(resource),
                impact=HARMLESS,
                trait=trait,
            )


def _advise(resource: Resource) -> tuple[Fix, ...]:
    is_shared = any(each.own is None for each in resource.written_operations.values())
    if is_shared or "monitor" in resource.operations:
        return (Fix((f"# give {resource.id} an enabled monitor with interval=10s timeout=30s",)),)
    entry = {"id": f"{resource.id}-monitor-interval-10s", "name": "monitor", "interval": "10s"}
    return Fix.of(op_commands.set_operation(resource.id, entry | {"timeout": "30s"}))


CHECK = Check(Topic.RESOURCE, _CHECK, judge)
