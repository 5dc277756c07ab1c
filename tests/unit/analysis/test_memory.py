"""VMs go home, and leave a node, without ever needing more memory than a node has."""

from __future__ import annotations

from collections import Counter
from random import Random

from backends.analysis.moves.memory import order_that_fits
from backends.model.cluster import Cluster, Node, NodeState
from backends.model.replace import replace
from support.core.clusters import make_cluster, vm

Places = dict[str, str]


def used(sizes: dict[str, int], places: Places, node: str) -> int:
    return sum(sizes[name] for name in places if places[name] == node)


def cluster_of(memory: dict[str, int], sizes: dict[str, int], places: Places) -> Cluster:
    nodes = tuple(
        Node(n, n, NodeState.ONLINE, memory_bytes=size, memory_used_bytes=used(sizes, places, n))
        for n, size in memory.items()
    )
    vms = (replace(vm(name, places[name]), memory_bytes=size) for name, size in sizes.items())
    return make_cluster(*vms, nodes=nodes)


class Scrambled:
    """Equal nodes whose memory is used to 85 %, and two random placements that fit."""

    def __init__(self, seed: int, nodes: int, vms: int) -> None:
        self.random = Random(seed)
        self.nodes = [f"node{n}" for n in range(nodes)]
        self.homes = self.places = {}
        while not (self.homes and self.places):
            self.sizes = {f"vm{n}": self.random.randint(100, 1600) for n in range(vms)}
            self.memory = round(sum(self.sizes.values()) / 0.85 / nodes)
            self.homes, self.places = self._place(), self._place()
        self.away = {vm: home for vm, home in self.homes.items() if home != self.places[vm]}

    def _place(self) -> Places:
        places: Places = {}
        for name in self.sizes:
            if not (roomy := [node for node in self.nodes if self.fits(places, name, node)]):
                return {}
            places[name] = self.random.choice(roomy)
        return places

    def fits(self, places: Places, name: str, node: str) -> bool:
        return used(self.sizes, places, node) + self.sizes[name] <= self.memory

    def order(self) -> Places | None:
        cluster = cluster_of(dict.fromkeys(self.nodes, self.memory), self.sizes, self.places)
        return order_that_fits(cluster, self.away)

    def can_go_home(self) -> bool:
        """Try every sequence of moves of the VMs that are not at home."""
        seen, untried = set(), [self.places]
        while untried:
            places = untried.pop()
            if places == self.homes:
                return True
            if tuple(places.values()) not in seen:
                seen.add(tuple(places.values()))
                untried += [
                    {**places, name: home}
                    for name, home in self.homes.items()
                    if places[name] != home and self.fits(places, name, home)
                ]
        return False

    def assert_leads_home(self, order: Places) -> None:
        places = dict(self.places)
        for name, node in order.items():
            assert self.fits(places, name, node)
            places[name] = node
        assert places == self.homes


def test_a_scrambled_cluster_goes_home_whenever_any_order_leads_there() -> None:
    possible: Counter[bool] = Counter()
    for seed in range(500):
        case = Scrambled(seed, nodes=3 + seed % 2, vms=6 + seed % 5)
        order = case.order()
        assert (order is not None) == case.can_go_home(), seed
        if order is not None:
            case.assert_leads_home(order)
        possible[order is not None] += 1
    assert min(possible[True], possible[False]) > 30, possible


def test_300_vms_on_16_nodes_go_home() -> None:
    case = Scrambled(1, nodes=16, vms=300)
    order = case.order()
    assert order is not None
    case.assert_leads_home(order)


def test_huge_pages_are_counted_apart_and_unknown_memory_prevents_nothing() -> None:
    cluster = cluster_of({"a": 9, "b": 9}, {"x": 5}, {"x": "a"})
    cluster = replace(cluster, vms=(replace(cluster.vms[0], on_huge_pages=True),))
    assert order_that_fits(cluster, {"x": "b"}) == {"x": "b"}
    few = tuple(replace(node, free_huge_pages_bytes=4) for node in cluster.nodes)
    assert order_that_fits(replace(cluster, nodes=few), {"x": "b"}) is None
