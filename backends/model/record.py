"""What an operation has set on a resource for a while, as the cluster itself records it.

The record is written and removed together with what it describes. So any vmferry can show it and
take it back, without the journal of the operator who wrote it.
"""

from __future__ import annotations

from datetime import UTC, datetime
from enum import StrEnum

from msgspec import Struct

from backends.model.replace import replace

MAINTENANCE = "maintenance"
ALLOW_MIGRATE = "allow-migrate"
ON_FAIL = "on-fail"
TARGET_ROLE = "target-role"
SIGN_EVERY_S = 5.0
"""How often a running operation gives a sign of life."""
ABANDONED_AFTER_S = 20.0
"""An operation without a sign of life for this long counts as abandoned."""
RENEWED_WITHIN_S = 90.0
"""A running operation moves the end date of its settings on once that is this near."""


class Life(StrEnum):
    """Whether the operation that wrote a record is still running."""

    NOT_ASKED = "not asked"
    RUNNING = "running"
    ABANDONED = "abandoned"
    UNKNOWN = "unknown"


class Setting(Struct, frozen=True):
    """A meta attribute of the resource, or an option of one of its operations."""

    name: str
    value: str
    before: str | None = None
    """The value to restore; `None` removes it. If a colleague has written a meta attribute since,
    this is the colleague's value."""
    operation: str | None = None
    """The id of the operation; `None` for a meta attribute."""
    cause: str | None = None
    """Of a meta attribute: the resource for whose sake it is set."""
    action: str | None = None
    """The name of the operation, if its id does not contain it. crmsh may change the id."""
    place: str | None = None
    """`meta_attributes` for an option that stands in a set of its own within the operation. A
    colleague's value, which is an attribute of the operation, can be told from that."""
    until: str | None = None
    """When Pacemaker ends it by itself. In ISO 8601, by the cluster's clock."""

    @property
    def key(self) -> tuple[str, str | None]:
        return self.name, self.operation

    @property
    def is_apart(self) -> bool:
        """Whether it stands in a set of its own."""
        return self.place is not None or self.until is not None


class Unreadable(Struct, frozen=True):
    """Why this release has to leave a record alone."""

    reason: str
    is_later: bool = False
    """Whether a later release wrote it. Otherwise it is damaged."""


class Displaced(Struct, frozen=True):
    """A VM's own `cli-prefer` constraint, while that of a move has its id."""

    xml: str
    node: str | None
    expires: str | None = None
    is_custom: bool = False
    score: int | None = None
    """As in `Constraint`."""


class Record(Struct, frozen=True):
    resource: str
    run: str
    """Identifies the operation."""
    by: str
    """Such as `root@jump1`."""
    since: str
    """In ISO 8601, by the operator's clock."""
    settings: tuple[Setting, ...] = ()
    prefers: str | None = None
    """The node that the constraint of its move names."""
    life: Life = Life.NOT_ASKED
    unreadable: Unreadable | None = None
    """If this is set, `settings` and `prefers` are not known."""
    evacuates: str | None = None
    """The node that the operation is emptying. The scheduler's inputs keep this for a failback."""
    displaced: Displaced | None = None
    """The preference that is put back in place of the constraint of its move."""
    bans: tuple[str, ...] = ()
    """The ids of the bans of its move. They are not stored in the record, but end with it."""
    bans_until: str | None = None
    """When Pacemaker ends those bans by itself."""
    has_expired: bool = False
    """Whether the end date of its settings has passed, so that they are no longer in force."""

    @property
    def key(self) -> tuple[str, str]:
        return self.resource, self.run

    @property
    def is_abandoned(self) -> bool:
        """Whether another operation may revert it."""
        return self.life is Life.ABANDONED and self.unreadable is None

    @property
    def is_left_constraint(self) -> bool:
        """Whether its operation has ended, and has left only a constraint on the resource."""
        return self.is_abandoned and not self.settings

    @property
    def until(self) -> str | None:
        """When Pacemaker ends those of its settings and bans that have a date."""
        ends = (self.bans_until, *(each.until for each in self.settings))
        return min(filter(None, ends), default=None)

    @property
    def in_force(self) -> tuple[Setting, ...]:
        return tuple(each for each in self.settings if not (self.has_expired and each.until))

    @property
    def maintenance(self) -> Setting | None:
        return next((each for each in self.in_force if each.name == MAINTENANCE), None)

    @property
    def forbids_migration(self) -> bool:
        """Whether it makes Pacemaker restart the VM wherever that moves."""
        return any(each.name == ALLOW_MIGRATE for each in self.settings)

    @property
    def is_of_release(self) -> bool:
        """Whether its resource is half removed. No other operation unmanages one for a while."""
        return any(each.name == "is-managed" for each in self.settings)

    @property
    def cause(self) -> str:
        """The resource for whose sake this one is in maintenance mode; otherwise itself."""
        return (self.maintenance and self.maintenance.cause) or self.resource


def format_date(at: float) -> str:
    """Return an end date for these epoch seconds. Such dates can be compared as text."""
    return f"{datetime.fromtimestamp(at, UTC):%Y-%m-%dT%H:%M:%SZ}"


def at_time(record: Record, now: float) -> Record:
    """Return the record as it is at these epoch seconds of the cluster's clock."""
    has_expired = any(each.until and each.until <= format_date(now) for each in record.settings)
    return replace(record, has_expired=True) if has_expired else record


def sign_name(run: str) -> str:
    """The private node attribute in which an operation gives its signs of life."""
    return f"vmferry-{run}"


CREATED = "operation"
"""The name of a setting that stands for a whole operation, which the resource did not have. Its
value has the other options of that."""
PARAMETERS = "parameters"
"""The name of a setting that stands for a set of parameters. Its value is the id of that."""
MIGRATES_AFTER = "migrates-after"
"""The name of a setting that stands for an order constraint. Its value is the VM that goes
first."""


def describe_settings(record: Record) -> str:
    """Such as `on-fail=block, timeout=240s, the constraint for bravo`."""
    if (why := record.unreadable) is not None:
        kind = "a record from a newer version of vmferry" if why.is_later else "a damaged record"
        return f"{kind} ({why.reason})"
    words = (_describe_setting(record, each) for each in record.settings if each.name != CREATED)
    constraint = f"the constraint for {record.prefers}" if record.prefers else ""
    if record.displaced is not None:
        constraint += f" in place of the one for {record.displaced.node or 'other nodes'}"
    until = f" until {record.bans_until}" if record.bans_until else ""
    bans = (f"the ban {name}{until}" for name in record.bans)
    return ", ".join(dict.fromkeys(filter(None, (*words, constraint, *bans)))) or "its record"


def _describe_setting(record: Record, setting: Setting) -> str:
    if setting.name == PARAMETERS:
        return "tuning"
    if setting.until is None:
        return f"{setting.name}={setting.value}"
    if record.has_expired:
        return f"an expired {setting.name}={setting.value}"
    return f"{setting.name}={setting.value} until {setting.until}"
