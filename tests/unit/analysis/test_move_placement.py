"""The placement of several VMs, compared with trying every placement."""

from collections import Counter
from itertools import product
from random import Random

import pytest

from backends.analysis.moves.placement import QUICK_EFFORT, Demand, find_stranded, place
from backends.model.cluster import VM, Cluster, Node, NodeState, VMState
from backends.model.huge_pages import FreePages, HugePages, PageBudget
from backends.model.replace import replace


def cluster_with(**free):
    nodes = (
        Node(name, name, NodeState.ONLINE, memory_bytes=100, memory_used_bytes=100 - size)
        for name, size in free.items()
    )
    return Cluster(nodes=tuple(nodes))


def vm(name, size, huge=False):
    return VM(name, VMState.RUNNING, node="a", memory_bytes=size, on_huge_pages=huge)


def preferring_b(*sizes):
    return [Demand((vm(f"vm{n}", size),), ("b", "c"), "b") for n, size in enumerate(sizes)]


class Generated:
    """VMs with bans, partners and huge pages, on nodes that have about the room that they need."""

    def __init__(self, seed):
        random, self.demands, needs = Random(seed), [], {}
        self.room = Counter()
        self.uses = {}
        for number in range(random.randint(3, 7)):
            nodes, vms = tuple(random.sample("bcd", random.choice((1, 2, 3, 3)))), []
            for name in (f"vm{number}", f"partner{number}")[: random.choice((1, 1, 1, 2))]:
                size, page = random.randint(2, 12), random.choice((0, 0, 0, 0, 2, 2, 1024))
                cells = frozenset([0] if page and random.random() < 0.4 else [])
                vms.append(vm(name, size, bool(page)))
                needs |= {name: (HugePages(size, page, cells),)} if page else {}
                self.uses[name] = [((page, cell), size) for cell in (None, *cells)]
                for kind, _ in self.uses[name]:
                    self.room[nodes[0], kind] += size + random.choice((-2, 0, 0, 0, 1, 3))
            self.demands.append(Demand(tuple(vms), tuple(sorted(nodes)), random.choice(nodes)))
        self.cluster = cluster_with(**{node: self.room[node, (0, None)] for node in "bcd"})
        free = {
            node: FreePages(
                {page: self.room[node, (page, None)] for page in (2, 1024)},
                bytes_by_cell={(page, 0): self.room[node, (page, 0)] for page in (2, 1024)},
            )
            for node in "bcd"
        }
        self.pages = PageBudget(needs, free)

    def fits(self, targets):
        used = Counter()
        for name, node in targets.items():
            for kind, size in self.uses[name]:
                used[node, kind] += size
        return all(size <= self.room[key] for key, size in used.items())

    def list_placements(self):
        for nodes in product(*((*each.nodes, None) for each in self.demands)):
            pairs = zip(self.demands, nodes, strict=True)
            yield {vm.id: node for each, node in pairs if node for vm in each.vms}


def test_as_many_vms_are_placed_as_in_the_best_of_all_placements():
    complete = 0
    for seed in range(300):
        case = Generated(seed)
        found, every = place(case.cluster, case.demands, case.pages), [*case.list_placements()]
        assert found.targets in every and case.fits(found.targets), seed
        assert not any(case.fits(each) for each in every if len(each) > len(found.targets)), seed
        assert sorted([*found.targets, *found.misfits]) == sorted(case.uses), seed
        complete += not found.misfits
    assert 50 < complete < 250


@pytest.mark.parametrize(("room", "targets"), [(10, "bbb"), (7, "bbc"), (6, "cbb")])
def test_vms_keep_their_preferred_node_as_far_as_all_fit(room, targets):
    found = place(cluster_with(b=room, c=4), preferring_b(4, 3, 3)).targets
    assert "".join(found[name] for name in sorted(found)) == targets


@pytest.mark.parametrize("count", [8, 12, 16, 24])
def test_a_tight_fit_is_found_with_little_effort_and_any_preferences(count):
    for seed in range(40):
        random = Random(seed)
        room = {node: random.randint(0, 1) for node in "bcd"}
        demands = []
        for n in range(count):
            size = random.randint(2, 32)
            room[random.choice("bcd")] += size
            preferred = random.choice("bcd") if seed % 2 else None
            demands.append(Demand((vm(f"vm{n}", size),), tuple(room), preferred))
        found = place(cluster_with(**room), demands, effort=QUICK_EFFORT)
        assert not found.misfits, seed
        for each in demands:
            room[found.targets[each.vms[0].id]] -= each.memory_bytes
        assert min(room.values()) >= 0, seed


def test_no_node_is_filled_up_while_another_has_room():
    found = place(cluster_with(b=30, c=80), preferring_b(10, 10, 10, 10))
    assert Counter(found.targets.values()) == {"b": 2, "c": 2}


def test_the_largest_vm_stays_unless_it_has_priority():
    cluster, (large, *small) = cluster_with(b=9, c=2), preferring_b(6, 3, 4)
    assert [*place(cluster, [large, *small]).misfits] == ["vm0"]
    assert [*place(cluster, [replace(large, priority=1), *small]).misfits] == ["vm2"]


def test_many_small_vms_are_placed_rather_than_a_few_large_ones():
    found = place(cluster_with(b=40, c=40), preferring_b(*[20] * 30, *[2] * 40))
    assert len(found.targets) == 40


def test_no_vm_is_called_stranded_if_some_placement_fits():
    vms = tuple(each.vms[0] for each in preferring_b(4, 3, 3))
    cluster = replace(cluster_with(a=0, b=6, c=4), vms=vms)
    assert find_stranded(cluster, cluster.nodes[0]) == ()
