"""Storage: each VM needs orders and colocations with its storage, and no forgotten ban on that."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from backends.doctor.checks.storage import drbd, guest_files, providers
from backends.doctor.checks.storage.disks import Storage
from backends.doctor.checks.storage.fixes import colocate, order
from backends.doctor.checks.storage.paths import PathInfo
from backends.doctor.context import CheckContext
from backends.doctor.resources import CibResources, Resource
from backends.model.cluster import VM
from backends.model.commands import constraint_commands
from backends.model.findings import Code, Finding, Fix, State, Topic
from backends.model.impact import HARMLESS, UNCLEAN_STOP, UNPROTECTED, Impact, Start
from backends.model.plan import Command
from backends.model.replace import replace
from backends.model.text import all_of, with_reason
from backends.pacemaker.cib.locations import Restriction, is_cli_constraint

_FENCE_HANDLER = "drbd-fence-by-handler-"
_MAY_MOVE = Fix(("# Pacemaker may then move the storage, which reboots the VMs on it",))


def judge(context: CheckContext, storage: Storage) -> Iterator[Finding]:
    configuration = context.configuration
    users: dict[tuple[str, str], list[str]] = {}
    restricted: dict[Restriction, list[str]] = {}
    files = {vm.id: [each.path for each in its] for vm, its in guest_files.states(context)}
    for vm, resource in context.vms:
        needed = configuration.dependencies.colocated_with(vm.id)
        for place in _places(vm, resource, storage, files.get(vm.id, [])):
            stack = [resource, *providers.layers(context, vm.node or "", place)]
            for dependent, provider in providers.needs(context, stack):
                users.setdefault((dependent.id, provider.id), []).append(vm.id)
                needed[provider.id] = provider.promotable
        for restriction in configuration.restrictions:
            if restriction.restricts(needed) and not _is_idle_ban(context, restriction, vm):
                restricted.setdefault(restriction, []).append(vm.id)
    for (upper, lower), vms in users.items():
        dependent, provider = configuration.resources[upper], configuration.resources[lower]
        for finding in _of_need(configuration, dependent, provider):
            if dependent.is_vm:
                yield replace(finding, vm=dependent.id)
            else:
                yield replace(finding, concerns=tuple(dict.fromkeys(vms)))
    for restriction, vms in restricted.items():
        yield replace(_of_restriction(context, restriction), concerns=tuple(vms))


def _is_idle_ban(context: CheckContext, restriction: Restriction, vm: VM) -> bool:
    """Return whether a ban by command keeps storage only from where the VM cannot run anyway."""
    barred = context.barred.get(vm.id, frozenset()).difference(context.hosts(vm.id))
    is_ban = is_cli_constraint(restriction.id) and bool(restriction.banned)
    return is_ban and barred.issuperset(restriction.banned)


def _places(vm: VM, resource: Resource, storage: Storage, files: list[str]) -> Iterator[PathInfo]:
    """Yield the disks of a VM, the other files of its guest, and the file with its XML."""
    examined = storage.places.get(vm.node or "", {})
    disks = (disk.path for disk in storage.disks.get(vm.id, ()))
    for path in filter(None, (*disks, *files, resource.config)):
        yield examined.get(path) or PathInfo(path)


def _of_need(
    configuration: CibResources, dependent: Resource, provider: Resource
) -> Iterator[Finding]:
    needs = f"{dependent.id} needs {provider.id}"
    if not _includes(configuration.dependencies.ordered_after(dependent.id), provider):
        yield Finding(
            Topic.STORAGE,
            "order",
            State.WARNING,
            f"{needs}, but is not ordered after {'its promotion' if provider.promotable else 'it'}",
            "after a boot it may start too early, and in a standby its storage may be taken away "
            "while it still runs",
            fixes=_unless_grouped(dependent, provider, order(dependent, provider)),
            code=Code.ORDER,
            impact=UNCLEAN_STOP,
        )
    elif _may_arrive_early(configuration, dependent, provider):
        through = f"its group {dependent.group}" if dependent.group else "another resource"
        yield Finding(
            Topic.STORAGE,
            "order",
            State.WARNING,
            f"{needs}, but is ordered after it only through {through}",
            "such an order does not delay a migration. When a node comes back, Pacemaker may "
            "migrate the VM there before its storage is ready, and the migration fails",
            fixes=Fix.of(order(dependent, provider)),
            code=Code.ORDER,
            impact=UNPROTECTED,
        )
    if not _is_colocated(configuration, dependent, provider):
        role = "its promoted instance" if provider.promotable else "it"
        yield Finding(
            Topic.STORAGE,
            "colocation",
            State.WRONG if provider.on_one_node else State.WARNING,
            f"{needs}, but is not colocated with {role}",
            "Pacemaker may send it to a node without its storage, where it fails to start",
            fixes=_unless_grouped(dependent, provider, colocate(dependent, provider)),
            impact=Impact(start=Start.UNKNOWN) if provider.on_one_node else UNPROTECTED,
            code=Code.COLOCATION,
        )


def _includes(dependencies: Mapping[str, bool], provider: Resource) -> bool:
    return provider.id in dependencies and (dependencies[provider.id] or not provider.promotable)


def _may_arrive_early(configuration: CibResources, vm: Resource, provider: Resource) -> bool:
    """Return whether Pacemaker may migrate a VM to a node where its storage is still starting."""
    if not vm.is_vm or vm.clone or vm.allow_migrate is False:
        return False
    if not provider.clone:
        return False  # It moves with the VM, which is then stopped and started in order.
    graphs, resources = configuration.dependencies, configuration.resources
    earlier = graphs.restarted_with(vm.id).keys() & graphs.colocated_with(vm.id).keys()
    if any(not (resources[name].is_vm or resources[name].clone) for name in earlier):
        return False  # The same goes for a VM behind its address, for example.
    return not _includes(_find_awaited(configuration, vm), provider)


def _find_awaited(configuration: CibResources, vm: Resource) -> dict[str, bool]:
    """Return what a VM's migration waits for, each with whether it waits for its promotion.

    It waits for the clones that its own orders name, with all that starts before them. It also
    waits for an earlier VM that migrates with it, and so for that one's clones.
    """
    graphs = configuration.dependencies
    migrating = [vm.id]
    for name in graphs.ordered_after(vm.id):
        if name in graphs.colocated_with(vm.id) or vm.id in graphs.colocated_with(name):
            migrating.append(name)
    awaited: dict[str, bool] = {}
    for name in migrating:
        for first, promoted in graphs.own_orders.get(name, {}).items():
            if not configuration.resources[first].clone:
                continue
            for each, is_promoted in (*graphs.ordered_after(first).items(), (first, promoted)):
                awaited[each] = is_promoted or awaited.get(each, False)
    return awaited


def _is_colocated(configuration: CibResources, dependent: Resource, provider: Resource) -> bool:
    """Two resources are also together if both follow one that is on a single node."""
    own, others = (
        configuration.dependencies.colocated_with(each.id) | {each.id: each.promotable}
        for each in (dependent, provider)
    )
    common = filter(None, map(configuration.resources.get, own.keys() & others.keys()))
    return _includes(own, provider) or any(
        each.on_one_node and _includes(own, each) and _includes(others, each) for each in common
    )


def _unless_grouped(dependent: Resource, provider: Resource, command: Command) -> tuple[Fix, ...]:
    """A constraint against the order of a group would be a loop."""
    if dependent.group and dependent.group == provider.group:
        advice = f"# in the group {dependent.group}, put {provider.id} before {dependent.id}"
        return (Fix((advice,), restarts=True),)
    if dependent.is_vm:
        return Fix.of(command)
    price = f"# where {provider.id} is not active, this may stop {dependent.id} and its VMs"
    return (Fix((price, str(command))),)


def _of_restriction(context: CheckContext, restriction: Restriction) -> Finding:
    name, resource = restriction.id, restriction.resource
    if restriction.banned:
        state = "being promoted" if restriction.promoted else "running"
        seen = f"{name} keeps {resource} from {state} on {all_of(restriction.banned)}"
        why = "the VMs that need it cannot run there, not even when their own node is lost"
    else:
        seen = f"{name} holds {resource} on {all_of(restriction.preferred)}"
        why = "it returns there whenever it can, and takes the VMs that need it along"
    finding = Finding(
        Topic.STORAGE,
        "constraints",
        State.WARNING,
        seen,
        why,
        impact=UNPROTECTED if restriction.banned else HARMLESS,
    )
    if name.startswith(_FENCE_HANDLER):
        return _of_fence_handler(context, restriction, finding)
    if not is_cli_constraint(name):
        return replace(finding, state=State.NOT_USED)
    nodes = restriction.banned or restriction.preferred
    clear = Fix(tuple(str(constraint_commands.clear_move(resource, node)) for node in nodes))
    ids = {constraint_commands.ban_id(resource, node) for node in restriction.banned}
    if len(nodes) > 1 or name not in (ids or {constraint_commands.preference_id(resource)}):
        clear = Fix((str(constraint_commands.delete_constraint(name)),))
    return replace(
        finding, why=with_reason("a move or a ban left it behind", why), fixes=(_MAY_MOVE, clear)
    )


def _of_fence_handler(context: CheckContext, restriction: Restriction, finding: Finding) -> Finding:
    """Until the replicas are the same again, this constraint keeps guests from stale data."""
    resources = (context.configuration.resources[each] for each in restriction.primitives)
    if all(drbd.is_in_sync(context, each.parameters.get("drbd_resource")) for each in resources):
        why = with_reason(
            "DRBD's fence handler left it behind, and the replicas are in sync", finding.why
        )
        delete = Fix((str(constraint_commands.delete_constraint(restriction.id)),))
        return replace(finding, why=why, fixes=(_MAY_MOVE, delete))
    why = f"{finding.why}. Leave it until DRBD is in sync: it keeps them from outdated data"
    return replace(finding, why=why)
