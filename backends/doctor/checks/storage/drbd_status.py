"""Parse what the DRBD tools of 8.3, 8.4 and 9 print, and find who can become primary. Pure.

The formats are those of drbd-utils (user/v9 and user/v84 drbdsetup.c, drbdadm_dump.c) and, for
/proc/drbd, of the kernel's drbd_proc.c.

A node can become primary if its own data, or that of a connected peer, is up to date:
`is_valid_state` of drbd_state.c (8.4 and 9). It reads what it lacks over the network.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable

import msgspec

from backends.doctor.probes import decode
from backends.model.errors import BadAnswer
from backends.model.failures import cite
from backends.model.replace import replace
from backends.pacemaker.xml import number


class Peer(msgspec.Struct, frozen=True):
    """Another node with the same DRBD resource, as this node sees it."""

    name: str
    connection: str
    role: str = "Unknown"
    disks: tuple[str, ...] = ()
    replication: tuple[str, ...] = ()
    is_client: bool | None = None
    """Whether it is meant to have no disk; `None` if DRBD does not say."""

    @property
    def connected(self) -> bool:
        return self.connection == "Connected"


class Resource(msgspec.Struct, frozen=True):
    name: str
    role: str
    disks: tuple[str, ...] = ()
    """The disk state of each volume on this node."""
    minors: tuple[int, ...] = ()
    peers: tuple[Peer, ...] = ()
    is_client: bool | None = None


class Net(msgspec.Struct, frozen=True):
    """Settings that decide whether two nodes may be primary; `None` means not known."""

    two_primaries: bool | None = None
    protocol: str | None = None
    fencing: str | None = None
    peer: str | None = None
    """The name of the peer, where it is known."""
    quorum: str | None = None
    """How many votes a node needs to write (DRBD 9); `None` if that is off."""
    redundancy: str | None = None
    """How many of them have to be up to date."""


class _Device(msgspec.Struct, frozen=True, rename="kebab"):
    minor: int
    disk_state: str
    client: bool | str | None = None


class _PeerDevice(msgspec.Struct, frozen=True, rename="kebab"):
    replication_state: str
    peer_disk_state: str
    peer_client: bool | str | None = None


class _Connection(msgspec.Struct, frozen=True, rename="kebab"):
    name: str
    connection_state: str
    peer_role: str = "Unknown"
    peer_devices: tuple[_PeerDevice, ...] = msgspec.field(name="peer_devices", default=())


class _Resource(msgspec.Struct, frozen=True):
    name: str
    role: str
    devices: tuple[_Device, ...] = ()
    connections: tuple[_Connection, ...] = ()


def parse_status(text: str) -> tuple[Resource, ...]:
    """Parse `drbdsetup status`, with `--json` if that release has the option. Raises
    `BadAnswer`."""
    return _json_status(text) if text.lstrip().startswith("[") else _text_status(text)


def _json_status(text: str) -> tuple[Resource, ...]:
    return tuple(
        Resource(
            name=each.name,
            role=each.role,
            disks=tuple(device.disk_state for device in each.devices),
            minors=tuple(device.minor for device in each.devices),
            peers=tuple(
                Peer(
                    name=peer.name,
                    connection=peer.connection_state,
                    role=peer.peer_role,
                    disks=tuple(device.peer_disk_state for device in peer.peer_devices),
                    replication=tuple(device.replication_state for device in peer.peer_devices),
                    is_client=_is_client(device.peer_client for device in peer.peer_devices),
                )
                for peer in each.connections
            ),
            is_client=_is_client(device.client for device in each.devices),
        )
        for each in decode(text, tuple[_Resource, ...], "drbdsetup status")
    )


def _is_client(volumes: Iterable[bool | str | None]) -> bool | None:
    said = set(volumes)
    return False if said & {False, "no"} else True if said & {True, "yes"} else None


def _text_status(text: str) -> tuple[Resource, ...]:
    """By indentation: 0 is a resource, 2 its own disks and its peers, 4 the peers' disks."""
    found: list[Resource] = []
    in_peer = False
    for line in text.splitlines():
        words = line.split()
        if not words or words[0].startswith("#"):
            continue
        indent = len(line) - len(line.lstrip())
        pairs = dict(word.split(":", 1) for word in words if ":" in word)
        if indent == 0:
            if "role" not in pairs or ":" in words[0]:
                raise BadAnswer(
                    f"drbdsetup status gave an unexpected answer: {cite(repr(line[:80]))}"
                )
            found.append(Resource(words[0], pairs["role"]))
            in_peer = False
            continue
        if not found:
            raise BadAnswer(f"drbdsetup status gave an unexpected answer: {cite(repr(line[:80]))}")
        if indent == 2:
            in_peer = ":" not in words[0] or "node-id" in pairs
        if in_peer and indent == 2:
            name = words[0] if ":" not in words[0] else f"node {pairs['node-id']}"
            peer = Peer(name, pairs.get("connection", "Connected"), pairs.get("role", "Unknown"))
            found[-1] = replace(found[-1], peers=(*found[-1].peers, peer))
        elif in_peer:
            found[-1] = _with_peer_words(found[-1], pairs)
        else:
            found[-1] = _with_own_words(found[-1], pairs)
    return tuple(found)


def _with_own_words(resource: Resource, pairs: dict[str, str]) -> Resource:
    minor = number(pairs.get("minor"))
    disk = pairs.get("disk")
    return replace(
        resource,
        disks=(*resource.disks, disk) if disk else resource.disks,
        minors=resource.minors if minor is None else (*resource.minors, minor),
        is_client=_is_client([resource.is_client, pairs.get("client")]),
    )


def _with_peer_words(resource: Resource, pairs: dict[str, str]) -> Resource:
    peer = resource.peers[-1]
    disk = pairs.get("peer-disk") or pairs.get("disk")
    if disk:
        replication = pairs.get("replication") or ("Established" if peer.connected else "Off")
        disks, states = (*peer.disks, disk), (*peer.replication, replication)
        peer = replace(peer, disks=disks, replication=states)
    peer = replace(peer, is_client=_is_client([peer.is_client, pairs.get("peer-client")]))
    return replace(resource, peers=(*resource.peers[:-1], peer))


_PROC_LINE = re.compile(
    r" *(?P<minor>\d{1,7}): cs:(?P<state>\w+)"
    r"(?: (?:ro|st):(?P<role>\w+)/(?P<peer_role>\w+)"
    r" ds:(?P<disk>\w+)/(?P<peer_disk>\w+) (?P<protocol>[ABC ]))?"
)
_CONNECTED_STATES = frozenset(
    [
        "Connected",
        "StartingSyncS",
        "StartingSyncT",
        "WFBitMapS",
        "WFBitMapT",
        "WFSyncUUID",
        "SyncSource",
        "SyncTarget",
        "VerifyS",
        "VerifyT",
        "PausedSyncS",
        "PausedSyncT",
        "Ahead",
        "Behind",
    ]
)
"""States of an established connection in /proc/drbd. Later releases call them replication
states."""


def parse_proc(text: str) -> dict[int, tuple[Resource, Net]]:
    """Parse `/proc/drbd` of 8.x, by minor. In 9 the file has only a version: the result is empty.

    Raises `BadAnswer`.
    """
    if not text.startswith("version: "):
        raise BadAnswer("/proc/drbd does not begin with a version")
    found: dict[int, tuple[Resource, Net]] = {}
    for line in text.splitlines():
        match = _PROC_LINE.match(line)
        if match is None or match["role"] is None:
            continue
        minor, state = int(match["minor"]), match["state"]
        connected = state in _CONNECTED_STATES
        peer = Peer(
            name="peer",
            connection="Connected" if connected else state,
            role=match["peer_role"],
            disks=(match["peer_disk"],),
            replication=("Established" if state == "Connected" else state,) if connected else (),
        )
        resource = Resource(f"minor {minor}", match["role"], (match["disk"],), (minor,), (peer,))
        found[minor] = resource, Net(protocol=match["protocol"].strip() or None)
    return found


def series(text: str) -> str:
    """`8.3`, `8.4` or `9`, from the first line of `/proc/drbd`; `9` if there is no such file."""
    found = re.match(r"version: (8\.\d)", text)
    return found[1] if found else "9"


class _Net(msgspec.Struct, frozen=True, rename="kebab"):
    protocol: str | None = None
    allow_two_primaries: bool | None = None
    fencing: str | None = None
    peer: str | None = msgspec.field(name="_name", default=None)


class _ShownOptions(msgspec.Struct, frozen=True):
    quorum: str | int | None = None
    redundancy: str | int | None = msgspec.field(name="quorum-minimum-redundancy", default=None)


class _ShownConnection(msgspec.Struct, frozen=True):
    net: _Net = _Net()


class _Shown(msgspec.Struct, frozen=True):
    resource: str
    options: _ShownOptions = _ShownOptions()
    connections: tuple[_ShownConnection, ...] = ()


def parse_show(text: str) -> dict[str, tuple[Net, ...]]:
    """Parse `drbdsetup show --json --show-defaults` of 9: the connections of each resource.

    Raises `BadAnswer`.
    """
    shown = decode(text, tuple[_Shown, ...], "drbdsetup show")
    return {
        each.resource: tuple(
            Net(
                c.net.allow_two_primaries,
                c.net.protocol,
                c.net.fencing,
                c.net.peer,
                quorum=_votes(each.options.quorum),
                redundancy=_votes(each.options.redundancy),
            )
            for c in each.connections
        )
        for each in shown
    }


def _votes(setting: str | int | None) -> str | None:
    return None if setting in (None, "off") else str(setting)


def has_lost_disk(host: Resource | Peer, series: str) -> bool:
    """Only DRBD 9 has hosts that are meant to have no disk."""
    return "Diskless" in host.disks and (host.is_client is False or series != "9")


NOT_STALE = frozenset({"UpToDate", "Diskless"})
"""A node without a disk uses those of its peers over the network. It is no replica."""
BEHIND = frozenset({"Inconsistent", "Outdated"})
"""States in which a node can still be primary, if a connected peer is up to date."""


def stale_volumes(resource: Resource) -> tuple[list[str], list[str]]:
    """The states of this node's volumes that are not up to date, in two lists.

    Those in the first prevent the node from becoming primary. Those in the second do not, because a
    connected peer has all data of the volume.
    """
    return _split_stale(resource.disks, lambda volume: _whole_elsewhere(resource, volume, None))


def peer_behind(resource: Resource, peer: Peer) -> tuple[list[str], list[str]]:
    """The same for the volumes of a peer, as far as this node knows."""
    return _split_stale(
        peer.disks,
        lambda volume: (
            _up_to_date(resource.disks, volume) or _whole_elsewhere(resource, volume, peer)
        ),
    )


def _split_stale(
    disks: tuple[str, ...], whole: Callable[[int], bool]
) -> tuple[list[str], list[str]]:
    kept: list[str] = []
    made_up_for: list[str] = []
    for volume, disk in enumerate(disks):
        if disk not in NOT_STALE:
            (made_up_for if disk in BEHIND and whole(volume) else kept).append(disk)
    return kept, made_up_for


def _whole_elsewhere(resource: Resource, volume: int, but: Peer | None) -> bool:
    others = (peer for peer in resource.peers if peer is not but and peer.connected)
    return any(_up_to_date(peer.disks, volume) for peer in others)


def _up_to_date(disks: tuple[str, ...], volume: int) -> bool:
    return volume < len(disks) and disks[volume] == "UpToDate"
