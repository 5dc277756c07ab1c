"""Every reason for which a checker does not complain, and the ledger that counts their use."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum

from backends.clusters.simulated.state import State
from simulation.witness import CONDEMNED, STOPPED, Harm

GRACE_S = 5.0
"""How long an excuse outlasts its cause. Stops and starts take a random time."""


class Reason(StrEnum):
    """What is not vmferry's doing."""

    CONSENT = "the operator confirmed the shutdown or the fencing"
    ALREADY_DUE = "the harm was due before vmferry began"
    UNPREVENTABLE = "no guard could have prevented the harm"
    BARE_HARM = "vmferry was gone, and the bare command would have done the same harm"
    ONLY_DELAYED = "a hold has only delayed what a disturbance asked for"
    BLOCK_ENDED = "the block of a VM with dependents reached its end date"
    SECOND_INSTANCE = "the end of the hold could have started a second instance"
    RELEASED = "the removal of the VM's resource had begun"
    FOLLOWER = "the guest is ordered after one that was stopped"
    SAME_REPLICA = "the guest restarted on the replica that it had last written to"
    NO_QUORUM = "a disturbance cost the quorum"
    NEW_COPY = "the copy began in the last second"
    DEAD_TARGET = "the target of the copy was dead"
    GUARDED_COPY = "the copy was guarded"
    RESCUE = "the write concerned a VM in trouble"
    WITHDRAWAL = "the write held or released VMs whose moves were waiting for a slot"
    EVICTION = "the write ended the hold of a VM that was dead, or that its node could not keep"
    CONFIRMED_REMOVAL = "the confirmed plan removed the setting"
    RESOURCE_REMOVED = "the setting was removed with its resource"
    LAST_INSTANT = "an event undid the goal in the last second"
    DISTURBED = "a recent disturbance touched the goal"
    HARMED = "a guest or a node of the operation came to harm by accident"
    BARE_COMMAND_FAILS = "the bare command would have failed or done harm"
    STAYING_VM = "the goal needed the stop of a VM that Pacemaker leaves alone"
    NO_FREE_MOVE = "the VM could not have moved freely"
    NOTHING_TO_DO = "the goal was reached before vmferry began"
    RESERVED = "the board was evacuating a node, or already moving the VM along"
    EARLIER_DROP = "a disturbance undid a finished drop while later ones were carried out"
    AFTERMATH = "a guest ended just after the migration that a drop had waited for"
    NEW_SIDE_EFFECT = "the drop would have diverted another VM, which was not confirmed"
    NO_LIBVIRT = "libvirt could not be asked to end its job"


class Limit(StrEnum):
    """The known limits of vmferry. docs/safety.md states each in these words."""

    FAILED_MOVE = "A recovery can suspend or remove a preference"
    TIED_MIGRATION = "A failed migration can stop a VM that must move with it"
    STANDBY = "A standby does not wait for a failed migration"
    GROUP_ORDER = "An order for a group does not delay a migration"
    NEW_SCORES = "A restarted VM can end up on another node than planned"
    UNKNOWN_DISKS = "A disconnected DRBD device holds up the start of other VMs"
    FROZEN_MIGRATION = "A stuck migration blocks other changes"
    UNPREPARED_BOOT = "After an interrupted shutdown, Pacemaker decides what starts"
    MISSED_SHUTDOWN = "A node that missed the shutdown can fence another at the start"
    FORGOTTEN_GUEST = "A guest without a resource can stay off after a power cut"
    BLOCKED = "A VM that stays blocked is not restarted if its guest dies"
    HARMFUL_END = "A VM stays in maintenance mode if its end would harm a guest"
    HARMFUL_START = "A dead guest stays down if its start would do harm"
    LATE_RELEASE = "A guest in maintenance mode can die with its storage or its node"
    LATE_RESTART = "A guest that dies during a migration is not always restarted at once"
    STALE_START = "A guest can restart on older data if its node fails"
    NODE_SHUTDOWN = "A node that shuts down during a move can be fenced"
    LOST_QUORUM = "A loss of quorum stops guests"
    FOREIGN_FAILURE = "A colleague's failed migration can count as your failure"
    RACE = "An event just before a command is not seen"
    STALE_ARRIVAL = "A guest can arrive on a replica that has just become stale"
    OUTDATED_RESULT = "A colleague can undo a fix before it has exited"
    UNRECORDED = "The history can miss an outage of which Pacemaker records nothing"


@dataclass(eq=False)
class Excuse:
    """Covers one harm, once, until it expires."""

    reason: Reason | Limit
    event: str
    harm: Harm
    due_at: float
    is_delayed: Callable[[], object] = lambda: False
    """While this is true, `due_at` moves on with the clock."""

    def covers(self, harm: Harm) -> bool:
        """Tell whether this is the named harm, or the scheduler's order for the named stop."""
        victim, what, boot = self.harm
        is_same = harm.what == what or (harm.what, what) == (CONDEMNED, STOPPED)
        return is_same and harm.victim == victim and boot in (None, harm.boot)


class Ledger:
    def __init__(self, state: State, counts: Counter[str], note: Callable[[str], None]) -> None:
        self._state, self._counts, self._note = state, counts, note
        self._open: list[Excuse] = []

    def grant(self, excuse: Excuse) -> None:
        self._open.append(excuse)

    def expire(self) -> None:
        """Drop the excuses whose time is over. Call it at every tick."""
        now = self._state.now
        self._open = [each for each in self._open if now <= each.due_at + GRACE_S]
        for excuse in self._open:
            if excuse.due_at < now and excuse.is_delayed():
                excuse.due_at = now

    def expects(self, harm: Harm) -> bool:
        """Tell whether an open excuse names this very harm."""
        return any(each.harm.boot and each.covers(harm) for each in self._open)

    def redeem(self, harm: Harm) -> Excuse | None:
        """Return an excuse for the harm, and use it up. The order for a stop leaves it open."""
        fitting = (each for each in self._open if each.covers(harm))
        excuse = min(fitting, key=lambda each: each.harm.boot is None, default=None)
        if excuse is not None and excuse.harm.what == harm.what:
            self._open = [each for each in self._open if each is not excuse and each.harm != harm]
            self.accept(excuse.reason, f"{harm}, after {excuse.event}")
        return excuse

    def accept(self, reason: Reason | Limit | None, what: str) -> bool:
        """Count an excuse that holds for this instant only. Return whether there is one."""
        if reason is not None:
            self._counts[reason] += 1
            self._note(f"excused: {what} ({reason})")
        return reason is not None
