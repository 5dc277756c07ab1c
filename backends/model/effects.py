"""What given commands do, read from their `Meaning` and `Edit`. `commands/` builds them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from backends.model.commands.resource_commands import HELD, MAINTENANCE
from backends.model.meaning import PROBES, Verb
from backends.model.plan import Command


def is_patch(command: Command) -> bool:
    return command.meaning.verb is Verb.PATCH


def moved_by(commands: Iterable[Command]) -> set[str]:
    return {vm for each in commands if each.edit for vm in each.edit.moves}


def probed_by(commands: Sequence[Command]) -> list[tuple[str, str | None]]:
    """Return the resources whose history these commands delete, each with its node; `None` for
    all."""
    probes = (each.meaning for each in commands if each.meaning.verb in PROBES)
    return [(resource, each.node) for each in probes for resource in each.resources]


def meta_changed_by(commands: Iterable[Command]) -> list[str]:
    """Return the resources whose meta attributes these commands set or delete."""
    changes = (each.meaning for each in commands if each.meaning.verb is Verb.SET_META)
    return [resource for each in changes for resource in each.resources]


def begins_maintenance(command: Command) -> bool:
    value = dict(command.meaning.settings).get(MAINTENANCE)
    return command.meaning.verb is Verb.SET_META and value in ("true", HELD)


def sets_migration_parameter(command: Command) -> bool:
    """Return whether `set_migration_parameter` has made the command."""
    return command.meaning.verb is Verb.SET_MIGRATION_PARAMETER
