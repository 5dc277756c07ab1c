"""Whether each VM fits into the memory of the other nodes, and all VMs of a node if it is lost."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping

from msgspec import Struct, field

from backends.doctor.check import Check, Recheck
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import domain, memory_bytes, unanswered
from backends.domain.model import Domain
from backends.model.cluster import VM
from backends.model.findings import Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import CANNOT_RUN, RUN_UNKNOWN, UNPROTECTED, Effect, Impact, Start
from backends.pacemaker.xml import number

MEMORY = Probe(
    "memory",
    "cat /proc/meminfo\ngrep -Hs . /sys/kernel/mm/hugepages/hugepages-*kB/free_hugepages; true",
)
GiB = 1 << 30
_HUGE = re.compile(r"/sys/kernel/mm/hugepages/hugepages-(\d{1,12})kB/free_hugepages:(\d{1,15})")


class FreeMemory(Struct, frozen=True):
    """Free memory of a node. Huge pages are reserved for guests that ask for them."""

    available_bytes: int
    huge_bytes: Mapping[int, int] = field(default_factory=dict)
    """By the size of a page in KiB."""
    default_kib: int | None = None

    def of(self, pages: int | None) -> int | None:
        """The free bytes for a guest on pages of this size in KiB: `None` means ordinary pages, 0
        huge pages of the default size."""
        if pages is None:
            return self.available_bytes
        return self.huge_bytes.get(pages or self.default_kib or 0)


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield MEMORY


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
    huge = {int(size): int(size) * int(count) * 1024 for size, count in _HUGE.findall(text)}
    return FreeMemory(told["MemAvailable"] * 1024, huge, told.get("Hugepagesize"))


def huge_pages_of(guest: Domain | None) -> int | None:
    """The size of a guest's huge pages in KiB: 0 is the default size, `None` means that it has
    none."""
    return guest.huge_pages.size_kib if guest and guest.huge_pages else None


def judge(context: CheckContext) -> Iterator[Finding]:
    yield from judge_room(context)
    pages = _pages(context)
    for node in context.nodes:
        yield from _judge_loss(context, node, _free(context), pages)


def judge_room(context: CheckContext) -> Iterator[Finding]:
    """Whether each VM fits on its possible targets. VMs that are moved to the same target together
    must fit there together."""
    free = _free(context)
    for node in context.nodes:
        if node not in free and _may_host(context, node):
            output = context.output(node, MEMORY.name)
            yield unanswered(Topic.MEMORY, "room", node, "its free memory", output, RUN_UNKNOWN)
    taken: Counter[tuple[str | None, int | None]] = Counter()
    for vm, _ in context.vms:
        if vm.node is not None:
            kind, size = _pages(context)[vm.id], memory_bytes(context, vm)
            may_go = {
                n: (free[n].of(kind) or 0) - taken.get((n, kind), 0)
                for n in context.targets(vm.id)
                if n in free
            }
            yield from _judge_vm(vm, size, may_go, huge=kind is not None)
            taken[context.targets_asked.get(vm.id), kind] += size or 0


def _may_host(context: CheckContext, node: str) -> bool:
    known = context.cluster.node(node)
    return context.answered(node) and known is not None and known.can_host


@cached_per_context
def _free(context: CheckContext) -> Mapping[str, FreeMemory]:
    """The free memory of each node that can host VMs, where it is known."""
    rooms = {n: parse_free_memory(context.output(n, MEMORY.name).stdout) for n in context.nodes}
    return {n: room for n, room in rooms.items() if room is not None and _may_host(context, n)}


@cached_per_context
def _pages(context: CheckContext) -> Mapping[str, int | None]:
    """The size of each VM's huge pages, as in `huge_pages_of`."""
    return {vm.id: huge_pages_of(domain(context, vm.id)) for vm, _ in context.vms}


def _judge_vm(vm: VM, size: int | None, others: dict[str, int], *, huge: bool) -> Iterator[Finding]:
    if size is None:
        seen = "the size of its memory is not known"
        yield Finding(Topic.MEMORY, "room", State.UNKNOWN, seen, vm=vm.id, impact=RUN_UNKNOWN)
        return
    if not others:
        return
    needs = f"{size / GiB:.1f} GiB{' of huge pages' if huge else ''}"
    full = {node: room for node, room in others.items() if room < size}
    if not full:
        seen = f"{needs} fits on {', '.join(others)}"
        yield Finding(Topic.MEMORY, "room", State.OK, seen, vm=vm.id)
        return
    told = ", ".join(f"{node} has {room / GiB:.1f} GiB free" for node, room in full.items())
    nowhere = len(full) == len(others)
    why = "QEMU cannot start there" if huge else "a move there fails, or makes the node swap"
    yield Finding(
        Topic.MEMORY,
        "room",
        State.WRONG if nowhere else State.WARNING,
        f"{needs} needed, {told}",
        why,
        vm=vm.id,
        fixes=(
            Fix(("move another VM away from there first, or give this one less memory",)),
            *([Fix(("vm.nr_hugepages = …",), "/etc/sysctl.conf")] if huge else []),
        ),
        impact=CANNOT_RUN if huge else Impact(Effect.RISKY, Start.UNKNOWN),
        paths=tuple(MigrationPath(target=node) for node in full),
    )


def _judge_loss(
    context: CheckContext,
    lost: str,
    free: Mapping[str, FreeMemory],
    pages: Mapping[str, int | None],
) -> Iterator[Finding]:
    """Place the VMs of a lost node: the largest first, each where most memory is free. VMs of
    unknown size are not counted."""
    left = {
        kind: {node: room.of(kind) or 0 for node, room in free.items() if node != lost}
        for kind in set(pages.values())
    }
    sizes = {vm.id: memory_bytes(context, vm) for vm, _ in context.vms if vm.node == lost}
    unplaced = sorted(((size, vm) for vm, size in sizes.items() if size is not None), reverse=True)
    if not unplaced or not free.keys() - {lost}:
        return
    left_over: list[str] = []
    for size, vm in unplaced:
        room = left[pages[vm]]
        may_go = [node for node in context.targets(vm) if node in room]
        node = max(may_go, key=lambda name: room[name], default=None)
        if node is None or room[node] < size:
            left_over.append(vm)
        else:
            room[node] -= size
    if left_over:
        yield Finding(
            Topic.MEMORY,
            "loss of the node",
            State.WARNING,
            f"without {lost} there is no room for {', '.join(left_over)}",
            "they stay down, or are started on a full node; nor can the node be evacuated",
            lost,
            fixes=(Fix(("more memory, or fewer or smaller VMs",)),),
            concerns=tuple(left_over),
            impact=UNPROTECTED,
        )
    else:
        count = f"{len(unplaced)} VM{'s' if len(unplaced) > 1 else ''}"
        seen = f"the other nodes have room for its {count}; the audit says where they would start"
        yield Finding(Topic.MEMORY, "loss of the node", State.OK, seen, node=lost)


CHECK = Check(
    Topic.MEMORY, "room", judge, probes, before_move=Recheck(("room",), judge_room, probes)
)
