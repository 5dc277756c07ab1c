"""Whether the other nodes have memory and huge pages for each VM, and for all of a lost node."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct

from backends.analysis.moves.capacity import Capacity
from backends.analysis.moves.footprint import grow_to_maximum, needed_bytes
from backends.analysis.moves.placement import QUICK_EFFORT, Demand, place
from backends.doctor.check import Check, Recheck
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import domain, domains, memory_bytes, unanswered
from backends.model.cluster import VM, Cluster
from backends.model.findings import Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.huge_pages import POOL_FILES, FreePages, PageBudget, parse_pools
from backends.model.impact import CANNOT_RUN, RUN_UNKNOWN, UNPROTECTED, Effect, Impact, Start
from backends.model.replace import replace
from backends.pacemaker.xml import number

MEMORY = Probe("memory", f"cat /proc/meminfo\ngrep -Hs . {POOL_FILES}; true", is_quick=True)
CELLS = Probe(
    "huge pages by NUMA node",
    "grep -Hs . /sys/devices/system/node/node*/hugepages/hugepages-*kB/free_hugepages; true",
    is_quick=True,
)
GiB = 1 << 30
_MAKE_ROOM = Fix(("move another VM away from there first",))
_OF_CELL = re.compile(r"node(\d{1,4})/hugepages/hugepages-(\d{1,12})kB/free_hugepages:(\d{1,15})")


class FreeMemory(Struct, frozen=True):
    """Free memory of a node. Huge pages are reserved for guests that ask for them."""

    available_bytes: int
    pages: FreePages


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield MEMORY


def further_probes(context: CheckContext, _node: str) -> Iterator[Probe]:
    if any(each.cells for guest in domains(context).values() for each in guest.huge_pages):
        yield CELLS


def parse_free_memory(text: str) -> FreeMemory | None:
    """Parse the output of `MEMORY`. `MemAvailable` (Linux 3.14) is what the kernel can provide
    without swapping."""
    told: dict[str, int] = {}
    for line in text.splitlines():
        name, _, value = line.partition(":")
        kib = number(value.split()[0]) if value.split() else None
        if kib is not None:
            told.setdefault(name, kib)
    if "MemAvailable" not in told:
        return None
    available_bytes = told["MemAvailable"] * 1024
    pages = replace(parse_pools(text, available_bytes), default_kib=told.get("Hugepagesize"))
    return FreeMemory(available_bytes, pages)


@cached_per_context
def page_budget(context: CheckContext) -> PageBudget:
    """Return the huge pages that the guests need, and those that the nodes have free."""
    needs = {vm: guest.huge_pages for vm, guest in domains(context).items() if guest.huge_pages}
    free = {}
    for node, memory in _free(context).items() if needs else ():
        rows = (map(int, row) for row in _OF_CELL.findall(context.output(node, CELLS.name).stdout))
        by_cell = {(size, cell): size * count * 1024 for cell, size, count in rows}
        free[node] = replace(memory.pages, bytes_by_cell=by_cell)
    return PageBudget(needs, free)


def judge(context: CheckContext) -> Iterator[Finding]:
    yield from judge_room(context)
    for node in context.nodes:
        yield from _judge_loss(context, node)


def judge_room(context: CheckContext) -> Iterator[Finding]:
    """Whether each VM fits on its possible targets. VMs that are moved to the same target together
    must fit there together."""
    free = _free(context)
    for node in context.nodes:
        if node not in free and _may_host(context, node):
            output = context.output(node, MEMORY.name)
            yield unanswered(Topic.MEMORY, "room", node, "its free memory", output, RUN_UNKNOWN)
    turns = defaultdict[str | None, list[VM]](list)
    for vm, _ in context.vms:
        if vm.node is not None:
            turns[vm.node if context.in_turns else None].append(vm)
    for vms in turns.values():
        yield from _judge_together(context, vms)


def _judge_together(context: CheckContext, vms: Sequence[VM]) -> Iterator[Finding]:
    free = _free(context)
    capacity = Capacity(_measure_nodes(context))
    budget = page_budget(context)
    placed: dict[str, str] = {}
    for vm in vms:
        nodes = [node for node in context.targets(vm.id) if node in free]
        target = context.targets_asked.get(vm.id)
        if vm.id in budget.needs and nodes:
            yield from _judge_pages(budget, vm.id, nodes, placed)
            if target and not budget.describe_shortage(vm.id, target, placed):
                placed[vm.id] = target
        ordinary = _on_ordinary_pages(context, vm)
        if ordinary.memory_bytes != 0:
            yield from _judge_vm(ordinary, nodes, capacity)
            if target:
                capacity.take([ordinary], target)


def _may_host(context: CheckContext, node: str) -> bool:
    known = context.cluster.node(node)
    return context.answered(node) and known is not None and known.can_host


@cached_per_context
def _free(context: CheckContext) -> Mapping[str, FreeMemory]:
    """The free memory of each node that can host VMs, where it is known."""
    rooms = {n: parse_free_memory(context.output(n, MEMORY.name).stdout) for n in context.nodes}
    return {n: room for n, room in rooms.items() if room is not None and _may_host(context, n)}


@cached_per_context
def _measure_nodes(context: CheckContext) -> Cluster:
    """Return the nodes with the free memory that was probed, which is newer than libvirt's."""
    free = _free(context)
    nodes = tuple(
        replace(node, memory_bytes=free[node.name].available_bytes, memory_used_bytes=0)
        for node in context.cluster.nodes
        if node.name in free
    )
    return Cluster(nodes=nodes)


def _on_ordinary_pages(context: CheckContext, vm: VM) -> VM:
    """Return the VM without the memory that it has on huge pages, which `PageBudget` counts."""
    guest = domain(context, vm.id)
    if guest is None or not guest.huge_pages:
        return replace(vm, memory_bytes=memory_bytes(context, vm), on_huge_pages=False)
    size = max(0, (guest.memory_bytes or 0) - sum(each.memory_bytes for each in guest.huge_pages))
    return replace(vm, memory_bytes=size, resident_bytes=None, on_huge_pages=False)


def _judge_pages(
    budget: PageBudget, vm: str, nodes: Sequence[str], placed: Mapping[str, str]
) -> Iterator[Finding]:
    """Judge a guest's huge pages on these nodes. `placed`: the targets of VMs that come first."""
    short = {node: seen for node in nodes if (seen := budget.describe_shortage(vm, node, placed))}
    is_bound = any(each.cells for each in budget.needs[vm])
    unknown = [n for n in nodes if is_bound and n not in short and not budget.free[n].bytes_by_cell]
    cell = " --cellno NUMA-NODE" if is_bound else ""
    allocate = f"virsh -c qemu:///system allocpages SIZE COUNT{cell} --add"
    price = "# other guests lose that memory; it lasts until a reboot (see vm.nr_hugepages)"
    reserve = Fix((allocate, price))
    for node, seen in short.items():
        yield Finding(
            Topic.MEMORY,
            "room",
            State.WRONG if len(short) == len(nodes) else State.WARNING,
            seen,
            "QEMU cannot start there",
            vm=vm,
            fixes=(_MAKE_ROOM, replace(reserve, node=node)),
            impact=CANNOT_RUN,
            paths=(MigrationPath(target=node),),
        )
    for node in unknown:
        seen = "its free huge pages by NUMA node are not known"
        yield Finding(Topic.MEMORY, "room", State.UNKNOWN, seen, "", node, vm, impact=RUN_UNKNOWN)
    if not short and not unknown:
        size = sum(each.memory_bytes for each in budget.needs[vm])
        seen = f"{size / GiB:.1f} GiB of huge pages fits on {', '.join(nodes)}"
        yield Finding(Topic.MEMORY, "room", State.OK, seen, vm=vm)


def _judge_vm(vm: VM, others: Sequence[str], capacity: Capacity) -> Iterator[Finding]:
    size = needed_bytes(vm)
    if size is None:
        seen = "the size of its memory is not known"
        yield Finding(Topic.MEMORY, "room", State.UNKNOWN, seen, vm=vm.id, impact=RUN_UNKNOWN)
        return
    if not others:
        return
    needs = f"{size / GiB:.1f} GiB"
    full = {n: max(0, capacity.left_bytes(vm, n)) for n in others if not capacity.fits([vm], n)}
    if not full:
        seen = f"{needs} fits on {', '.join(others)}"
        yield Finding(Topic.MEMORY, "room", State.OK, seen, vm=vm.id)
        return
    told = ", ".join(f"{node} has {room / GiB:.1f} GiB free" for node, room in full.items())
    nowhere = len(full) == len(others)
    why = "a move there fails, or makes the node swap"
    yield Finding(
        Topic.MEMORY,
        "room",
        State.WRONG if nowhere else State.WARNING,
        f"{needs} needed, {told}",
        why,
        vm=vm.id,
        fixes=(_MAKE_ROOM,),
        impact=Impact(Effect.RISKY, Start.UNKNOWN),
        paths=tuple(MigrationPath(target=node) for node in full),
    )


def _find_misfits(context: CheckContext, vms: Sequence[VM]) -> list[str]:
    """Return those of these VMs for which no other node has room, as an evacuation places them."""
    free = _free(context)
    demands = []
    for vm in vms:
        targets = tuple(node for node in context.targets(vm.id) if node in free and node != vm.node)
        demands.append(Demand((vm,), targets))
    return list(place(_measure_nodes(context), demands, page_budget(context), QUICK_EFFORT).misfits)


def _judge_loss(context: CheckContext, lost: str) -> Iterator[Finding]:
    """Judge whether the VMs of a lost node could start elsewhere. VMs of unknown size are not
    counted."""
    residents = [_on_ordinary_pages(context, vm) for vm, _ in context.vms if vm.node == lost]
    vms = [vm for vm in residents if vm.memory_bytes is not None]
    if not vms or not _free(context).keys() - {lost}:
        return
    if left_over := _find_misfits(context, [grow_to_maximum(vm) for vm in vms]):
        yield Finding(
            Topic.MEMORY,
            "loss of the node",
            State.WARNING,
            f"without {lost} there is no room for {', '.join(left_over)}",
            "they stay down, or are started on a full node",
            lost,
            concerns=tuple(left_over),
            impact=UNPROTECTED,
        )
    else:
        count = f"{len(vms)} VM{'s' if len(vms) > 1 else ''}"
        seen = f"the other nodes have room for its {count}; the audit says where they would start"
        yield Finding(Topic.MEMORY, "loss of the node", State.OK, seen, node=lost)


CHECK = Check(
    Topic.MEMORY,
    "room",
    judge,
    probes,
    further_probes,
    before_move=Recheck(("room",), judge_room, probes, further_probes),
)
