"""Which guests have stopped, restarted or run twice since an operation began, and why. Pure."""

from __future__ import annotations

from collections.abc import Collection

from backends.analysis.op_history import calls, failed_migration, places, was_started
from backends.analysis.states import standing_text
from backends.model.cluster import LOST, VM, Cluster, Failure, VMState
from backends.model.text import all_of

_UP = (VMState.RUNNING, VMState.PAUSED, VMState.MIGRATING)


class GuestLedger:
    """Takes each state of the cluster, because a cleanup or a reboot deletes the evidence."""

    def __init__(self, cluster: Cluster, risks: Collection[tuple[str, str]] = ()) -> None:
        self._risks = risks
        """The plan's warnings: if the migration of the first VM fails, the second may stop."""
        self._first = self._last = cluster
        self.guests = {vm.id: vm for vm in cluster.vms if _is_up(cluster, vm)}
        """Those that ran at the beginning."""
        self.failures: dict[Failure, Cluster] = {}
        """Those that have appeared since, each with a state that has it."""
        self._restarted: set[str] = set()
        self._causes: dict[str, str] = {}

    def take(self, cluster: Cluster) -> None:
        previous, self._last = self._last, cluster
        self.failures |= {f: cluster for f in cluster.failures if f not in previous.failures}
        for name, original in self.guests.items():
            vm, before = cluster.vm(name), previous.vm(name)
            if vm is None or before is None:
                continue
            if vm.history != before.history and was_started(calls(original), vm):
                self._restarted.add(name)
            if name not in self._causes and (cause := _cause(previous, cluster, before, vm)):
                self._causes[name] = cause

    def surprises(self, consented: Collection[str]) -> dict[str, str]:
        """A sentence by VM. No consent covers a guest that runs twice."""
        sentences = {}
        failed = {each.resource for each in self.failures if each.task.startswith("migrate_")}
        warned = {then: first for first, then in self._risks if first in failed}
        for name in self.guests:
            if name not in consented and (fate := self._fate(name)):
                cause = f" ({self._causes[name]})" if name in self._causes else ""
                sentences[name] = f"{name} {fate} without your consent{cause}"
                if name in warned and not cause:
                    why = f"after the failed migration of {warned[name]}"
                    sentences[name] = f"{name} {fate} {why}, as the plan had warned"
        for vm in self._last.vms:
            nodes = _copies(self._last, vm.id)
            if len(nodes) > max(1, len(_copies(self._first, vm.id))):
                sentences[vm.id] = f"{vm.id} RUNS TWICE, on {all_of(nodes)}"
        return sentences

    def describe(self, name: str) -> str | None:
        """Say where a VM is, and whether its guest has kept running; `None` if it is no VM."""
        if (vm := self._last.vm(name)) is None:
            return None
        has_run_on = name in self.guests and _is_up(self._last, vm) and not self._fate(name)
        return f"{standing_text(vm)}{', and was not restarted' if has_run_on else ''}"

    def missing(self) -> set[str]:
        """The guests that libvirt no longer finds, though Pacemaker has not noticed their end."""
        unknown = (vm for vm in self._last.vms if vm.state is VMState.UNKNOWN)
        return {vm.id for vm in unknown if vm.id in self.guests and not self._fate(vm.id)}

    def _fate(self, name: str) -> str | None:
        vm = self._last.vm(name)
        if vm is None:
            return "was removed from the configuration"
        if name in self._restarted and vm.nodes:
            return "was restarted"
        node = self._last.node(vm.node or "")
        if vm.maintenance and node is not None and not node.unclean and node.state in LOST:
            return None  # Pacemaker has left the node, and the guest; a fencing would erase this
        if vm.state is VMState.STOPPED or _is_lost(self._last, vm.node):
            return "was stopped"
        if vm.state in (VMState.FAILED, VMState.BLOCKED) and failed_migration(vm) is None:
            return "has failed, and may have stopped"
        return None


def _is_up(cluster: Cluster, vm: VM) -> bool:
    runs = vm.state in _UP or (vm.state is VMState.BLOCKED and failed_migration(vm) is not None)
    return runs and not _is_lost(cluster, vm.node)


def _is_lost(cluster: Cluster, name: str | None) -> bool:
    node = cluster.node(name or "")
    return node is not None and node.state in LOST


def _copies(cluster: Cluster, name: str) -> tuple[str, ...]:
    vm = cluster.vm(name)
    return () if vm is None or cluster.migration(name) else vm.found_on or places(vm)


def _cause(previous: Cluster, cluster: Cluster, before: VM, vm: VM) -> str | None:
    """What these two states prove of why a guest ends."""
    if _is_lost(cluster, before.node):
        return f"its node {before.node} was lost or fenced"
    if vm.own_target_role != before.own_target_role:
        return "not by this operation: somebody else has changed its target-role"
    for failure in cluster.failures:
        if failure.resource == vm.id and failure not in previous.failures:
            if failure.task == "monitor":
                return f"not ordered by Pacemaker: its monitor found it failed on {failure.node}"
            return f"its {failure.task} failed on {failure.node}"
    return None
