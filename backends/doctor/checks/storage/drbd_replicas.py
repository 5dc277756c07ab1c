"""Count the replicas of a DRBD resource from the views of the nodes. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from backends.doctor.checks.storage.drbd_config import View
from backends.doctor.checks.storage.drbd_status import BEHIND, Peer
from backends.model.replicas import Replica, ReplicaSet


def count_replicas(
    views: Mapping[str, View], nodes: Collection[str], vms: tuple[str, ...], *, is_managed: bool
) -> Iterator[ReplicaSet]:
    """A set for each node with a view, and for each of `nodes` that only a peer tells of."""
    hosts = {node: (view, _hosts(node, view, nodes)) for node, view in views.items()}
    for view, known in list(hosts.values()):
        for each in known:
            if each.host in nodes and each.is_reached:
                others = (other for other in known if other is not each)
                hosts.setdefault(each.host, (view, (each, *others)))
    for node, (view, known) in hosts.items():
        name, volumes, net = view.resource.name, len(view.resource.disks), view.net
        yield ReplicaSet(name, node, vms, volumes, known, net.quorum, net.redundancy, is_managed)


def _hosts(node: str, view: View, nodes: Collection[str]) -> tuple[Replica, ...]:
    """A peer in the cluster whose name is that of no node may be any node that is not named."""
    resource = view.resource
    own = Peer(node, "Connected", disks=resource.disks)
    unnamed = frozenset(nodes) - {node, *(peer.name for peer in resource.peers)}
    return (
        *(
            _replica(peer, frozenset([peer.name]) if peer.name in nodes else unnamed)
            for peer in (own, *resource.peers)
        ),
        *(_replica(peer, frozenset()) for peer in view.outside),
    )


def _replica(peer: Peer, nodes: frozenset[str]) -> Replica:
    is_dialled = bool(nodes) and peer.connection != "StandAlone"
    return Replica(
        peer.name,
        nodes,
        frozenset(volume for volume, disk in enumerate(peer.disks) if disk == "UpToDate"),
        has_disk=not peer.is_client and set(peer.disks) != {"Diskless"},
        is_reached=peer.connected,
        is_outdated=set(peer.disks) == {"Outdated"},
        recovers=not BEHIND.isdisjoint(peer.disks) if peer.connected else is_dialled,
    )
