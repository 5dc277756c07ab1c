"""Commands that set a resource's parameters and meta attributes, such as maintenance mode."""

from __future__ import annotations

from backends.model.commands.edit_marks import for_now, permanent, together
from backends.model.meaning import Meaning, Verb
from backends.model.plan import Command
from backends.model.record import ALLOW_MIGRATE
from backends.model.replace import replace

MAINTENANCE = "maintenance"
HELD = "TRUE"
"""The value of `maintenance` in a hold. Pacemaker ignores its case, and other tools write `true`,
so it shows when a colleague puts a held resource into maintenance mode."""


def set_meta(vm: str, name: str, value: str) -> Command:
    """Set a meta attribute of a resource."""
    words = ("--meta", "--set-parameter", name, "--parameter-value", value)
    return Command(
        ("crm_resource", "--resource", vm, *words),
        f"set {name}={value} on {vm}",
        meaning=Meaning(Verb.SET_META, (vm,), settings=((name, value),)),
    )


def delete_meta(vm: str, name: str) -> Command:
    """Remove a meta attribute of a resource."""
    words = ("--meta", "--delete-parameter", name)
    return Command(
        ("crm_resource", "--resource", vm, *words),
        f"remove {name} from {vm}",
        meaning=Meaning(Verb.SET_META, (vm,), settings=((name, None),)),
    )


def restore_meta(vm: str, name: str, before: str | None) -> Command:
    """Set a meta attribute back to `before`; `None` removes it."""
    return delete_meta(vm, name) if before is None else set_meta(vm, name, before)


def set_maintenance(vm: str) -> Command:
    """Put the VM into maintenance: Pacemaker no longer starts, stops or moves it."""
    command = set_meta(vm, MAINTENANCE, "true")
    return replace(command, purpose=f"put {vm} into maintenance mode")


def restore_maintenance(vm: str, before: str | None) -> Command:
    """Set its maintenance attribute back to `before`; `None` removes it."""
    command = restore_meta(vm, MAINTENANCE, before)
    return replace(command, purpose=f"take {vm} out of maintenance mode")


def hold(resource: str, cause: str, why: str = "", *, expires: bool = True) -> Command:
    """Put a resource into maintenance mode temporarily, on behalf of the resource `cause`. Without
    `expires` it gets no end date, nor do the other holds for its sake."""
    command = replace(
        set_meta(resource, MAINTENANCE, HELD), purpose=set_maintenance(resource).purpose + why
    )
    return for_now(command, cause, expires=expires)


def release(resource: str, before: str | None) -> Command:
    """End a `hold`. If a colleague has written the attribute since, that value stays."""
    return permanent(restore_maintenance(resource, before))


def forbid_migration(vm: str) -> Command:
    """Let Pacemaker move the VM only by a restart, until the operation reverts that. As part of a
    named write, it is never sent without its record."""
    purpose = f"set {ALLOW_MIGRATE}=false on {vm} until it has moved"
    command = replace(set_meta(vm, ALLOW_MIGRATE, "false"), purpose=purpose)
    return together("restart", [for_now(command)])[0]


def set_parameter(vm: str, name: str, value: str) -> Command:
    """Change a parameter of the agent. Pacemaker restarts the VM if it is running."""
    words = ("--set-parameter", name, "--parameter-value", value)
    return Command(
        ("crm_resource", "--resource", vm, *words),
        f"set the agent parameter {name}={value} of {vm}",
        meaning=Meaning(Verb.SET_PARAMETER, (vm,), settings=((name, value),)),
    )
