"""Detect running migrations that would end in a restart of the guest.

Either Pacemaker has lost track of the migration (`UntrackedCopies`), or it would no longer let the
VM arrive (`EndangeredCopies`).
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection

from msgspec import Struct

from backends.analysis.moves.outcome import why_closed
from backends.analysis.op_history import Call, failed_migration, operation_key
from backends.backend import Backend
from backends.model.cluster import LOST, VM, CibVersion, Cluster, Phase
from backends.model.errors import VmferryError
from backends.model.plan import ActionKind
from backends.operations.checks.bystanders import find_dependents
from backends.operations.checks.safeguards import Safeguards

ANSWERS_WITHIN_S = 10.0
_GOING_ON = (Phase.COPYING, Phase.SWITCHING, Phase.STOPPING)


class _Copy(Struct, frozen=True):
    source: str
    dc: str | None
    asked: frozenset[Call]
    before: frozenset[Call]


class UntrackedCopies:
    """Finds memory copies that go on although Pacemaker has lost track of them.

    A new DC does not know which operations are running. The old DC does not know those on a node
    that was unreachable for a moment. Nobody knows them after the history was deleted. Pacemaker
    2.1.5 then requests the same migration again. That request waits until the first has ended,
    finds no domain to migrate, and fails. Then the guest is stopped and started.
    """

    def __init__(self) -> None:
        self._seen: dict[str, _Copy] = {}

    def is_untracked(self, cluster: Cluster, vm: VM) -> bool:
        """Whether this VM was being copied, and Pacemaker no longer waits for the end of that.

        Call it with each new cluster state. It is true only once for each copy, and never in
        maintenance, where the VM is taken care of already.
        """
        migration, copy = cluster.migration(vm.id), self._seen.get(vm.id)
        if vm.maintenance:
            self._seen.pop(vm.id, None)
            return False
        if copy is None:
            if migration is not None and migration.phase is Phase.COPYING:
                ended = frozenset(operation_key(op) for op in vm.history if not op.pending)
                asked = _asked(vm, migration.source)
                self._seen[vm.id] = _Copy(migration.source, cluster.dc, asked, ended)
            return False
        source = cluster.node(copy.source)
        if source is None or source.state in LOST:
            return False  # it may come back unfenced, and the copy goes on
        if _has_ended(vm, copy):
            del self._seen[vm.id]
            return False
        goes_on = migration is not None and migration.phase in _GOING_ON
        asked_again = not _asked(vm, copy.source) <= copy.asked
        if goes_on and not asked_again and cluster.dc in (copy.dc, None):
            return False
        del self._seen[vm.id]
        return True


def _asked(vm: VM, source: str) -> frozenset[Call]:
    running = (op for op in vm.history if op.pending and op.node == source)
    return frozenset(operation_key(op) for op in running if op.task == "migrate_to")


def _has_ended(vm: VM, copy: _Copy) -> bool:
    """Whether the migration has ended, or the VM was started again because its source died."""
    return any(
        (op.task == "start" or (op.node == copy.source and op.task in ("migrate_to", "stop")))
        and not op.pending
        and operation_key(op) not in copy.before
        for op in vm.history
    )


class StandingTransitions:
    """Finds the migrations whose transition Pacemaker has not aborted.

    Pacemaker finishes these as it has planned them, whatever a simulation says meanwhile. In a
    group, for example, the first VM's stop on the source waits for the second VM's migration. A new
    transition would restart the second VM because of that stop.
    """

    def __init__(self) -> None:
        self._inputs: object = None
        self._running: set[str] = set()
        self._standing: set[str] = set()
        self._undecided: set[str] = set()
        """The copies that first appeared together with the last change, as after a move's write."""

    def find(self, cluster: Cluster) -> set[str]:
        """Return the VMs for which nothing that aborts a transition has changed since before their
        `migrate_to` began. Call it with each new state."""
        inputs = read_transition_inputs(cluster)
        vms = ((cluster.vm(each.vm), each.source) for each in cluster.migrations)
        running = {vm.id for vm, source in vms if vm is not None and _asked(vm, source)}
        is_unchanged = inputs is not None and inputs == self._inputs
        begun = running - self._running
        if not is_unchanged:
            self._standing, self._undecided = set(), begun
        elif begun:
            # An aborted transition begins nothing more, and the next waits for its copies.
            self._standing = self._standing | begun | self._undecided
        self._inputs, self._running, self._standing = inputs, running, self._standing & running
        return self._standing


def read_transition_inputs(cluster: Cluster) -> object:
    """Return all whose change aborts a transition; `None` if that is not known."""
    if cluster.version is None or cluster.status_digest is None:
        return None
    epochs = cluster.version.admin_epoch, cluster.version.epoch
    events = cluster.failures, cluster.fencing
    return epochs, cluster.status_digest, cluster.dc, cluster.quorum, events


class EndangeredCopies:
    """Finds memory copies after which Pacemaker would stop the guest and start it elsewhere.

    That happens after a ban, a standby or a shutdown of the target, a change of its health
    attributes, or a failure of a resource there. So the scheduler is asked again whenever anything
    in the cluster has changed.

    A copy that has lost its protection counts too: `pcs resource update VM op migrate_to …`
    replaces the whole operation, with its `on-fail=block`.
    """

    def __init__(self, backend: Backend) -> None:
        self._backend = backend
        self._asked: CibVersion | None = None
        self._unanswered_since: float | None = None
        self._transitions = StandingTransitions()
        self._protected: set[str] = set()

    async def find(self, vms: Collection[str]) -> frozenset[str]:
        """Return those of these VMs whose copies need a guard. Call it with each new state."""
        return self._find_exposed(vms) | await self._find_futile(vms)

    def _find_exposed(self, vms: Collection[str]) -> frozenset[str]:
        """Return the VMs that are being copied, and no longer have the protection that they had."""
        cluster = self._backend.cluster
        copied = [*filter(None, (cluster.vm(name) for name, _ in _copied(cluster, vms)))]
        recorded = (r for r in cluster.records if any(s.name == "on-fail" for s in r.settings))
        expected = self._protected.union(record.resource for record in recorded)
        self._protected = {
            vm.id for vm in copied if vm.blocks_on_failure and not vm.settings.forgets_failures
        }
        return frozenset(vm.id for vm in copied if vm.id in expected - self._protected)

    async def _find_futile(self, vms: Collection[str]) -> frozenset[str]:
        """Those of these VMs that are being copied in vain. The result is empty if nothing has
        changed since the scheduler was last asked."""
        cluster, began = self._backend.cluster, time.monotonic()
        copied = _copied(cluster, {*vms} - self._transitions.find(cluster))
        if not copied or cluster.version == self._asked:
            self._unanswered_since = None
            return frozenset()
        limit_s = self._backend.limit_s(ANSWERS_WITHIN_S)
        try:
            async with asyncio.timeout(limit_s if _list_suspects(cluster, vms) else None):
                predicted = await self._backend.simulate(())
        except (VmferryError, TimeoutError):
            return self._assume_the_worst(vms, began, limit_s)
        self._unanswered_since = None
        self._asked = cluster.version
        arrive = {(a.resource, a.target) for a in predicted if a.kind is ActionKind.MIGRATE}
        still = copied & _copied(self._backend.cluster, vms)
        return frozenset(vm for vm, _ in still - arrive)

    def _assume_the_worst(
        self, vms: Collection[str], asked_at: float, limit_s: float
    ) -> frozenset[str]:
        """Return the copies to guard while the scheduler does not answer.

        A needless guard stops no guest. But if only the queried node was lost, another one
        answers soon, so a copy that nothing speaks against gets `limit_s`."""
        if self._unanswered_since is None:
            self._unanswered_since = asked_at
        cluster = self._backend.cluster
        is_over = time.monotonic() - self._unanswered_since >= limit_s
        if is_over and cluster.stale_pacemaker() is None:
            return frozenset(vm for vm, _ in _copied(cluster, vms))
        return _list_suspects(cluster, vms)


class NewDependents:
    """Finds protected copies on whose VM another guest has come to depend since they began. That
    guest has no hold, so a failure of the copy would stop it."""

    def __init__(self, backend: Backend) -> None:
        self._backend = backend
        self._asked: object = None

    async def find(self, safeguards: Safeguards) -> frozenset[str]:
        """Return the VMs whose copies need a guard. Call it with each new state."""
        cluster = self._backend.cluster
        copied = sorted(vm for vm, _ in _copied(cluster, safeguards.protected))
        question = cluster.version and cluster.version.epoch, copied
        if not copied or question == self._asked:
            return frozenset()
        self._asked = question
        dependents = await find_dependents(self._backend, copied)
        running = {vm.id for vm in cluster.vms if vm.nodes and not vm.maintenance}
        exposed = set()
        for safeguard in filter(None, map(safeguards.of, copied)):
            new = {*dependents[safeguard.vm]} - {*safeguard.dependents}
            if new & running:
                exposed.add(safeguard.vm)
        return frozenset(exposed)


def _list_suspects(cluster: Cluster, vms: Collection[str]) -> frozenset[str]:
    """The copies whose target is closed, and all of them if another migration has failed."""
    has_failure = any(map(failed_migration, cluster.vms))
    return frozenset(
        vm.id
        for name, target in _copied(cluster, vms)
        if (vm := cluster.vm(name)) is not None and target is not None
        if has_failure or why_closed(cluster, vm, target)
    )


def _copied(cluster: Cluster, vms: Collection[str]) -> set[tuple[str, str | None]]:
    """The VMs that are being copied, with their targets. In maintenance a VM is taken care of
    already."""
    return {
        (migration.vm, migration.target)
        for migration in cluster.migrations
        if migration.vm in vms
        and migration.phase is Phase.COPYING
        and (vm := cluster.vm(migration.vm)) is not None
        and not vm.maintenance
    }
