"""Storage: DRBD below a VM's disk must let both nodes be primary during a migration."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator, Mapping
from typing import TypeVar

from msgspec import Struct

from backends.doctor.checks.storage import drbd_status as answers
from backends.doctor.checks.storage.disks import Storage
from backends.doctor.checks.storage.drbd_config import Configured, parse_configured
from backends.doctor.checks.storage.drbd_status import Net, Resource, peer_behind, stale_volumes
from backends.doctor.checks.storage.paths import PathInfo
from backends.doctor.context import CheckContext
from backends.model.errors import BadAnswer
from backends.model.findings import Effect, Family, Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.replace import replace

T = TypeVar("T")

# If the kernel module is not loaded, drbdsetup and drbdadm would load it.
_LOADED = "[ -d /sys/module/drbd ] || [ -e /proc/drbd ] || exit 127\n"
STATUS = Probe(
    "storage drbd status",
    _LOADED + 'out=$(drbdsetup status --json 2>/dev/null) && printf "%s\\n" "$out" || '
    "drbdsetup status",
)
SHOW = Probe("storage drbd show", _LOADED + "drbdsetup show --json --show-defaults")
PROC = Probe("storage drbd proc", _LOADED + "cat /proc/drbd")
CONFIGURED = Probe("storage drbd config", _LOADED + "drbdadm dump-xml")

_AGENTS = ("ocf:linbit:drbd", "ocf:heartbeat:drbd")


class View(Struct, frozen=True):
    """One DRBD resource, as one node sees it."""

    resource: Resource
    net: Net
    series: str
    """`8.3`, `8.4` or `9`: their configuration differs."""
    file: str
    """The file that configures it."""

    @property
    def by_linstor(self) -> bool:
        """Whether LINSTOR writes its file, and would overwrite any change."""
        return self.file.startswith("/var/lib/linstor")


def probes(_case: CheckContext, _node: str) -> Iterator[Probe]:
    yield from (STATUS, SHOW, PROC, CONFIGURED)


def judge(context: CheckContext, storage: Storage) -> Iterator[Finding]:
    used: dict[int, list[str]] = {}
    for vm, _ in context.vms:
        for place in storage.paths_of(vm):
            for minor in place.drbd_minors:
                used.setdefault(minor, []).append(vm.id)
    if not used:
        return
    names: dict[str, tuple[str, list[str]]] = {}
    for node in filter(context.answered, context.nodes):
        known = views(context, node)
        for minor, vms in used.items():
            view = known.get(minor)
            if view is not None:
                names.setdefault(view.resource.name, (view.series, vms))
                for finding in _of_view(
                    context, node, view, opened=_agent_allows_two_primaries(context, vms)
                ):
                    yield replace(finding, concerns=tuple(vms))
            elif any(place.exists for place in _places(storage, node, minor)):
                seen = f"/dev/drbd{minor} ({', '.join(vms)}): DRBD there did not report its state"
                yield Finding(
                    Topic.STORAGE, "drbd", State.UNKNOWN, seen, node=node, concerns=tuple(vms)
                )
    for name, (series, vms) in names.items():
        for finding in _of_pacemaker(context, name, series):
            yield replace(finding, concerns=tuple(vms))


def views(context: CheckContext, node: str) -> dict[int, View]:
    """A node's DRBD devices by minor. Devices about which it did not answer are left out."""
    configured = _try(parse_configured, context.output(node, CONFIGURED.name).stdout) or ()
    shown = _try(answers.parse_show, context.output(node, SHOW.name).stdout)
    found: dict[int, View] = {}
    text = context.output(node, PROC.name).stdout
    proc = _try(answers.parse_proc, text) or {}
    series = answers.series(text)
    for minor, (resource, net) in proc.items():
        config = next((each for each in configured if minor in each.minors), None)
        if config is not None:
            resource = replace(resource, name=config.name)
            net = replace(config.net, protocol=net.protocol or config.net.protocol)
        found[minor] = View(resource, net, series, _file(resource, config))
    for resource in _try(answers.parse_status, context.output(node, STATUS.name).stdout) or ():
        config = next((each for each in configured if each.name == resource.name), None)
        if shown is not None and resource.name in shown:
            net = _weakest_settings(
                _peers_in_cluster(context, node, shown[resource.name], lambda each: each.peer)
            )
        else:
            net = config.net if config is not None else Net()
        for minor in resource.minors or (config.minors if config is not None else ()):
            if minor not in found:
                found[minor] = View(resource, net, series, _file(resource, config))
    return {minor: _inside(context, node, view, configured) for minor, view in found.items()}


def _file(resource: Resource, config: Configured | None) -> str:
    known = config.file if config is not None else None
    return known or f"/etc/drbd.d/{resource.name}.res"


def _inside(
    context: CheckContext, node: str, view: View, configured: tuple[Configured, ...]
) -> View:
    """The view with the peers in this cluster, under the names that Pacemaker has for them."""
    peers = view.resource.peers
    hosts = (host for each in configured if each.name == view.resource.name for host in each.hosts)
    others = [host for host in hosts if _node_named(context, host) != node]
    if [peer.name for peer in peers] == ["peer"] and len(others) == 1:  # DRBD 8 names no peer
        peers = (replace(peers[0], name=others[0]),)
    peers = tuple(
        replace(peer, name=_node_named(context, peer.name) or peer.name)
        for peer in _peers_in_cluster(context, node, peers, lambda each: each.name)
    )
    return replace(view, resource=replace(view.resource, peers=peers))


def _node_named(context: CheckContext, host: str) -> str | None:
    """The node with this short or full host name; `None` unless there is exactly one."""
    if context.cluster.node(host) is not None:
        return host
    short = host.partition(".")[0].lower()
    found = [n.name for n in context.cluster.nodes if n.name.partition(".")[0].lower() == short]
    return found[0] if len(found) == 1 else None


def _peers_in_cluster(
    context: CheckContext, node: str, each: tuple[T, ...], name: Callable[[T], str | None]
) -> tuple[T, ...]:
    """The peers that are nodes of this cluster. No guest migrates to a replica at another site.

    If more nodes have DRBD than were recognized among the peers, all peers count.
    """
    own = tuple(one for one in each if _node_named(context, name(one) or ""))
    others = sum(is_loaded(context, other) for other in context.nodes if other != node)
    return own if own and len(own) >= others else each


def is_loaded(context: CheckContext, node: str) -> bool:
    return any(context.output(node, probe.name).ok for probe in (STATUS, PROC))


def _weakest_settings(nets: tuple[Net, ...]) -> Net:
    """The settings of all connections in one: the weakest value counts."""
    if not nets:
        return Net()
    protocols = {net.protocol for net in nets}
    fencing = {net.fencing for net in nets}
    allowed = {net.two_primaries for net in nets}
    return Net(
        two_primaries=False if False in allowed else None if None in allowed else True,
        protocol=next((p for p in protocols if p != "C"), "C"),
        fencing="dont-care" if "dont-care" in fencing else next(iter(fencing)),
        quorum=all(net.quorum for net in nets),
    )


def _agent_allows_two_primaries(context: CheckContext, vms: list[str]) -> bool:
    """Whether the VMs' agent itself allows two primaries, and only during a migration."""
    agents = {resource.agent for vm, resource in context.vms if vm.id in vms}
    return agents == {"ocf:alteeve:server"}


def _of_view(context: CheckContext, node: str, view: View, *, opened: bool) -> Iterator[Finding]:
    resource, net, name = view.resource, view.net, shlex.quote(view.resource.name)
    problems: list[Finding] = []

    def add(
        state: State,
        seen: str,
        why: str,
        *fixes: Fix,
        effect: Effect | None = None,
        paths: tuple[MigrationPath, ...] = (),
        passes: bool = False,
    ) -> None:
        text = f"{resource.name}: {seen}"
        finding = Finding(Topic.STORAGE, "drbd", state, text, why, node, fixes=fixes)
        loses = effect is Effect.HARMS
        problems.append(
            replace(finding, effect=effect, paths=paths, passes=passes, loses_data=loses)
        )

    fails = Effect.SENDING_FAILS
    adjust = _options(view)
    both = "during a migration both nodes have its disk open: DRBD must let both be primary"
    if net.two_primaries is None and not opened:
        add(State.UNKNOWN, "it is not known whether two primaries are allowed", both)
    elif not net.two_primaries and not opened:
        add(State.WRONG, "allow-two-primaries is off", both, *adjust, effect=fails)
    if net.protocol not in (None, "C"):
        why = "with two primaries, a write must be on both nodes before it is complete: protocol C"
        add(State.WRONG, f"protocol {net.protocol}", why, *adjust)
    bad, syncing = stale_volumes(resource)
    if bad:
        why = "a replica that is not up to date cannot become primary: the guest cannot move there"
        seen = f"its local replica is {', '.join(bad)}"
        here = (MigrationPath(target=node),)
        add(State.WRONG, seen, why, Fix((f"drbdadm up {name}",)), effect=fails, paths=here)
    elif syncing:
        why = (
            "a guest here reads the missing data over the network, which is slow; if the other "
            "replica is lost before the resync is over, this one has no good data"
        )
        seen = f"its local replica is {', '.join(syncing)}, and another one is up to date"
        add(State.WARNING, seen, why, Fix((f"drbdadm status {name}",)), passes=True)
    for peer in resource.peers:
        # A peer that is not recognized may be any node.
        anywhere = () if context.cluster.node(peer.name) else (MigrationPath(),)
        if not peer.connected:
            why = "disconnected replicas diverge; the other one cannot become primary safely"
            fix = Fix((f"drbdadm connect {name}", f"drbdadm status {name}"))
            seen = f"not connected to {peer.name} ({peer.connection})"
            between = anywhere or (MigrationPath(node, peer.name), MigrationPath(peer.name, node))
            passes = peer.connection != "StandAlone"
            add(State.WRONG, seen, why, fix, effect=Effect.HARMS, paths=between, passes=passes)
            continue
        behind, syncing = peer_behind(resource, peer)
        fix = Fix((f"drbdadm status {name}",))
        if behind:
            why = "until the copy is complete, the other replica cannot become primary"
            seen = f"the replica on {peer.name} is {', '.join(behind)}"
            there = anywhere or (MigrationPath(target=peer.name),)
            add(State.WRONG, seen, why, fix, effect=fails, paths=there, passes=True)
        elif syncing:
            why = "until the resync ends, disk I/O of a guest there uses the network, which is slow"
            seen = (
                f"the replica on {peer.name} is {', '.join(syncing)}, and another one is up to date"
            )
            add(State.WARNING, seen, why, fix, passes=True)
    if net.fencing == "dont-care" and not net.quorum:
        why = "with two primaries a lost connection causes split-brain unless the peer is fenced"
        add(State.WARNING, "fencing is dont-care", why, *_fencing(view))
    allowed = "the agent allows two primaries" if opened else "two primaries allowed"
    seen = f"{resource.name}: {allowed}, connected, up to date"
    yield from problems or [Finding(Topic.STORAGE, "drbd", State.OK, seen, node=node)]


def _options(view: View) -> tuple[Fix, ...]:
    name = shlex.quote(view.resource.name)
    if view.by_linstor:
        words = "linstor resource-definition drbd-options --allow-two-primaries yes --protocol C"
        return (Fix((f"{words} {name}",)),)
    if view.series == "8.3":
        lines = ("protocol C;", "net {", "    allow-two-primaries;", "}")
    else:
        lines = ("net {", "    protocol C;", "    allow-two-primaries yes;", "}")
    return Fix(lines, view.file), Fix((f"drbdadm adjust {name}",))


def _fencing(view: View) -> tuple[Fix, ...]:
    name = shlex.quote(view.resource.name)
    if view.by_linstor:
        words = "linstor resource-definition drbd-options --quorum majority --on-no-quorum io-error"
        return (Fix((f"{words} {name}    # with three nodes",)),)
    new = view.series == "9"
    suffix = ".9.sh" if new else ".sh"
    lines = (
        f"{'net' if new else 'disk'} {{",
        "    fencing resource-and-stonith;",
        "}",
        "handlers {",
        f'    fence-peer "/usr/lib/drbd/crm-fence-peer{suffix}";',
        f"    {'unfence-peer' if new else 'after-resync-target'}"
        f' "/usr/lib/drbd/crm-unfence-peer{suffix}";',
        "}",
    )
    return Fix(lines, view.file), Fix((f"drbdadm adjust {name}",))


def _of_pacemaker(context: CheckContext, name: str, series: str) -> Iterator[Finding]:
    for resource in context.configuration.of_agent(*_AGENTS):
        if resource.parameters.get("drbd_resource") != name or resource.clone is None:
            continue
        most = resource.meta.get("promoted-max") or resource.meta.get("master-max") or "1"
        if most == "1":
            clone = shlex.quote(resource.clone)
            yield Finding(
                Topic.STORAGE,
                "drbd",
                State.WRONG,
                f"{resource.clone}: promoted-max is 1",
                f"Pacemaker keeps {name} primary on one node: the guest cannot open it on another",
                fixes=(
                    Fix((f"pcs resource meta {clone} promoted-max=2",), family=Family.RHEL),
                    Fix((f"crm resource meta {clone} set promoted-max 2",), family=Family.SUSE),
                    Fix((f"crm resource meta {clone} set promoted-max 2",), family=Family.DEBIAN),
                ),
                # DRBD 9 becomes primary automatically when the device is opened.
                effect=Effect.SENDING_FAILS if series != "9" else None,
            )


def _places(storage: Storage, node: str, minor: int) -> Iterator[PathInfo]:
    places: Mapping[str, PathInfo] = storage.places.get(node, {})
    return (place for place in places.values() if minor in place.drbd_minors)


def _try(parse: Callable[[str], T], text: str) -> T | None:
    """The parsed text; `None` if it is empty or cannot be parsed."""
    if not text.strip():
        return None
    try:
        return parse(text)
    except BadAnswer:
        return None
