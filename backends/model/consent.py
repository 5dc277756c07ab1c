"""What an operator accepts by confirming a plan. Stored in the journal: names must not change."""

from __future__ import annotations

from msgspec import Struct

from backends.model.loss import Loss
from backends.model.migration import DEFAULT_POLICY, MigrationPolicy


class AcceptedLoss(Struct, frozen=True):
    guest: str
    """A VM, or a domain without a resource."""
    lost: Loss


class Risk(Struct, frozen=True):
    """If the migration of `vm` fails, Pacemaker may stop `guest`: its own, or a dependent."""

    vm: str
    guest: str


class MigrationTerms(Struct, frozen=True):
    """The terms of every migration that an operation causes, whether or not its plan foresaw it."""

    policy: MigrationPolicy = DEFAULT_POLICY
    permanent: tuple[str, ...] = ()
    """The VMs that keep `on-fail=block`, and are protected whatever the policy says."""
    restarted: tuple[str, ...] = ()
    """The VMs whose stop is confirmed. They get no safeguards, so Pacemaker recovers them."""
    risks: tuple[Risk, ...] | None = None
    """The risks that existed when the plan was confirmed. A write that would run any other is
    refused. `None` sets no limit, as for the journals of earlier releases."""


DEFAULT_TERMS = MigrationTerms()
