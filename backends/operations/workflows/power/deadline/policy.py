"""Decides what each guest and node needs at one moment of the shutdown. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property

from backends.analysis.power.state import list_hosts
from backends.model.cluster import LOST, VM, Cluster, Phase, VMState
from backends.model.commands import guest_commands, history_commands, power_commands
from backends.model.daemons import MONOLITHIC
from backends.model.plan import Command
from backends.operations.workflows.power import edits
from backends.operations.workflows.power.deadline.domain_states import RUNNING, Sight
from backends.operations.workflows.power.deadline.timetable import Timetable

HEAD_START_S = 4.0
"""The resource agent goes first, because it may save the guest or its definition."""
_RESUMABLE = ("paused (user)", "paused (I/O error)", "paused (watchdog)", "paused (from snapshot)")
"""A domain that is paused for another reason may be one half of a migration."""


@dataclass(frozen=True)
class Situation:
    """What Pacemaker and the nodes have said, at one moment of the shutdown."""

    cluster: Cluster
    sights: Mapping[str, Sight | None]
    """`None` for a node that has never answered. One that is still being asked is missing."""
    stops_after: Mapping[str, frozenset[str]]
    """For each resource, those that its orders stop first."""
    times: Timetable
    now_s: float
    disabled_s: float = 0.0
    """When the VMs were disabled."""

    @cached_property
    def vms(self) -> dict[str, VM]:
        """The VMs by the names of their domains."""
        return {vm.domain or vm.id: vm for vm in self.cluster.vms}

    @cached_property
    def answers(self) -> dict[str, Sight]:
        """The last answer of each node that still answers."""
        return {node: each for node, each in self.sights.items() if each and not each.is_silent}

    @cached_property
    def places(self) -> dict[str, list[str]]:
        """The answering nodes on which each domain is active."""
        places: dict[str, list[str]] = {}
        for node, sight in self.answers.items():
            for domain in sight.domains:
                places.setdefault(domain, []).append(node)
        return places

    def name_of(self, domain: str) -> str:
        """Return the id of the domain's resource, or the domain's name if it has none."""
        return self.vms[domain].id if domain in self.vms else domain


def list_host_names(cluster: Cluster) -> list[str]:
    """Return the names of all nodes that are not themselves guests."""
    return [node.name for node in list_hosts(cluster)]


def is_cut_off(cluster: Cluster) -> bool:
    """Return whether this partition lacks quorum while unclean nodes may form a majority elsewhere.
    Its CIB must not be changed then: it could replace the majority's later, and stop their VMs."""
    is_minority = cluster.quorum is False and cluster.no_quorum_policy != "ignore"
    return is_minority and any(node.unclean for node in cluster.nodes)


def list_vms_to_disable(now: Situation) -> list[VM]:
    """Return the enabled VMs that can get `target-role=Stopped` now. Unmanaged VMs are included,
    since a probe or the end of a maintenance mode would start them again."""
    if is_cut_off(now.cluster):
        return []
    enabled = (vm for vm in now.cluster.vms if not vm.is_disabled and not vm.orphan)
    return [vm for vm in enabled if not any(_lacks_libvirt(now, node) for node in vm.nodes)]


def _lacks_libvirt(now: Situation, node: str) -> bool:
    """Return whether the node answers but its libvirt does not, so that a VM's stop would fail
    there."""
    return node in now.answers and not now.answers[node].has_libvirt


def list_due_commands(now: Situation, node: str) -> Iterator[Command]:
    """Yield the commands that a node needs now to end its guests: clean shutdowns, a start of
    libvirt if it is down, or forced stops once the time is up."""
    sight = now.sights.get(node)
    if sight is None:
        return
    if now.now_s >= now.times.force_s:
        # Also if the last question has failed, since there is no later chance.
        yield from (guest_commands.power_off(domain, node) for domain in sight.domains)
    elif sight.is_silent:
        return
    elif sight.has_libvirt:
        for domain, state in sight.domains.items():
            yield from _list_guest_commands(now, node, domain, state)
    elif sight.domains and (host := now.cluster.node(node)):
        verb = "restart" if host.hypervisor.is_hung else "start"
        yield power_commands.systemctl(node, verb, host.hypervisor.daemons.main or MONOLITHIC)


def _list_guest_commands(now: Situation, node: str, domain: str, state: str) -> Iterator[Command]:
    """Yield what one guest needs now: an abort of its migration, a resume, or its power button."""
    vm = now.vms.get(domain)
    is_patient = now.now_s < now.times.ask_all_s
    if is_patient and _would_be_restarted(now, vm, node):
        return
    if _is_migration_source(now, node, domain, state):
        yield guest_commands.abort_job(domain, node)
    if state in _RESUMABLE and _is_only_instance(now, node, domain):
        yield guest_commands.resume_guest(domain, node)
    if state.startswith("pmsuspended"):
        yield guest_commands.wake_guest(domain, node)
    if vm and is_patient and _waits_for_turn(now, vm):
        return
    if state == RUNNING:
        yield guest_commands.press_power_button(domain, node)


def _would_be_restarted(now: Situation, vm: VM | None, node: str) -> bool:
    """Return whether Pacemaker might start this guest again if it shut down now."""
    # A domain without a resource may belong to a VM whose definition could not be read.
    owners = [vm] if vm else [each for each in now.cluster.vms if each.domain is None]
    if is_cut_off(now.cluster) or all(each.is_disabled or each.orphan for each in owners):
        return False
    return now.cluster.stale_pacemaker() is None or now.answers[node].has_pacemaker


def _is_migration_source(now: Situation, node: str, domain: str, state: str) -> bool:
    """Return whether the domain is migrating away from this node."""
    migration = now.cluster.migration(now.name_of(domain))
    if migration is not None:
        return migration.source == node and migration.phase is Phase.COPYING
    # Pacemaker does not know of a copy that was begun with virsh.
    states = (now.answers[each].domains[domain] for each in now.places[domain])
    return state == RUNNING and "paused (migrating)" in states


def _is_only_instance(now: Situation, node: str, domain: str) -> bool:
    """Return whether the domain is not migrating, and no other node should have an instance of
    it."""
    if now.places[domain] != [node] or now.cluster.migration(now.name_of(domain)):
        return False
    vm = now.vms.get(domain)
    if vm and vm.nodes:
        return all(each in now.answers for each in vm.nodes)
    return all(each in now.sights for each in list_host_names(now.cluster))


def _waits_for_turn(now: Situation, vm: VM) -> bool:
    """Return whether it is too early to press the guest's power button: the resource agent gets a
    few seconds to act first, or a resource that has to stop earlier is still active."""
    has_pacemaker = now.cluster.stale_pacemaker() is None
    if has_pacemaker and now.now_s < now.disabled_s + HEAD_START_S:
        return True
    active = {*map(now.name_of, now.places)}
    if has_pacemaker:
        active.update(list_stopping_services(now.cluster))
    return not active.isdisjoint(now.stops_after.get(vm.id, ()))


def list_stopping_services(cluster: Cluster) -> list[str]:
    """Return the active storage and other resources that Pacemaker is able to stop."""
    if cluster.maintenance:
        return []
    active = (each for each in edits.list_services_to_stop(cluster) if each.roles or each.pending)
    return [each.id for each in active if each.managed and not each.blocked]


def list_due_probes(now: Situation) -> Iterator[Command]:
    """Yield probes for the VMs whose guests have ended, but that Pacemaker considers active and
    cannot stop. Until then it would not stop their storage."""
    for domain, vm in now.vms.items():
        if domain in now.places or not vm.is_disabled or vm.id in now.cluster.busy_resources:
            continue
        is_left_alone = now.cluster.maintenance or vm.maintenance or not vm.managed
        if not is_left_alone and not edits.why_unstoppable(now.cluster, vm):
            continue
        for node in vm.nodes:
            if node in now.answers and now.answers[node].has_libvirt:
                yield history_commands.reprobe(vm.id, node)


def list_empty_nodes(now: Situation) -> list[str]:
    """Return the nodes that are up, and have said that no guest runs on them."""
    empty = []
    for name, sight in now.sights.items():
        if sight is None or sight.domains:
            continue
        node = now.cluster.node(name)
        # A busy member may miss one question. It must not miss the rest of the shutdown for that.
        is_member = node is not None and node.state not in LOST
        if is_member or not sight.is_silent:
            empty.append(name)
    return empty


def list_doubtful_nodes(now: Situation) -> list[str]:
    """Return the silent nodes on which guests may still run."""
    return [name for name in list_host_names(now.cluster) if _is_doubtful(now, name)]


def _is_doubtful(now: Situation, name: str) -> bool:
    """Return whether this node does not answer, and may still run guests."""
    if sight := now.sights.get(name):
        return sight.is_silent and bool(sight.domains)
    node = now.cluster.node(name)
    return node is not None and (node.unclean or node.state not in LOST)


def list_running(now: Situation) -> list[str]:
    """Return the guests that are known to run: by the nodes' answers, or by Pacemaker's state for a
    member that does not answer."""
    running = {*map(now.name_of, now.places)}
    if now.cluster.stale_pacemaker() is None:
        members = {node.name for node in now.cluster.nodes if node.state not in LOST}
        unseen = members - now.answers.keys()
        running.update(vm.id for vm in now.cluster.vms if unseen.intersection(vm.nodes))
    return sorted(running)


def list_awaited(now: Situation) -> list[str]:
    """Return the guests that may still run and the nodes that have not answered, which the shutdown
    waits for before it stops the storage."""
    awaited = {*list_running(now)}
    times = now.times
    if now.now_s < times.ask_all_s:
        awaited.update(name for name in list_host_names(now.cluster) if name not in now.sights)
    # A silent node may run a shutdown of its own, which forces its guests at about the same time.
    if now.now_s < times.force_s + (times.give_up_storage_s - times.force_s) / 4:
        awaited.update(list_doubtful_nodes(now))
    if now.cluster.stale_pacemaker() is None and now.now_s < times.force_s:
        under_way = (VMState.STARTING, VMState.MIGRATING)
        awaited.update(vm.id for vm in now.cluster.vms if vm.state in under_way)
        awaited.update(vm.id for vm in list_vms_to_disable(now))
    return sorted(awaited)
