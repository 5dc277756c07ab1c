"""Which guests have stopped, restarted or run twice since an operation began, and why. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection

from backends.analysis.blame import (
    AFTERMATH_S,
    Cause,
    Guest,
    Scope,
    find_cause,
    is_lost,
    may_have_killed,
)
from backends.analysis.moves.footprint import occupied_bytes
from backends.analysis.op_history import calls, failed_migration, places, was_started
from backends.analysis.states import describe_unseen, has_vanished, immovable_text, standing_text
from backends.model.cluster import LOST, VM, Cluster, Failure, VMState
from backends.model.text import all_of

_UP = (VMState.RUNNING, VMState.PAUSED, VMState.MIGRATING)
_RESTARTED, _STOPPED = "was restarted", "was stopped"
_PLURALS = {_RESTARTED: "were restarted", _STOPPED: "were stopped"}


class GuestLedger:
    """Takes each state of the cluster, because a cleanup or a reboot deletes the evidence.

    `subject`: the VM for whose end the operation answers, whatever the cause. `moved`: the VMs
    that have just migrated.
    """

    def __init__(
        self,
        cluster: Cluster,
        scope: Scope,
        subject: str = "",
        risks: Collection[tuple[str, str]] = (),
        moved: Collection[str] = (),
    ) -> None:
        self.scope, self._subject = scope, subject
        self._risks = risks
        """The plan's warnings: if the migration of the first VM fails, the second may stop."""
        self._first = self._last = cluster
        self.guests = {vm.id: vm for vm in cluster.vms if _is_up(cluster, vm)}
        """Those that ran at the beginning."""
        self.failures: dict[Failure, Cluster] = {}
        """Those that have appeared since, each with a state that has it."""
        self._restarted: set[str] = set()
        self._causes: dict[str, Cause] = {}
        self._migrated_at = dict.fromkeys(moved, cluster.taken_at)
        self._occupied_bytes: dict[str, int] = {}
        self._past_notes: dict[str, str] = {}
        for vm in self.guests.values():
            if vm.is_disabled and vm.managed and not vm.maintenance:
                self._causes[vm.id] = Cause("it had already been disabled", is_unrelated=True)

    def inherit_causes(self, outer: GuestLedger) -> None:
        """Take over what an earlier ledger knows. An edit restarts its VM only later."""
        for name in filter(outer._is_excused, self.guests):
            self._causes.setdefault(name, outer._causes[name])

    def forget_failures(self, vm: str) -> None:
        """Drop the failures of a VM whose migration was only put off."""
        self.failures = {f: cluster for f, cluster in self.failures.items() if f.resource != vm}

    def take(self, cluster: Cluster) -> None:
        previous, self._last = self._last, cluster
        self.failures |= {f: cluster for f in cluster.failures if f not in previous.failures}
        self._migrated_at |= {each.vm: cluster.taken_at for each in cluster.migrations}
        for name in self.guests:
            if (before := previous.vm(name)) is not None:
                self._follow(previous, before)

    def _follow(self, previous: Cluster, before: VM) -> None:
        name, cluster = before.id, self._last
        vm = cluster.vm(name)
        if vm is not None and vm.node and before.node not in (None, vm.node):
            self._migrated_at[name] = cluster.taken_at  # It may fit between two states.
        if before.state in _UP and (size_bytes := occupied_bytes(before)):
            self._occupied_bytes[name] = size_bytes
        self._update_cause(previous, before)
        if vm is None:
            return
        if vm.history != before.history and was_started(calls(self.guests[name]), vm):
            self._restarted.add(name)
        if not self._is_excused(name) or not _is_up(cluster, vm) or vm.is_disabled:
            return
        begins_migration = cluster.migration(name) and not previous.migration(name)
        if name in self._restarted or before.is_disabled or begins_migration:
            self._start_afresh(vm)

    def _update_cause(self, previous: Cluster, before: VM) -> None:
        name = before.id
        was_harmed = name in self._restarted or before.state is VMState.STOPPED
        cause = find_cause(self.scope, previous, self._last, before, self._recall(name))
        if cause is None or (was_harmed and cause.is_unrelated):
            return  # What comes later does not excuse it.
        known = self._causes.get(name)
        if known is None or (known.is_tentative and not was_harmed):
            self._causes[name] = cause

    def _start_afresh(self, vm: VM) -> None:
        """Close an unrelated event, so that it does not excuse the next harm to this guest."""
        if note := self.notes().get(vm.id):
            self._past_notes[vm.id] = note
        self.guests[vm.id] = vm
        self._restarted.discard(vm.id)
        del self._causes[vm.id]

    def _recall(self, name: str) -> Guest:
        return Guest(name, self._has_migrated(name), self._occupied_bytes.get(name, 0))

    def _has_migrated(self, name: str) -> bool:
        at = self._migrated_at.get(name)
        return at is not None and self._last.taken_at - at < AFTERMATH_S

    def _is_excused(self, name: str) -> bool:
        cause = self._causes.get(name)
        return cause is not None and cause.is_unrelated and name != self._subject

    def list_lost_before(self) -> list[str]:
        """Return the uninvolved VMs whose node was already awaiting its fencing at the beginning.
        Their recovery restarts their dependents."""
        nodes = {node.name for node in self._first.nodes if node.unclean} - self.scope.nodes
        lost = [vm.id for vm in self._first.vms if vm.node in nodes]
        return [name for name in lost if name not in self.scope.resources]

    def excuse_dependents(self, name: str, dependents: Collection[str]) -> None:
        """Put the end of these guests down to the unrelated end of one that they need."""
        for each in dependents:
            if each in self.guests and not self._has_migrated(each):
                self._causes.setdefault(each, Cause(f"it depends on {name}", is_unrelated=True))

    def notes(self) -> dict[str, str]:
        """Return a sentence for each guest whose end is unrelated to the operation."""
        notes = dict(self._past_notes)
        for name in filter(self._is_excused, self.guests):
            if fate := self._fate(name):
                notes[name] = (
                    f"{name} {fate}, but not by this operation ({self._causes[name].text})"
                )
        for vm in filter(self._has_ended_itself, self._list_vanished()):
            notes[vm.id] = f"the guest of {vm.id} has stopped, and Pacemaker has not noticed yet"
        return notes

    def surprises(self, consented: Collection[str]) -> dict[str, str]:
        """A sentence by VM; the guests of a lost node share one. No consent covers a guest that
        runs twice."""
        sentences = {}
        lost_together = defaultdict[str, list[str]](list)
        failed = {each.resource for each in self.failures if each.task.startswith("migrate_")}
        warned = {then: first for first, then in self._risks if first in failed}
        for name in self.guests:
            if name in consented or self._is_excused(name):
                continue
            if fate := self._fate(name):
                cause = f" ({self._causes[name].text})" if name in self._causes else ""
                sentences[name] = f"{name} {fate} without your confirmation{cause}"
                if name in warned and not cause:
                    why = f"after the failed migration of {warned[name]}"
                    sentences[name] = f"{name} {fate} {why}, as the plan had warned"
                node = self._causes[name].lost_node if cause else None
                if node and fate in _PLURALS:
                    why = f"without your confirmation (their node {node} was lost or fenced)"
                    lost_together[f"{_PLURALS[fate]} {why}"].append(name)
        for ending, names in lost_together.items():
            if len(names) > 1:
                sentences |= dict.fromkeys(names, f"{all_of(names)} {ending}")
        for vm in self._last.vms:
            nodes = _copies(self._last, vm.id)
            if len(nodes) > max(1, len(_copies(self._first, vm.id))):
                sentences[vm.id] = f"{vm.id} RUNS TWICE, on {all_of(nodes)}"
        return sentences

    def describe(self, name: str) -> str | None:
        """Say where a VM is, and whether its guest has kept running; `None` if it is no VM."""
        if (vm := self._last.vm(name)) is None:
            return None
        return f"{standing_text(vm)}{', and was not restarted' if self.has_run_on(name) else ''}"

    def has_run_on(self, name: str) -> bool:
        """Return whether the guest has been up ever since the beginning."""
        vm = self._last.vm(name)
        if vm is None or name not in self.guests or name in self._past_notes:
            return False
        return _is_up(self._last, vm) and not self._fate(name)

    def was_restarted(self, name: str) -> bool:
        """Return whether Pacemaker has started a guest that had been running."""
        return name in self._restarted

    def missing(self) -> set[str]:
        """Return the guests that libvirt no longer finds, perhaps because of the operation."""
        return {vm.id for vm in self._list_vanished() if not self._has_ended_itself(vm)}

    def _list_vanished(self) -> list[VM]:
        """List the guests whose end Pacemaker has not noticed yet."""
        unknown = (vm for vm in self._last.vms if vm.state is VMState.UNKNOWN or _is_dead(vm))
        return [vm for vm in unknown if vm.id in self.guests and not self._fate(vm.id)]

    def _has_ended_itself(self, vm: VM) -> bool:
        if not vm.missing or vm.id == self._subject or self._has_migrated(vm.id):
            return False
        return not may_have_killed(self.scope, self._last, vm.node or "", self._recall(vm.id))

    def _fate(self, name: str) -> str | None:
        vm = self._last.vm(name)
        if vm is None:
            return "was removed from the configuration"
        if name in self._restarted and vm.nodes:
            return _RESTARTED
        node = self._last.node(vm.node or "")
        if vm.maintenance and node is not None and not node.unclean and node.state in LOST:
            return None  # Pacemaker has left the node, and the guest; a fencing would erase this
        if describe_unseen(self._last, vm):
            return "may have stopped"
        if vm.state is VMState.STOPPED or is_lost(self._last, vm.node):
            return _STOPPED
        if vm.state in (VMState.FAILED, VMState.BLOCKED) and failed_migration(vm) is None:
            return "has failed, and may have stopped"
        if _is_dead(vm) and not self._last.migration(name) and not self._has_ended_itself(vm):
            return "has lost its guest"
        return None


def _is_dead(vm: VM) -> bool:
    """Return whether the guest has ended, and Pacemaker will neither notice nor recover that."""
    return has_vanished(vm) and immovable_text(vm) is not None


def _is_up(cluster: Cluster, vm: VM) -> bool:
    runs = vm.state in _UP or (vm.state is VMState.BLOCKED and failed_migration(vm) is not None)
    return runs and not is_lost(cluster, vm.node)


def _copies(cluster: Cluster, name: str) -> tuple[str, ...]:
    vm = cluster.vm(name)
    return () if vm is None or cluster.migration(name) else vm.found_on or places(vm)
