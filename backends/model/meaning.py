"""What a command does, as typed data. Decisions read this, and never the command's arguments."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct


class Verb(StrEnum):
    """The kind of change that a command makes. Journals store these values."""

    MOVE = "move"
    BAN = "ban"
    CLEAR = "clear"
    SET_CONSTRAINT = "set-constraint"
    SERIALIZE = "serialize"
    SET_META = "set-meta"
    SET_PARAMETER = "set-parameter"
    SET_OPERATION = "set-operation"
    SET_MIGRATION_PARAMETER = "set-migration-parameter"
    SET_OPTION = "set-option"
    SET_NODE_ATTRIBUTE = "set-node-attribute"
    WRITE_ELEMENT = "write-element"
    DELETE_ELEMENT = "delete-element"
    PATCH = "patch"
    REFRESH = "refresh"
    CLEAN_UP = "clean-up"
    CONFIRM_FENCING = "confirm-fencing"
    ABORT_JOB = "abort-job"
    POWER_OFF = "power-off"
    ENABLE_AUTOSTART = "enable-autostart"
    DISABLE_AUTOSTART = "disable-autostart"
    OTHER = "other"
    """A command for one node that no decision depends on, or a verb of a later version."""

    @classmethod
    def _missing_(cls, _value: object) -> Verb:
        return cls.OTHER


PROBES = frozenset({Verb.REFRESH, Verb.CLEAN_UP})
OPERATION_CHANGES = frozenset({Verb.SET_OPERATION, Verb.SET_MIGRATION_PARAMETER})
ELEMENT_CHANGES = frozenset({Verb.WRITE_ELEMENT, Verb.DELETE_ELEMENT})
_SIMPLE_CHANGES = frozenset(
    {Verb.MOVE, Verb.BAN, Verb.CLEAR}
    | {Verb.SET_META, Verb.SET_PARAMETER, Verb.SET_OPTION, Verb.SET_NODE_ATTRIBUTE}
)
CONFIGURATION_CHANGES = _SIMPLE_CHANGES.union(
    OPERATION_CHANGES, ELEMENT_CHANGES, {Verb.SET_CONSTRAINT, Verb.SERIALIZE, Verb.PATCH}
)
REPEATABLE = _SIMPLE_CHANGES | PROBES | {Verb.SET_CONSTRAINT}
"""The commands that may be sent again if their answer was lost."""


class Meaning(Struct, frozen=True, omit_defaults=True):
    """What a command does, and to which resources and node."""

    verb: Verb = Verb.OTHER
    resources: tuple[str, ...] = ()
    node: str | None = None
    """The node that the command is about, if there is exactly one."""
    settings: tuple[tuple[str, str | None], ...] = ()
    """The names that the command sets, with their values. `None` deletes a name."""
    name: str = ""
    """The id of a CIB element, or the name of a libvirt domain."""
    tag: str = ""
    """The tag of the CIB element, for the verbs of `ELEMENT_CHANGES`."""
