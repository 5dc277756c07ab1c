"""What a finding means for a guest. Checks state it; verdicts, audit and plans derive from it."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from backends.model.loss import Loss


class Effect(StrEnum):
    """What happens to a live migration."""

    NONE = "none"
    RISKY = "risky"
    """It is expected to work, but slowly or without a margin."""
    RESTARTS = "restarts"
    """There is no live migration: Pacemaker stops the guest and starts it on another node."""
    SENDING_FAILS = "sending fails"
    """migrate_to fails while the guest runs on the source."""
    ARRIVING_FAILS = "arriving fails"
    """migrate_from fails when the guest already runs on the target."""
    HARMS = "harms"
    """Pacemaker migrates the guest, which then crashes or loses data. Unless the start loses
    something too, vmferry restarts the guest instead, with consent."""
    UNKNOWN = "unknown"


class Start(StrEnum):
    """What happens to a start. `Finding.affects_start` says on which nodes."""

    WORKS = "works"
    FAILS = "fails"
    """Pacemaker then tries another node."""
    LOSES_STATE = "loses state"
    WRONG_DATA = "wrong data"
    """The guest finds a stale replica, or another disk of the same name."""
    UNKNOWN = "unknown"
    """It is not known whether the guest starts."""
    UNKNOWN_DATA = "unknown data"
    """It is not known which data the guest finds."""


class Stop(StrEnum):
    """What the next stop costs, wherever the guest starts again."""

    HARMLESS = "harmless"
    UNCLEAN = "unclean"
    """The guest may lose its power or its storage before it has shut down."""
    LOSES_STATE = "loses state"
    UNKNOWN = "unknown"


class Now(StrEnum):
    """How the running guest is doing."""

    FINE = "fine"
    UNPROTECTED = "unprotected"
    """It lacks a protection, such as fencing or a lock. The site may have chosen that."""
    AT_RISK = "at risk"
    """Something redundant has failed (a replica, a link), or a certificate expires soon."""
    IMPAIRED = "impaired"
    """It is paused, has no working disk, or is out of the cluster's control."""
    UNKNOWN = "unknown"


_HINDERING = frozenset({Effect.RESTARTS, Effect.SENDING_FAILS, Effect.ARRIVING_FAILS, Effect.HARMS})


class Impact(Struct, frozen=True):
    migration: Effect = Effect.NONE
    start: Start = Start.WORKS
    stop: Stop = Stop.HARMLESS
    now: Now = Now.FINE
    lost: Loss | None = None
    """What the start, the stop or a harmful migration loses."""

    def __post_init__(self) -> None:
        if (self.start_loses or self.stop is Stop.LOSES_STATE) and not self.lost:
            raise TypeError("the impact does not name what is lost")

    @property
    def hinders(self) -> bool:
        """Whether a migration is not live, or does harm."""
        return self.migration in _HINDERING

    @property
    def migration_loses(self) -> bool:
        """Whether a migration loses something, and a restart would not spare it."""
        return self.migration is Effect.HARMS and self.start_loses

    @property
    def needs_restart(self) -> bool:
        """Whether a migration harms the guest, and a restart spares it that."""
        return self.migration is Effect.HARMS and not self.start_loses

    @property
    def start_loses(self) -> bool:
        return self.start in (Start.LOSES_STATE, Start.WRONG_DATA)

    @property
    def start_is_unknown(self) -> bool:
        return self.start in (Start.UNKNOWN, Start.UNKNOWN_DATA)

    @property
    def live_only(self) -> bool:
        """Whether nothing but a live migration is known to be affected."""
        return (
            self.migration not in (Effect.NONE, Effect.RESTARTS)
            and (self.start is Start.WORKS or (self.start is Start.UNKNOWN and self.hinders))
            and (self.stop, self.now) == (Stop.HARMLESS, Now.FINE)
        )


HARMLESS = Impact()
RESTARTS = Impact(Effect.RESTARTS)
MIGRATION_RISKY = Impact(Effect.RISKY)
MIGRATION_FAILS = Impact(Effect.SENDING_FAILS)
CANNOT_RUN = Impact(Effect.SENDING_FAILS, Start.FAILS)
STORAGE_DOWN = Impact(Effect.SENDING_FAILS, Start.FAILS, now=Now.IMPAIRED)
UNCLEAN_STOP = Impact(stop=Stop.UNCLEAN)
UNPROTECTED = Impact(now=Now.UNPROTECTED)
AT_RISK = Impact(now=Now.AT_RISK)
MIGRATION_UNKNOWN = Impact(Effect.UNKNOWN)
RUN_UNKNOWN = Impact(Effect.UNKNOWN, Start.UNKNOWN)
DATA_UNKNOWN = Impact(Effect.UNKNOWN, Start.UNKNOWN_DATA)
NOW_UNKNOWN = Impact(now=Now.UNKNOWN)
