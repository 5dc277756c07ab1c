"""Choose the next step for a supervised VM. Pure.

docs/development/operations.md has the diagram of the states.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from enum import Enum, auto

from msgspec import Struct

from backends.analysis.moves.compression import may_finish_uncompressed
from backends.analysis.moves.connections import SILENT_AFTER_S
from backends.analysis.moves.convergence import allowed_pause_ms, must_abort
from backends.analysis.moves.exclusions import Exclusion, Reason, is_lost, why_cannot_keep
from backends.analysis.moves.link import is_starved, must_give_way
from backends.analysis.moves.outcome import MoveOutcome, is_preferred_on
from backends.analysis.moves.progress import is_guest_calm
from backends.analysis.preconditions import unprotected
from backends.model.cluster import VM, Cluster, Migration, Obstacle, Phase
from backends.model.migration import Estimate
from backends.model.plan import Action
from backends.model.replace import replace
from backends.operations.checks.on_fail_block import needs_block
from backends.operations.checks.safeguards import Safeguard
from backends.operations.outcome import AbortCause, Claim
from backends.operations.supervising.rescue.recovery import blocking_migration

IDLE_S = 10.0
"""If a copy shows no progress for this long, the source is asked about its connections."""


class WatchState(Enum):
    """Where a supervised VM is in the diagram."""

    AT_REST = auto()
    """It has no migration, and none has left anything to do."""
    MIGRATING = auto()
    """Its migration waits, copies memory, or switches over."""
    GUARDING = auto()
    """It migrates, and this operation has begun to put it into maintenance mode."""
    GUARDED = auto()
    """It migrates, and is held together with its dependents. A failure would stop no guest."""
    PROBING = auto()
    """Its migration is over. A rescue has it probed, and hands it back to Pacemaker."""
    BLOCKED = auto()
    """Its migration has failed, and `on-fail=block` keeps Pacemaker from stopping the guest."""
    ARRIVED = auto()
    """It rests on another node, and its data there has not been checked yet."""

    @property
    def has_guard(self) -> bool:
        """Whether this operation has put the migrating VM into maintenance mode, or has begun
        to."""
        return self in (WatchState.GUARDING, WatchState.GUARDED)


class Step(Enum):
    """What the supervisor can do for a VM."""

    GUARD = auto()
    """Put the VM into maintenance mode until its copy has ended, probe it, and hand it back."""
    GUARD_AND_ABORT = auto()
    """Like `GUARD`, but end the copy as soon as the VM is held."""
    ABORT = auto()
    """End libvirt's job. Only for a VM whose failure stops no guest."""
    RAISE_PAUSE = auto()
    """Change for how long QEMU may pause the guest to switch over."""
    CHECK_REPLICA = auto()
    """Ask DRBD whether the target has the newest data."""
    CHECK_CONNECTIONS = auto()
    """Find out whether the target still answers a copy that shows no progress."""
    CHECK_GUEST = auto()
    """Find out whether the guest of a blocked VM has died."""
    RECOVER = auto()
    """Hand a blocked VM back to Pacemaker, without a restart."""
    SKIP_STOP = auto()
    """Finish a migration whose stop on the source waits for a blocked dependent."""
    CHECK_ARRIVAL = auto()
    """Record what the migration took, and check the data on the target."""
    DONE = auto()
    """Give the outcome to the move or evacuation that awaits it."""


RESCUES = frozenset({Step.GUARD, Step.GUARD_AND_ABORT, Step.RECOVER})
"""The steps that put the VM into maintenance mode."""
BEFORE_OUTCOME = RESCUES | {Step.ABORT, Step.CHECK_ARRIVAL}
"""The steps that have to end before the outcome is known."""


class Copy(Struct, frozen=True):
    """What has been seen of one memory copy, and done about it."""

    source: str
    pause_ms: int
    """For how long QEMU may pause the guest to switch over."""
    stalled_s: float = 0.0
    """For how long the copy has made no progress."""
    is_too_slow: bool = False
    stale_replica: str | None = None
    """Why the target's DRBD replica is not current, if that has been found."""
    is_being_aborted: bool = False
    rivals: tuple[Migration, ...] = ()
    """The copies that take a part of the link from it now."""
    shared_with: frozenset[str] = frozenset()
    """The VMs whose copies have done so at any time."""
    idle_s: float = 0.0
    """For how long libvirt has reported no further memory as sent."""
    silent_s: float = 0.0
    """For how long the target had acknowledged nothing, when the source was last asked."""
    tolerated: tuple[Obstacle, ...] = ()
    """The obstacles in spite of which Pacemaker has begun it, as long as they last."""
    predicted: tuple[Action, ...] = ()
    """What the scheduler planned when it no longer let the VM arrive."""


class Situation(Struct, frozen=True, kw_only=True):
    """All that the choice of a VM's next step depends on."""

    cluster: Cluster
    vm: VM
    state: WatchState
    safeguard: Safeguard | None = None
    """`None` for a migration that somebody else has begun, or whose guest may be restarted."""
    forecast: Estimate | None = None
    claim: Claim | None = None
    copy: Copy | None = None
    hazard: MoveOutcome | None = None
    """Why the end of the copy would restart the guest, as `hazards` has found."""
    quiet_s: float = 0.0
    """For how long the VM has not changed, and the cluster has been idle."""
    is_recovery_due: bool = False
    """Whether the guest has died, or the operation has no other migration left."""
    is_resumed: bool = False
    """Whether an interrupted operation has begun its move, and no other VM's depends on that."""
    may_throttle: bool = False
    """Whether its move would be repeated with auto-converge, if its guest proved too busy."""
    belongs_to_another_operation: bool = False
    """Whether another running operation has a record on the VM."""
    running: Collection[Step] = ()
    """The steps that have begun for this VM, and not ended."""
    resting: Collection[Step] = ()
    """The steps that have only just ended, and are not repeated yet."""

    @property
    def is_protected(self) -> bool:
        """Whether the VM has `on-fail=block`, and this operation is to recover it after a
        failure."""
        return bool(self.safeguard and self.safeguard.protect and self.vm.blocks_on_failure)

    @property
    def is_move(self) -> bool:
        """Whether the VM migrates by an explicit move, with its own location constraint and journal
        entry."""
        return self.claim is not None and self.claim.is_move

    @property
    def is_being_rescued(self) -> bool:
        """Whether a step is running that puts the VM into maintenance mode."""
        return not RESCUES.isdisjoint(self.running)

    @property
    def migration(self) -> Migration | None:
        """The VM's migration, in any phase."""
        return self.cluster.migration(self.vm.id)


def next_step(now: Situation) -> Step | None:
    """Return the most urgent step that can begin; `None` to wait."""
    # A VM may need a second guard while its first rescue waits for it to migrate on.
    unavailable = {*now.running, *now.resting} - {Step.GUARD}
    return next((step for step in _list_steps(now) if step not in unavailable), None)


def _list_steps(now: Situation) -> Iterator[Step]:
    """Yield each step that the VM needs, the most urgent first."""
    if why_guard(now) is not None:
        yield Step.GUARD
    if now.migration is not None:
        yield from _list_migration_steps(now, now.migration)
    if BEFORE_OUTCOME.isdisjoint(now.running):
        yield from _list_final_steps(now)


def _list_migration_steps(now: Situation, migration: Migration) -> Iterator[Step]:
    """Yield the steps that bring a running migration to its end."""
    if migration.phase is not Phase.COPYING:
        dependents = now.safeguard.dependents if now.safeguard else ()
        if any(needs_block(now.cluster, each) for each in dependents):
            yield Step.SKIP_STOP
        return
    if now.copy is None or now.copy.is_being_aborted:
        return
    cause = why_abort(now, now.copy, migration)
    if cause is None:
        if _needs_other_pause(now, now.copy, migration):
            yield Step.RAISE_PAUSE
        if now.copy.idle_s >= IDLE_S:
            yield Step.CHECK_CONNECTIONS
        yield Step.CHECK_REPLICA
    elif abort := _choose_abort(now, cause):
        yield abort


def _list_final_steps(now: Situation) -> Iterator[Step]:
    """Yield the steps that follow the failure or the success of a migration."""
    match now.state:
        case WatchState.ARRIVED:
            yield Step.CHECK_ARRIVAL
        case WatchState.BLOCKED:
            yield from _list_recovery_steps(now)
        case WatchState.MIGRATING | WatchState.GUARDING | WatchState.GUARDED if blocking_migration(
            now.vm
        ):
            # The history can show a failed migration beside one that has not ended.
            yield from _list_recovery_steps(now)
    if now.claim and now.claim.judge(now.cluster, now.vm, now.quiet_s) is not MoveOutcome.UNDERWAY:
        yield Step.DONE


def _list_recovery_steps(now: Situation) -> Iterator[Step]:
    """Yield the step for a VM that a failed migration has blocked, if it is this operation's."""
    if not now.is_protected:
        return  # The plan has not announced a recovery.
    if now.belongs_to_another_operation and not now.is_move:
        return
    if now.is_move or now.is_recovery_due:
        yield Step.RECOVER
    else:
        yield Step.CHECK_GUEST  # While its guest runs, it can wait for the other copies.


def why_guard(now: Situation) -> MoveOutcome | None:
    """Return why the VM has to be put into maintenance mode now; `None` if it is left alone."""
    if now.vm.maintenance or now.state.has_guard:
        return None  # Already guarded, or about to be.
    if now.belongs_to_another_operation and now.claim is None:
        return None  # Two rescues would undo each other's holds.
    hazard = _judge_hazard(now)
    if hazard is None:
        return None
    if unprotected(now.cluster, now.vm) is not None:
        return None  # A rescue is impossible, and the plan has said so.
    return hazard


def _judge_hazard(now: Situation) -> MoveOutcome | None:
    """Return why Pacemaker would restart the guest without consent when its migration ends."""
    claim, migration = now.claim, now.migration
    if claim is None or not claim.is_move:
        return now.hazard
    if migration is None or migration.phase is not Phase.COPYING:
        return now.hazard
    if migration.target == claim.target and not is_preferred_on(now.vm, claim.target or ""):
        # The move has lost its constraint. A rescue removes that itself.
        return now.hazard if now.is_being_rescued else MoveOutcome.DISTURBED
    if claim.reboots and now.hazard is MoveOutcome.ENDANGERED:
        return None  # The operator has consented to the restart.
    return now.hazard


def _needs_other_pause(now: Situation, copy: Copy, migration: Migration) -> bool:
    """Return whether the migration's maximum downtime is too low for the present memory iteration,
    or above the operator's limit."""
    if now.safeguard is None or not migration.iteration:
        return False
    if migration.remaining_bytes == 0:
        # QEMU counts the switch-over as a pass, so even an idle guest ends with a third one.
        return False
    budget_ms = now.safeguard.max_pause_ms
    due_ms = allowed_pause_ms(now.vm, migration, budget_ms)
    return copy.pause_ms < due_ms or copy.pause_ms > budget_ms


def _choose_abort(now: Situation, cause: AbortCause) -> Step | None:
    """Choose whether to abort the migration directly or to set maintenance mode first, so that no
    guest stops. Return `None` while maintenance mode is still being set."""
    if now.state is WatchState.GUARDING:
        return None  # Until all holds are set, the failure could stop a guest.
    if now.state is WatchState.GUARDED or now.vm.maintenance or _fails_harmlessly(now):
        return Step.ABORT
    if cause is AbortCause.TARGET_LOST and now.is_protected:
        return Step.ABORT
    return Step.GUARD_AND_ABORT


def find_exclusion(now: Situation, copy: Copy, migration: Migration) -> Exclusion | None:
    """Return why the guest must not, or cannot, arrive on the migration's target."""
    target = migration.target
    if target is None:
        return None
    if is_lost(now.cluster, target):
        return Exclusion(now.vm.id, target, Reason.LOST)
    if copy.silent_s >= SILENT_AFTER_S:
        return Exclusion(now.vm.id, target, Reason.SILENT)
    if now.safeguard is None and not now.vm.maintenance:
        return None  # It is not this operation's, unless it needs a guard.
    found = why_cannot_keep(
        now.cluster, now.vm, target, tolerated=copy.tolerated, actions=copy.predicted
    )
    if found is None or found.reason in (Reason.LOST, Reason.PENDING):
        return None  # Without quorum, or during an election, the target only seems to be gone.
    # A guard shows that the scheduler has changed its mind, or could not be asked.
    return found if found.is_certain or now.state.has_guard else None


def why_abort(now: Situation, copy: Copy, migration: Migration) -> AbortCause | None:
    """Return why the migration has to be aborted; `None` if it may go on."""
    vm = now.vm
    if copy.stale_replica is not None:
        return AbortCause.STALE_REPLICA
    if (exclusion := find_exclusion(now, copy, migration)) is not None:
        is_gone = exclusion.reason in (Reason.LOST, Reason.SILENT)
        return AbortCause.TARGET_LOST if is_gone else AbortCause.TARGET_CLOSED
    if now.safeguard is None:
        return None
    if vm.maintenance and not now.state.has_guard:
        return None  # A copy that an operator has guarded may take as long as it needs.
    # If its timeout would harm a dependent, the VM is judged as if it had no protection.
    timed = vm if _fails_harmlessly(now) else replace(vm, migrate_to_on_fail=None)
    stalled_s = copy.stalled_s
    sampled = now.safeguard.dirty_rate_bytes_per_s
    if _may_give_way(now, migration) and is_starved(migration, copy.rivals, sampled):
        if must_give_way(migration, copy.rivals):
            return AbortCause.SHARED_LINK
        stalled_s = 0.0  # It gets the link when the others have arrived, or given way.
    if not (copy.is_too_slow or must_abort(timed, migration, stalled_s)):
        return None
    if migration.preparation is not None:
        return AbortCause.NOT_STARTED
    has_stalled_alone = migration.stalled and not copy.rivals
    if copy.shared_with and not has_stalled_alone:
        return AbortCause.SHARED_LINK
    pause_ms = now.safeguard.max_pause_ms
    if now.is_move and now.forecast and may_finish_uncompressed(now.forecast, migration, pause_ms):
        return AbortCause.COMPRESSED
    is_too_busy = bool(migration.counts) and not is_guest_calm(migration)
    return AbortCause.UNTHROTTLED if is_too_busy and now.may_throttle else AbortCause.HOPELESS


def _may_give_way(now: Situation, migration: Migration) -> bool:
    """Return whether the copy may be aborted for the sake of others: the queue repeats its move, or
    the operator repeats an interrupted command."""
    if not _fails_harmlessly(now):
        return False
    if now.claim is not None and now.claim.may_retry:
        return True
    source = now.cluster.node(migration.source)
    is_driven_off = source is None or source.standby  # Pacemaker would begin again at once.
    return now.is_resumed and not is_driven_off


def _fails_harmlessly(now: Situation) -> bool:
    """Return whether a failed migration would only block this VM, and affect no other resource."""
    return now.is_protected and now.safeguard is not None and not now.safeguard.dependents
