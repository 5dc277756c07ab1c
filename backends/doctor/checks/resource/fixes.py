"""Fixes that change the settings of one VM, whatever template the VM uses."""

from __future__ import annotations

import shlex

from backends.doctor.resources import ConfiguredOperation, Resource
from backends.model.commands import op_commands, resource_commands
from backends.model.findings import Fix


def set_operation(resource: Resource, name: str, **options: str) -> tuple[Fix, ...]:
    """Change the VM's own operation, or add one with all options of its template's.

    If the VM cannot have an operation of its own, the fix is a description without a command.
    """
    written = resource.written_operations.get(name, ConfiguredOperation())
    if written.own is None:
        told = " ".join(f"{key}={value}" for key, value in options.items())
        line = f"{told} for {name} of {resource.id}: in the operation that it shares with others"
        return (Fix((line,)),)
    entry = {
        "id": f"{resource.id}-{name}-interval-0s",
        "name": name,
        "interval": written.attributes.get("interval", "0s"),
        **dict(written.own),
        **options,
    }
    return Fix.of(op_commands.set_operation(resource.id, entry))


def set_for_migrations(
    resource: Resource, name: str, value: str, *, is_stopped: bool = False
) -> tuple[Fix, ...]:
    """Set a parameter that migrations use.

    A stopped VM gets it on the resource, since pcs drops the parameters of an operation that it
    updates. That would restart a running VM, which gets it on `migrate_to` if possible. A value
    that is on `migrate_to` already overrides the resource's, and is changed there.
    """
    written = resource.written_operations.get("migrate_to", ConfiguredOperation())
    ids = written.parameter_ids.get(name)
    if written.own and (ids is not None or not is_stopped):
        return Fix.of(
            op_commands.set_migration_parameter(resource.id, written.own, name, value, ids)
        )
    if ids is not None:
        return set_operation(resource, "migrate_to", **{name: value})
    return Fix.of(resource_commands.set_parameter(resource.id, name, value), restarts=True)


def delete_parameter(resource: Resource, name: str) -> Fix:
    words = ("crm_resource", "--resource", resource.id, "--delete-parameter", name)
    return Fix((shlex.join(words),), restarts=True)


def edit_definition(resource: Resource, change: str) -> Fix:
    """Describe a change of the domain's XML, with where to make it and when it takes effect."""
    where = resource.config or "libvirt's definition"
    restart = shlex.join(("vmferry", "restart", resource.id))
    return Fix(
        (change, f"# edit {where} on every node; it needs a restart of the guest: {restart}")
    )
