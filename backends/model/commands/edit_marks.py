"""Marks commands as edits: the parts of a conditional write, which `cib/editor.py` makes."""

from __future__ import annotations

from collections.abc import Iterable

from backends.model.plan import Command, Edit
from backends.model.replace import replace


def permanent(command: Command) -> Command:
    """Mark the command as a permanent edit."""
    return replace(command, edit=Edit())


def for_now(command: Command, cause: str | None = None, *, expires: bool = False) -> Command:
    """Mark the command as a temporary edit, which the operation reverts at its end. `expires`: or
    else Pacemaker, at an end date."""
    return replace(command, edit=Edit(lasts=False, cause=cause, expires=expires))


def together(write: str, edits: Iterable[Command]) -> tuple[Command, ...]:
    """Mark the commands as edits that take effect all at once, or not at all."""
    return tuple(replace(each, edit=replace(each.edit or Edit(), write=write)) for each in edits)
