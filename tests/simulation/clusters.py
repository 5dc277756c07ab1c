"""Small clusters from a seed."""

from __future__ import annotations

import random
from collections.abc import Collection
from typing import NamedTuple

from backends.clusters.simulated import World
from backends.clusters.simulated.commands import prefer
from backends.clusters.simulated.generator import generate
from backends.clusters.simulated.state import Guest, MiB, State
from backends.doctor.checks.storage import drbd
from backends.doctor.checks.storage.disks import PLACES
from support.storage import replicas
from support.storage.cases import domain, place, places

VM, DEPENDENT, OTHER, NEIGHBOUR, STOPPED = NAMES = ("web1", "app1", "db", "web2", "spare")
"""`VM` is the one that operations are about. Its disk is on DRBD."""
WITH_DEPENDENT, WITHOUT_DEPENDENT = PLAIN_SEEDS = (0, 1)
"""The clusters on which every single disturbance is tried. Nothing in them is left to chance."""
STORED = 1_000_000
"""Added to a seed, this gives the same cluster with all guests on `DISKS`."""
STAYING = "vault"
"""The sixth VM of every 16th cluster. It has to stay on the source, whose storage it uses."""
DISKS = "shared-storage"
"""A clone whose stop kills the guests that still use it."""
_OVERLAY = "/srv/overlay.qcow2"
_OVERLAY_DISK = (
    "<disk type='file' device='disk'><driver name='qemu' type='qcow2' cache='none'/>"
    f"<source file='{_OVERLAY}'/><backingStore type='block'><format type='raw'/>"
    "<source dev='/dev/drbd1'/><backingStore/></backingStore>"
    "<target dev='vda' bus='virtio'/></disk>"
)
_LINK = 100 * MiB
_SETTLED_S = 600.0


class Roles(NamedTuple):
    """The names that a command line may use."""

    vm: str
    source: str
    target: str
    third: str
    """The target again, in a cluster of two."""
    other: str = OTHER
    stopped: str = STOPPED


def build(seed: int, now: float, *, is_outage: bool = False) -> tuple[World, Roles]:
    is_stored, seed = divmod(seed, STORED)
    chance = random.Random(seed)
    nodes = 3 if seed in PLAIN_SEEDS else chance.choice((2, 3, 3, 4))
    state = generate(nodes, 5, seed, now - _SETTLED_S, NAMES)
    for host in state.hosts.values():
        host.bandwidth_bytes_per_s = _LINK
    for guest in state.guests.values():
        guest.memory_bytes, guest.working_set_bytes = 256 * MiB, 64 * MiB
        guest.dirty_rate_bytes_per_s, guest.group, guest.companions = 2 * MiB, None, ()
    if seed in PLAIN_SEEDS:
        state.guests[DEPENDENT].after = (VM,) if seed == WITH_DEPENDENT else ()
        state.guests[VM].migrate_to_timeout_s = None
        state.guests[OTHER].on_fail = state.guests[OTHER].migrate_from_on_fail = None
    else:
        _draw_traits(state, chance)
    if is_stored:
        state.clones[DISKS] = frozenset(state.hosts)
        for guest in state.guests.values():
            guest.needs = (DISKS,)
    connect_replicas(state)
    world = World(state)
    by_hand(world, f"crm_resource -r {STOPPED} -m -p target-role -v Stopped")
    world.live_through(iter([_SETTLED_S]))
    source = state.guests[VM].host or "alpha"
    if seed % 16 == 5 and not is_outage:  # power cuts bring obstacles of their own
        _add_staying_vm(world, source, kind=seed // 16 % 3)
    others = [name for name in state.hosts if name != source]
    if seed % 2 == 0:  # the first node is the DC, which would always be the source
        state.hosts = {others[-1]: state.hosts[others[-1]], **state.hosts}
    roles = Roles(VM, source, others[0], others[-1])
    if seed % 16 == 13 and not is_outage:
        add_homes(world, roles)
    return world, roles


def add_homes(world: World, roles: Roles) -> None:
    """Let each of the five VMs prefer its node, as `crm resource move` leaves it, and ban `VM` from
    a node that is not its target."""
    state = world.state
    guests = [state.guests[name] for name in NAMES if state.guests[name].host]
    homes = [prefer(each.id, each.host) for each in guests]
    state.constraints = [each for each in state.constraints if each not in homes] + homes
    state.configured()
    if roles.third != roles.target:
        by_hand(world, f"crm_resource --ban -r {VM} -N {roles.third}")
    world.live_through(iter([_SETTLED_S]))


def _draw_traits(state: State, chance: random.Random) -> None:
    guests, nodes = state.guests, list(state.hosts)
    state.stickiness, state.migration_limit = chance.choice((1, 100)), chance.choice((1, 2, None))
    if chance.random() < 0.5:
        guests[DEPENDENT].after = (chance.choice((VM, NEIGHBOUR)),)
    if (bond := chance.random()) < 0.25:
        guests[NEIGHBOUR].colocated_with = VM
    elif bond < 0.4 and len(nodes) > 2:
        guests[OTHER].apart_from = VM
    for guest in guests.values():
        guest.allow_migrate = guest.id == VM or chance.random() > 0.1
        guest.on_fail = guest.migrate_from_on_fail = chance.choice((None, None, None, "block"))
        guest.migrate_to_timeout_s = chance.choice((None, 60.0, 120.0))
        if chance.random() < 0.15:
            guest.preferences = {chance.choice(nodes): chance.choice((50, 500))}
        if chance.random() < 0.15:
            guest.dirty_rate_bytes_per_s = 0.8 * _LINK


def _add_staying_vm(world: World, node: str, kind: int) -> None:
    """Add a VM that is in maintenance mode (0), unmanaged (1), or blocked (2)."""
    state = world.state
    guest = Guest(STAYING, STAYING, 1, 256 * MiB, 5, 2 * MiB, 64 * MiB, needs=(DISKS,))
    guest.preferences, guest.on_fail = {node: 50}, "block"
    state.guests[STAYING], state.clones[DISKS] = guest, frozenset(state.hosts)
    state.touch(guest)
    state.configured()
    world.live_through(iter([_SETTLED_S]))
    if kind == 2:
        world.fail_next_migration(STAYING)
        by_hand(world, f"crm_resource --ban -r {STAYING} -N {node}")
    else:
        name, value = ("is-managed", "false") if kind else ("maintenance", "true")
        by_hand(world, f"crm_resource -r {STAYING} -m -p {name} -v {value}")
    world.live_through(iter([_SETTLED_S]))


def by_hand(world: World, line: str) -> None:
    """A colleague types this, and does not look at the answer."""
    world.execute(line.split(), user="carl")


def connect_replicas(state: State) -> None:
    for name, host in state.hosts.items():
        host.tells[drbd.PROC.name] = _CONNECTED
        host.tells[PLACES] = places(name, replicas.BELOW, place(_OVERLAY))


def split_replicas(state: State) -> None:
    for host in state.hosts.values():
        host.tells[drbd.PROC.name] = _SPLIT


def show_disks(state: State, on_overlay: Collection[str], *, is_on_drbd: bool) -> None:
    """Let each node's libvirt describe the guests that run there now. Only those on an overlay
    differ from their config files."""
    own = _OVERLAY_DISK if VM in on_overlay else replicas.DISK
    owner = VM if is_on_drbd else ""
    files = replicas.make_config_files(state, owner).items()
    contents = "".join(f"\n#file {path}\n{xml}" for path, xml in files)
    for name, host in state.hosts.items():
        host.tells["contents of config files"] = contents
        disks = ((own if each.id == owner else "", each.domain) for each in state.known_to(name))
        host.tells["domains"] = "".join(domain(disk, name=guest) for disk, guest in disks)


_CONNECTED, _SPLIT = replicas.connected(), replicas.split("alpha")
