"""What happens by itself in a simulated cluster: scripts that act on its world.

The script `night` has ended by the time that the cluster is first shown.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping

from msgspec import Struct

from backends.clusters.simulated import probes
from backends.clusters.simulated.domains import start_by_hand
from backends.clusters.simulated.generator import generate, remember_migration
from backends.clusters.simulated.scheduler import why_not_live
from backends.clusters.simulated.state import FenceDevice, GiB, Guest, MiB
from backends.clusters.simulated.world import Script, World

LASTS_S = 6 * 3600.0


def night(world: World) -> Script:
    """An operator's standby, a migration that times out, a forgotten ban, and a lost node."""
    nodes = list(world.state.hosts)
    if len(nodes) < 3:
        return
    yield 900.0
    world.execute(("crm_standby", "--node", nodes[-1], "--update", "on"), nodes[0], "ann")
    yield 1200.0
    world.execute(("crm_standby", "--node", nodes[-1], "--update", "off"), nodes[0], "ann")
    yield 3600.0
    yield from _copy_that_times_out(world, nodes)
    yield 2400.0
    yield from _ban_left_behind(world, nodes)
    yield 3000.0
    world.kill(nodes[1])
    yield 240.0
    world.boot(nodes[1])
    yield 120.0


def _movable(world: World) -> Iterator[Guest]:
    return (
        guest
        for guest in world.state.guests.values()
        if guest.host is not None
        and guest.allow_migrate
        and guest.on_fail is None
        and not (guest.companions or guest.needs or guest.colocated_with or guest.apart_from)
    )


def _copy_that_times_out(world: World, nodes: list[str]) -> Script:
    """bob moves a VM that dirties its memory faster than the link carries it."""
    guest = next((each for each in _movable(world) if each.host != nodes[1]), None)
    if guest is None or guest.host is None:
        return
    calm, source = guest.dirty_rate_bytes_per_s, guest.host
    link = world.state.hosts[source].bandwidth_bytes_per_s
    guest.dirty_rate_bytes_per_s, guest.working_set_bytes = 1.4 * link, 0.8 * guest.memory_bytes
    resource = ("crm_resource", "--resource", guest.id)
    world.execute((*resource, "--move", "--node", nodes[1]), source, "bob")
    yield 400.0
    guest.dirty_rate_bytes_per_s = calm
    world.execute((*resource, "--clear"), source, "bob")
    yield 5.0
    world.execute((*resource, "--cleanup"), source, "bob")
    yield 60.0


def _ban_left_behind(world: World, nodes: list[str]) -> Script:
    """carl bans a VM from every node but its own, and forgets it. When that node is lost, the VM
    cannot run anywhere."""
    guest = next((each for each in _movable(world) if each.host == nodes[1]), None)
    if guest is None:
        return
    for node in nodes:
        if node != nodes[1]:
            ban = ("crm_resource", "--resource", guest.id, "--ban", "--node", node)
            world.execute(ban, nodes[0], "carl")
            yield 20.0


DEFAULT = "busy"


def build(scenario: str, nodes: int, vms: int, seed: int, now: float) -> World:
    """The world of a scenario, with its script. Raises `KeyError` for an unknown scenario."""
    chosen = _SCENARIOS[scenario]
    # From a whole second on: times are printed in seconds, and each run is to print the same spans.
    world = World(generate(nodes, vms, seed, float(int(now)) - chosen.began_s, chosen.names))
    world.live_through(chosen.before(world))
    world.state.now = now
    world.play(chosen.script(world))
    return world


def _calm(_world: World) -> Script:
    yield from ()


def _moved_earlier(world: World) -> Script:
    """Pacemaker remembers a migration of an hour ago, so the first plan already has a figure."""
    state = world.state
    large = [each for each in _movable(world) if each.memory_bytes >= 8 * GiB]
    for guest in large[-1:]:
        for source in [name for name in state.hosts if name != guest.host][-1:]:
            remember_migration(state, guest, source, state.now - 3600)
    yield from ()


def _busy(world: World) -> Script:
    """Now and then a colleague moves a VM, and removes the constraint afterwards."""
    yield 1.0
    while True:
        yield from _colleague(world)
        yield world.state.random.uniform(6, 15)


def _colleague(world: World) -> Script:
    choice = _some_move(world)
    if choice is None:
        return
    guest, node = choice
    world.execute(("crm_resource", "--move", "--resource", guest.id, "--node", node))
    yield 1.0
    yield from _until_idle(guest)
    yield 1.5
    yield from _until_idle(guest)
    if any(c.vm == guest.id and c.node == node for c in world.state.constraints):
        world.execute(("crm_resource", "--clear", "--resource", guest.id))


def _some_move(world: World) -> tuple[Guest, str] | None:
    """A random VM that is large enough to watch its migration, and the least loaded node for it."""
    state = world.state
    taken = {constraint.vm for constraint in state.constraints}
    loads = {h.name: 0.0 for h in state.hosts.values() if h.can_host and h.libvirt_down is None}
    for guest in state.guests.values():
        if guest.host in loads:
            loads[guest.host] += guest.vcpus * guest.load_percent
    by_load = sorted(loads, key=loads.__getitem__)
    movable = []
    for guest in state.guests.values():
        if guest.host not in loads or guest.activity is not None or guest.id in taken:
            continue
        if guest.colocated_with or guest.apart_from or guest.preferences or guest.paused:
            continue
        if guest.managed and not guest.failed and guest.memory_bytes >= 4 * GiB:
            live = (n for n in by_load if n != guest.host and not why_not_live(state, guest, n))
            if (node := next(live, None)) is not None:
                movable.append((guest, node))
    return state.random.choice(movable) if movable else None


def _stubborn(world: World) -> Script:
    """A guest dirties its memory faster than the link carries it, until the migration times out."""
    guest = _first_live(world)
    yield 2.0
    if guest is None:
        return
    guest.dirty_rate_bytes_per_s = 1.4 * guest_link(world, guest)
    guest.working_set_bytes = 0.8 * guest.memory_bytes
    guest.migrate_to_timeout_s = 45.0
    world.state.touch(guest)
    yield from _move_first(world, guest)


def _hot(world: World) -> Script:
    """A guest converges only if it is slowed down, and has Pacemaker's default timeout."""
    if (guest := _first_live(world)) is not None:
        guest.dirty_rate_bytes_per_s = 1.3 * guest_link(world, guest)
        guest.working_set_bytes = 0.25 * guest.memory_bytes
        guest.migrate_to_timeout_s = None
        world.state.touch(guest)
    yield from ()


def _failed(world: World) -> Script:
    """A migration has failed and its VM is blocked; a ban was left behind."""
    guest = _first_live(world)
    if guest is not None:
        guest.on_fail = "block"
        world.fail_next_migration(guest.id)
        yield 0.5
        yield from _move_first(world, guest)
    others = [g for g in world.state.guests.values() if g is not guest and g.host is not None]
    for other in others[1:2]:
        away = [name for name in world.state.hosts if name != other.host]
        if away:
            world.execute(("crm_resource", "--ban", "-r", other.id, "-N", away[-1]))


def _node_loss(world: World) -> Script:
    """A node loses its power, is fenced, and comes back."""
    yield 4.0
    node = list(world.state.hosts)[-1]
    world.kill(node)
    yield 30.0
    world.boot(node)


def _quorum_loss(world: World) -> Script:
    """Half of the nodes lose their power at once, and come back."""
    nodes = list(world.state.hosts)
    lost = nodes[max(1, len(nodes) // 2) :]
    yield 4.0
    for node in lost:
        world.kill(node)
    yield 90.0
    for node in lost:
        world.boot(node)


def _fencing_fails(world: World) -> Script:
    """A node loses its power together with its fence device."""
    host = list(world.state.hosts.values())[-1]
    host.fence_device = FenceDevice.REFUSES
    yield 4.0
    world.kill(host.name)


def _libvirt_down(world: World) -> Script:
    """The libvirt of one node stops answering, and comes back."""
    node = list(world.state.hosts)[-1]
    while True:
        yield 3.0
        world.stop_libvirt(node)
        yield 40.0
        world.start_libvirt(node)
        yield 30.0


def _silence(world: World) -> Script:
    """Pacemaker does not answer for a while."""
    while True:
        yield 5.0
        world.stop_pacemaker_answers("connection timed out")
        yield 30.0
        world.resume_pacemaker_answers()
        yield 20.0


def _evacuation(world: World) -> Script:
    """Somebody puts a node into standby, and later ends it."""
    node = next(iter(world.state.hosts))
    while True:
        yield 2.0
        world.execute(("crm_standby", "--node", node, "--update", "on"))
        yield 120.0
        world.execute(("crm_standby", "--node", node, "--update", "off"))
        yield 30.0


def _reboot_fails(world: World) -> Script:
    """The last node does not come back from a reboot."""
    list(world.state.hosts.values())[-1].stays_off = True
    return _calm(world)


def _arrival_fails(world: World) -> Script:
    """After the copy, Pacemaker cannot confirm that the guest runs on the target. One VM has
    `on-fail=block` and is moved by a colleague; the others wait for the operator's moves."""
    for each in world.state.guests:
        world.fail_next_migration(each, "migrate_from")
    guest = _first_live(world)
    if guest is not None:
        guest.on_fail = guest.migrate_from_on_fail = "block"
        yield 2.0
        yield from _move_first(world, guest)


def _stop_fails(world: World) -> Script:
    """After each VM's first migration, the stop on its source fails, and the source is fenced.
    A colleague moves the first."""
    for each in world.state.guests.values():
        if not each.preferences:  # such a VM returns by itself, and the next node would be fenced
            world.fail_next_migration(each.id, "stop")
    if (guest := _first_live(world)) is not None:
        yield 2.0
        yield from _move_first(world, guest)
    while True:
        yield 30.0
        for host in world.state.hosts.values():
            if not host.alive and not host.unclean:
                world.boot(host.name)


def _no_probes(world: World) -> Script:
    """A copy never converges, and an abort would need probes, which are disabled."""
    world.state.startup_probes = False
    yield from _stubborn(world)


def _unfit(world: World) -> Script:
    """Typical causes of failed migrations, for the doctor to find. Nothing happens by itself."""
    state = world.state
    nodes, guests = list(state.hosts), [g for g in state.guests.values() if g.host is not None]
    state.hosts[nodes[0]].tells["names"] = probes.names(state, loopback=nodes[-1])
    for guest in guests[:1]:
        guest.parameters = guest.started_with = {"migration_transport": "ssl"}
    for guest in sorted(guests[1:], key=lambda guest: -guest.memory_bytes)[:1]:
        guest.migrate_to_timeout_s = 20.0
    for guest in [each for each in guests if each.host != nodes[-1]][-1:]:
        others = [each for each in state.guests.values() if each is not guest]
        state.hosts[nodes[-1]].tells["config files"] = probes.config_files(others)
        world.execute(("crm_resource", "--ban", "-r", guest.id, "-N", nodes[-1]))
    for guest in guests[3:4]:
        guest.snapshots, guest.job = ("nightly",), "Backup"
    return _calm(world)


def furnish_plain_demo(world: World) -> None:
    """Give a calm cluster an earlier migration to estimate from, and a domain to adopt."""
    world.live_through(_moved_earlier(world))
    add_newcomer(world)


def add_newcomer(world: World) -> None:
    """A domain that somebody has started by hand on the last node."""
    start_by_hand(world.state, "wiki", list(world.state.hosts)[-1])


def _by_hand(world: World) -> Script:
    """One guest has no resource, and another has only the least."""
    add_newcomer(world)
    for guest in world.state.guests.values():
        if not guest.allow_migrate:
            guest.parameters = guest.started_with = {"migration_transport": ""}
            guest.migrate_to_timeout_s = guest.migrate_from_timeout_s = None
    return _calm(world)


def _first_live(world: World) -> Guest | None:
    return next(
        (
            guest
            for guest in world.state.guests.values()
            if guest.allow_migrate and guest.host is not None and not guest.companions
        ),
        None,
    )


def _move_first(world: World, guest: Guest) -> Script:
    target = next((name for name in world.state.hosts if name != guest.host), None)
    if target is None:
        return
    world.execute(("crm_resource", "--move", "--resource", guest.id, "--node", target))
    yield 1.0
    yield from _until_idle(guest)


def _until_idle(guest: Guest) -> Script:
    while guest.activity is not None:
        yield 0.5


def guest_link(world: World, guest: Guest) -> float:
    """The bandwidth of the VM's node, in bytes per second."""
    host = world.state.hosts.get(guest.host) if guest.host is not None else None
    return host.bandwidth_bytes_per_s if host is not None else 100.0 * MiB


class _Scenario(Struct, frozen=True):
    about: str
    script: Callable[[World], Script]
    names: tuple[str, ...] = ()
    before: Callable[[World], Script] = _calm
    """What happened before the cluster is first shown. It began `began_s` earlier."""
    began_s: float = 0.0


_NAMES = (
    "[red]x[/]",
    "[/nope]",
    "esc\x1b[31mred\x1b[0m",
    "bell\x07back\x08tab\tline\nend",
    "数据库-主",
    "🦀🦀-crab",
    "e\u0301" * 12,
    "\u202eright-to-left",
    "x" * 200,
    "表" * 200,
    "$(reboot)",
    "; rm -rf / #",
    "'quoted' \"twice\"",
    "-r",
    " spaced  out ",
    "[link=https://example.org]link[/link]",
)

_SCENARIOS: Mapping[str, _Scenario] = {
    "busy": _Scenario("now and then somebody moves a VM", _busy, before=_moved_earlier),
    "calm": _Scenario("nothing happens by itself", _calm),
    "stubborn": _Scenario("a migration never converges and times out", _stubborn),
    "hot": _Scenario("web1 writes faster than the link carries: move it", _hot),
    "failed": _Scenario("a failed, blocked migration and constraints left behind", _failed),
    "arrival-fails": _Scenario(
        "migrations fail on the target, after the memory copy", _arrival_fails
    ),
    "stop-fails": _Scenario("after a migration, the source node is fenced", _stop_fails),
    "no-probes": _Scenario(
        "enable-startup-probes=false: a migration that never converges cannot be aborted",
        _no_probes,
    ),
    "node-loss": _Scenario("a node dies, is fenced, and comes back", _node_loss),
    "quorum-loss": _Scenario("half of the nodes die, and the others stop their VMs", _quorum_loss),
    "fencing-fails": _Scenario(
        "a node dies and cannot be fenced: its VMs wait for confirm-fencing", _fencing_fails
    ),
    "reboot-fails": _Scenario(
        "a node that is rebooted does not come back: try a rolling reboot", _reboot_fails
    ),
    "libvirt-down": _Scenario("libvirt on one node stops responding for a while", _libvirt_down),
    "pacemaker-silent": _Scenario("Pacemaker stops responding on all nodes for a while", _silence),
    "evacuation": _Scenario("somebody puts a node into standby", _evacuation),
    "by-hand": _Scenario("wiki waits for adopt, and legacy-erp for fix", _by_hand),
    "unfit": _Scenario("migration problems for the doctor to find", _unfit),
    "night": _Scenario(
        "a night with a standby, a migration that timed out, a forgotten ban and a lost node: "
        "History shows it",
        _calm,
        before=night,
        began_s=LASTS_S,
    ),
    "names": _Scenario("VMs whose names carry markup and escape sequences", _busy, _NAMES),
}

SCENARIOS: Mapping[str, str] = {name: entry.about for name, entry in _SCENARIOS.items()}
"""Each scenario's name, with a line about it."""
