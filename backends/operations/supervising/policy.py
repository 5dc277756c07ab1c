"""Choose the next step for a supervised VM. Pure.

docs/development/operations.md has the diagram of the states.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from enum import Enum, auto

from msgspec import Struct

from backends.analysis.moves.convergence import allowed_pause_ms, must_abort
from backends.analysis.moves.outcome import MoveOutcome, is_preferred_on
from backends.analysis.preconditions import unprotected
from backends.model.cluster import VM, Cluster, Migration, NodeState, Phase
from backends.model.replace import replace
from backends.operations.checks.protection import needs_block
from backends.operations.checks.safeguards import Safeguard
from backends.operations.outcome import Claim
from backends.operations.supervising.rescue.recovery import blocking_migration


class Step(Enum):
    GUARD = auto()
    """Put the VM into maintenance mode until its copy has ended, probe it, and hand it back."""
    GUARD_AND_ABORT = auto()
    ABORT = auto()
    """End libvirt's job. Only for a VM whose failure stops no guest."""
    RAISE_PAUSE = auto()
    CHECK_REPLICA = auto()
    CHECK_GUEST = auto()
    """Find out whether the guest of a blocked VM has died."""
    RECOVER = auto()
    END_HOLDS = auto()
    SKIP_STOP = auto()
    """Finish a migration whose stop on the source waits for a blocked dependent."""
    CHECK_ARRIVAL = auto()
    DONE = auto()


RESCUES = frozenset({Step.GUARD, Step.GUARD_AND_ABORT, Step.RECOVER})
"""The steps that put the VM into maintenance mode."""
BEFORE_OUTCOME = RESCUES | {Step.ABORT, Step.CHECK_ARRIVAL}
"""The steps that have to end before the outcome is known."""


class AbortCause(Enum):
    TARGET_LOST = auto()
    STALE_REPLICA = auto()
    HOPELESS = auto()


class Copy(Struct, frozen=True):
    """What has been seen of one memory copy, and done about it."""

    source: str
    pause_ms: int
    stalled_s: float = 0.0
    is_too_slow: bool = False
    stale_replica: str | None = None
    is_given_up: bool = False
    has_rescue: bool = False
    """Whether this operation has begun to guard it."""
    is_held: bool = False
    """Whether that guard has put the VM and its dependents into maintenance mode."""


class Situation(Struct, frozen=True, kw_only=True):
    """All that the choice depends on."""

    cluster: Cluster
    vm: VM
    safeguard: Safeguard | None = None
    """`None` for a migration that somebody else has begun, or whose guest may be restarted."""
    claim: Claim | None = None
    copy: Copy | None = None
    hazard: MoveOutcome | None = None
    """Why the end of the copy would restart the guest, as `hazards` has found."""
    quiet_s: float = 0.0
    has_futile_holds: bool = False
    has_arrived: bool = False
    """Whether the VM has come to rest on another node, and that has not been checked."""
    is_recovery_due: bool = False
    """Whether the guest has died, or the operation has no other migration left."""
    is_taken: bool = False
    """Whether another running operation has a record on the VM."""
    running: Collection[Step] = ()
    resting: Collection[Step] = ()
    """The steps that have only just ended, and are not repeated yet."""

    @property
    def is_protected(self) -> bool:
        return bool(self.safeguard and self.safeguard.protect and self.vm.blocks_on_failure)

    @property
    def is_move(self) -> bool:
        return self.claim is not None and self.claim.is_move


def next_step(now: Situation) -> Step | None:
    """Return the most urgent step that can begin; `None` to wait."""
    # A VM may need a second guard while its first rescue waits for it to migrate on.
    blocked = {*now.running, *now.resting} - {Step.GUARD}
    return next((step for step in _list_steps(now) if step not in blocked), None)


def _list_steps(now: Situation) -> Iterator[Step]:
    cluster, vm, migration = now.cluster, now.vm, now.cluster.migration(now.vm.id)
    dependents = now.safeguard.dependents if now.safeguard else ()
    if why_guard(now) is not None:
        yield Step.GUARD
    if now.has_futile_holds:
        yield Step.END_HOLDS
    if migration is not None and migration.phase is Phase.COPYING:
        if now.copy is not None and not now.copy.is_given_up:
            yield from _steer_copy(now, now.copy, migration)
    elif migration is not None and any(needs_block(cluster, each) for each in dependents):
        yield Step.SKIP_STOP
    if not BEFORE_OUTCOME.isdisjoint(now.running):
        return
    if now.is_protected and blocking_migration(vm) and (now.is_move or not now.is_taken):
        yield Step.RECOVER if now.is_move or now.is_recovery_due else Step.CHECK_GUEST
    if now.has_arrived:
        yield Step.CHECK_ARRIVAL
    if now.claim and now.claim.judge(cluster, vm, now.quiet_s) is not MoveOutcome.UNDERWAY:
        yield Step.DONE


def why_guard(now: Situation) -> MoveOutcome | None:
    """Return why the VM needs a guard now. Where a rescue is impossible, the plan has said so, and
    the copy is left alone."""
    vm, claim, migration = now.vm, now.claim, now.cluster.migration(now.vm.id)
    if vm.maintenance or (now.copy and now.copy.has_rescue) or (now.is_taken and claim is None):
        return None
    hazard = now.hazard
    if claim and claim.is_move and migration and migration.phase is Phase.COPYING:
        if migration.target == claim.target and not is_preferred_on(vm, claim.target or ""):
            hazard = MoveOutcome.DISTURBED if RESCUES.isdisjoint(now.running) else hazard
        elif claim.reboots and hazard is MoveOutcome.ENDANGERED:
            return None
    return hazard if hazard and unprotected(now.cluster, vm) is None else None


def _steer_copy(now: Situation, copy: Copy, migration: Migration) -> Iterator[Step]:
    vm, cause = now.vm, why_abort(now, copy, migration)
    if cause is None:
        # QEMU counts the switch-over as a pass, so even an idle guest ends with a third one.
        is_sent = migration.remaining_bytes == 0
        if now.safeguard is not None and migration.iteration and not is_sent:
            budget_ms = now.safeguard.max_pause_ms
            if not allowed_pause_ms(vm, migration, budget_ms) <= copy.pause_ms <= budget_ms:
                yield Step.RAISE_PAUSE
        yield Step.CHECK_REPLICA
    elif copy.has_rescue:
        if copy.is_held:
            yield Step.ABORT
    elif vm.maintenance or _is_alone(now) or (cause is AbortCause.TARGET_LOST and now.is_protected):
        yield Step.ABORT
    else:
        yield Step.GUARD_AND_ABORT


def why_abort(now: Situation, copy: Copy, migration: Migration) -> AbortCause | None:
    """Return why the copy has to be given up. Only a partition with quorum can tell that the
    target is lost. A copy that an operator has guarded may take as long as it needs."""
    vm, target = now.vm, now.cluster.node(migration.target or "")
    if copy.stale_replica is not None:
        return AbortCause.STALE_REPLICA
    is_lost = target is not None and target.state in (NodeState.UNCLEAN, NodeState.OFFLINE)
    if is_lost and now.cluster.quorum is not False:
        return AbortCause.TARGET_LOST
    if now.safeguard is None or (vm.maintenance and not copy.has_rescue):
        return None
    timed = vm if _is_alone(now) else replace(vm, migrate_to_on_fail=None)
    is_hopeless = copy.is_too_slow or must_abort(timed, migration, copy.stalled_s)
    return AbortCause.HOPELESS if is_hopeless else None


def _is_alone(now: Situation) -> bool:
    """Return whether a failed copy would block this VM, and affect no other resource."""
    return now.is_protected and now.safeguard is not None and not now.safeguard.dependents
