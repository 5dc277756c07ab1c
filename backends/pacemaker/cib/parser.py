"""Parses the CIB: the configuration, constraints and operation history of VMs. Pure.

Sources: Pacemaker's `xml/*.rng`, "Pacemaker Explained" 2.1, and CIBs of 2.1.5 (tests/samples).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from hashlib import blake2b

from lxml import etree
from msgspec import Struct

from backends.model.cluster import CibVersion, Constraint, Operation, VMConfig
from backends.model.errors import BadAnswer, NotPermitted
from backends.model.record import Record, at_time
from backends.model.replace import replace
from backends.model.resources import Resource
from backends.model.shutdown import NO_SHUTDOWN, SHUTDOWN, Shutdown
from backends.model.vm_settings import VMSettings
from backends.pacemaker.agents import KNOWN, Agents
from backends.pacemaker.cib import op_history
from backends.pacemaker.cib.dependencies import read_ties
from backends.pacemaker.cib.locations import (
    is_cli_constraint,
    members_of,
    read_constraint,
    unprobed,
)
from backends.pacemaker.cib.move_bans import assign_move_bans, list_move_bans
from backends.pacemaker.cib.obstacles import Obstacles, obstacles
from backends.pacemaker.cib.records import PREFIX, read_records
from backends.pacemaker.cib.resources import configured_resources
from backends.pacemaker.cib.shutdown import read_shutdown
from backends.pacemaker.cib.stickiness import Stickiness, read_stickiness
from backends.pacemaker.cib.tags import read_tags
from backends.pacemaker.cib.vm_settings import read_parameters, settings
from backends.pacemaker.config.node_attributes import (
    names_of_nodes,
    rolling_reboots,
    standby_in_the_way,
    standby_until_reboot,
)
from backends.pacemaker.config.nvpairs import Values
from backends.pacemaker.config.options import (
    STARTS_UNFENCED,
    allows_migration,
    describe_allow_migrate,
    no_quorum_policy,
    on_fail,
    shutdown_limit_s,
    startup_probes,
    stop_on_fail,
    timeout_s,
)
from backends.pacemaker.config.resolver import ResolvedConfig, members_before
from backends.pacemaker.dates import Clock
from backends.pacemaker.secrets import masked
from backends.pacemaker.xml import cib_version, decoded, number, parse_strictly, truth

MiB = 1 << 20


class VMResource(VMConfig, frozen=True):
    """The configuration of a primitive that runs a domain."""

    id: str
    config: str | None
    domain: str | None
    allow_migrate: bool | None
    """`None` if it depends on a rule that cannot be evaluated here."""
    allow_migrate_said: str
    """What follows `allow-migrate is`: the configured value, or that it is not set."""
    settings: VMSettings
    waits_for_fencing: bool = True
    """Whether it is started elsewhere only when its lost node was fenced."""
    utilization: tuple[tuple[str, str], ...] = ()
    """What it needs of a node's capacity. Some agents write it by themselves."""
    after: tuple[str, ...] = ()
    """The members of its group that have to run before it, the nearest first."""
    stickiness: Stickiness = Stickiness()


@dataclass(frozen=True, slots=True)
class Cib:
    version: CibVersion
    cluster_name: str | None
    no_quorum_policy: str | None
    migration_limit: int | None
    vms: tuple[VMResource, ...]
    constraints: tuple[Constraint, ...]
    """Without the bans that come and go with the `cli-prefer` constraint of a move."""
    history: Mapping[str, tuple[Operation, ...]]
    """The operations on each resource, for each node in the order of their call ids."""
    obstacles: Obstacles
    resources: tuple[Resource, ...] = ()
    """All others, without their state."""
    startup_probes: bool | None = None
    unprobed: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The nodes where Pacemaker does not probe for a resource, by resource."""
    standby_until_reboot: Mapping[str, bool] = field(default_factory=dict)
    """By node: its value of `standby` that ends when its Pacemaker stops."""
    standby_in_the_way: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """By node: the ids of the values because of which no command can change its standby."""
    rolling_reboots: Mapping[str, str] = field(default_factory=dict)
    """By node: the mark of the rolling reboot that is still going to reboot it."""
    tags: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """By primitive."""
    ties: tuple[tuple[str, ...], ...] = ()
    """The primitives that each group or mandatory colocation keeps on one node."""
    move_bans: tuple[Constraint, ...] = ()
    """The bans by which moves overcome the site's preferences of INFINITY."""
    records: tuple[Record, ...] = ()
    shutdown: Shutdown = NO_SHUTDOWN
    status_digest: int = field(default=0, compare=False)
    """Identifies the status section, without its operation histories."""
    read: VMCache | None = field(default=None, compare=False, repr=False)
    """`None` if a VM's configuration may depend on other parts of the CIB."""
    told: op_history.HistoryCache = field(default=(), compare=False, repr=False)
    frame: CibFingerprint | None = field(default=None, compare=False, repr=False)
    """`None` if the configuration depends on the time, or is not formatted as Pacemaker does it."""

    @property
    def all_constraints(self) -> tuple[Constraint, ...]:
        """Every ban and preference that Pacemaker obeys, whoever has set it."""
        return tuple(dict.fromkeys((*self.constraints, *self.move_bans)))


class VMCache(Struct, frozen=True):
    """A cache of parsed VMs. `around`: a digest of everything that applies to all VMs. `vms`: the
    VMs by the digest of their top-level element in `resources`, a primitive or its group or clone.
    """

    around: bytes
    vms: Mapping[bytes, tuple[VMResource, ...]]


class CibFingerprint(Struct, frozen=True):
    """Identifies a CIB, apart from its version and its operation histories. `nodes`: those with an
    entry in its status section."""

    digest: bytes
    nodes: Sequence[str]


def parse_cib(
    data: bytes,
    *,
    agents: Agents = KNOWN,
    clock: Clock | None = None,
    before: Cib | None = None,
) -> Cib:
    """Parses the output of `cibadmin --query`, and evaluates rules at the time of `clock`. Raises
    `BadAnswer`, or `NotPermitted` if parts of the CIB are hidden.

    `before`: an earlier CIB of this cluster, read with the same `agents`. VMs that have not changed
    are taken from it.
    """
    if before is not None and before.frame is not None:
        parts = op_history.split_cib(decoded(data, "cibadmin"))
        with suppress(etree.XMLSyntaxError, ValueError):
            return _with_other_histories(before, before.frame, parts)
    taken = op_history.parse_with_histories(data, "cibadmin", before.told if before else ())
    root, told = taken.root, taken.told
    if root.tag != "cib":
        raise BadAnswer(f"cibadmin answered <{root.tag}>, not a CIB")
    _check_whole(root)
    configured = ResolvedConfig(root, clock)
    options = configured.options
    limit = number(options.get("migration-limit"))
    vms, read = _read_vms(configured, agents, before.read if before else None)
    members = members_of(configured.root)
    constraints, move_bans = _read_constraints(root)
    records = read_records(root) if PREFIX.encode() in data else ()
    records = tuple(at_time(each, configured.clock.now_s) for each in records)
    return Cib(
        version=cib_version(root),
        cluster_name=options.get("cluster-name"),
        no_quorum_policy=no_quorum_policy(
            options,
            fencing=configured.fences,
            had_quorum="1" in (root.get("have-quorum"), root.get("no-quorum-panic")),
        ),
        migration_limit=limit if limit is not None and limit > 0 else None,
        vms=vms,
        constraints=constraints,
        history=op_history.operations(told),
        obstacles=obstacles(configured, op_history.all_final_failures(told)),
        resources=tuple(configured_resources(configured, {vm.id for vm in vms})),
        startup_probes=startup_probes(options),
        unprobed=unprobed(configured, members),
        tags=read_tags(configured.root, members),
        ties=tuple(read_ties(configured.root, members, mandatory=True)),
        standby_until_reboot=standby_until_reboot(root),
        standby_in_the_way=dict(standby_in_the_way(root)),
        rolling_reboots=rolling_reboots(root),
        move_bans=move_bans,
        records=assign_move_bans(records, move_bans),
        shutdown=read_shutdown(root) if SHUTDOWN.encode() in data else NO_SHUTDOWN,
        status_digest=_digest_status(root),
        read=read,
        told=told,
        frame=_frame(taken),
    )


def _digest_status(root: etree._Element) -> int:
    paths = ("node_state", "node_state/transient_attributes/*/nvpair", "tickets/ticket_state")
    elements = (each for path in paths for each in root.iterfind(f"status/{path}"))
    return hash(tuple(p for each in elements for p in each.items() if p[0] != "crm-debug-origin"))


def parse_obstacles(data: bytes) -> Obstacles:
    """Like `parse_cib(data).obstacles`, in a fraction of the time."""
    taken = op_history.parse_with_histories(data, "cibadmin", ())
    _check_whole(taken.root)
    failures = op_history.all_final_failures(taken.told)
    return obstacles(ResolvedConfig(taken.root), failures)


_HEAD_ENDS = b"<configuration"
_VERSION = re.compile(rb' (?:admin_epoch|epoch|num_updates|cib-last-written|update-\w+)="[^"]*"')
_HEAD = re.compile(rb'\s*(?:<\?[^>]*\?>\s*)?(<cib(?:\s+[\w:.-]+="[^"<]*")*)\s*>')
_RULE = b"<rule"
_EXPIRY, _FAIL_COUNT = b'"failure-timeout"', b'"fail-count-'


def _frame(taken: op_history.ParsedHistories) -> CibFingerprint | None:
    if taken.parts is None or _RULE in taken.parts.frame:
        return None
    failed = _FAIL_COUNT in taken.parts.frame or op_history.all_final_failures(taken.told)
    if failed and _EXPIRY in taken.parts.frame:  # what keeps a VM from a node ends with time
        return None
    return CibFingerprint(_digest(taken.parts.frame), op_history.names(taken.root))


def _digest(frame: bytes) -> bytes:
    head, *rest = frame.partition(_HEAD_ENDS)
    return blake2b(_VERSION.sub(b"", head) + b"".join(rest), digest_size=16).digest()


def _with_other_histories(
    before: Cib, frame: CibFingerprint, parts: op_history.SplitCib | None
) -> Cib:
    """A copy of `before` with new histories and a new version. Raises `ValueError` if anything else
    differs, or if other failures ban a resource from a node."""
    head = _HEAD.match(parts.frame) if parts is not None else None
    if parts is None or head is None or frame.digest != _digest(parts.frame):
        raise ValueError("another CIB")
    if b' epoch="' not in head[1]:
        raise ValueError("a CIB of which something is hidden")
    told = op_history.parse_histories(frame.nodes, parts.cuts, before.told)
    if op_history.all_final_failures(told) != op_history.all_final_failures(before.told):
        raise ValueError("others keep a resource from a node")
    return replace(
        before,
        version=cib_version(parse_strictly(head[1] + b"/>")),
        history=op_history.operations(told),
        told=told,
    )


def _read_vms(
    configured: ResolvedConfig, agents: Agents, before: VMCache | None
) -> tuple[tuple[VMResource, ...], VMCache | None]:
    """VMs whose XML and surroundings have not changed are taken from `before`."""
    tops = configured.root.findall("configuration/resources/*")
    texts = [_text(top) for top in tops]
    around = _shared_digest(configured.root)
    known = before.vms if before is not None and before.around == around else {}
    read: dict[bytes, tuple[VMResource, ...]] = {}
    found: list[VMResource] = []
    for top, text in zip(tops, texts, strict=True):
        digest = blake2b(text, digest_size=16).digest()
        vms = None if _refers(text) else known.get(digest)
        read[digest] = tuple(_vms(configured, agents, top)) if vms is None else vms
        found += read[digest]
    return tuple(found), VMCache(around, read) if around is not None else None


def _shared_digest(root: etree._Element) -> bytes | None:
    """A digest of everything that applies to all VMs: the release, and the configuration without
    constraints and without resources other than templates. `None` if that contains rules or
    references."""
    release = [root.get(name, "") for name in ("crm_feature_set", "validate-with")]
    digest = blake2b("\n".join(release).encode(), digest_size=16)
    for section in root.iterfind("configuration/*"):
        if section.tag == "constraints":
            continue
        for part in section.iterfind("template") if section.tag == "resources" else (section,):
            text = _text(part)
            if _refers(text):
                return None
            digest.update(text)
    return digest.digest()


def _text(element: etree._Element) -> bytes:
    """In UTF-8, which takes half as long as ASCII."""
    return etree.tostring(element, encoding="utf-8", with_tail=False)


def _refers(text: bytes) -> bool:
    """Whether the meaning of this XML may depend on something else, through a rule or a
    reference."""
    return _RULE in text or b"id-ref=" in text


_SECTIONS = (
    "configuration/crm_config",
    "configuration/nodes",
    "configuration/resources",
    "configuration/constraints",
    "status",
)


def _check_whole(root: etree._Element) -> None:
    """Raises `NotPermitted` if Pacemaker's ACLs hide parts of the CIB from this login.

    Elements that it may not read are missing, or have only their ids left (`purge_xml_attributes`
    of 2.1.5). A complete CIB has a version and every section (`cib.rng`).
    """
    hidden = [path.rpartition("/")[2] for path in _SECTIONS if root.find(path) is None]
    if root.get("epoch") is None:
        hidden.insert(0, "version")
    if hidden and len(root):
        raise NotPermitted(
            f"this login may not read all of the CIB: Pacemaker's ACLs hide its "
            f"{', '.join(hidden)}",
            fix="log in as root or as hacluster, use --sudo, or give it a role that reads /cib",
        )


def _vms(configured: ResolvedConfig, agents: Agents, top: etree._Element) -> Iterator[VMResource]:
    for own in top.iter("primitive"):
        primitive = configured.primitive(own)
        agent = primitive.agent
        if not agents.runs_a_domain(agent):
            continue
        meta, own_meta, given = primitive.meta(), primitive.own_meta(), primitive.parameters()
        parameters = read_parameters(primitive, given, agents)
        utilization = primitive.utilization()
        memory = number(utilization.get("hv_memory"))
        speed = number(parameters.get("migration_speed"))
        migrate_to = primitive.operation("migrate_to")
        migrate_from = primitive.operation("migrate_from")
        requires = meta.get("requires", "").lower()
        waits = agents.waits_like_virtual_domain(agent)
        stop = primitive.operation("stop") if waits else None
        yield VMResource(
            id=primitive.id,
            agent=agent,
            config=agents.config_file(agent, given),
            domain=agents.domain_name(agent, given),
            group=primitive.group,
            description=" ".join(masked(own.get("description", "")).split()) or None,
            allow_migrate=allows_migration(meta),
            allow_migrate_said=describe_allow_migrate(meta),
            maintenance=truth(meta.get("maintenance")) is True,
            own_maintenance=own_meta.get("maintenance"),
            target_role=meta.get("target-role"),
            own_target_role=own_meta.get("target-role"),
            own_managed=own_meta.get("is-managed"),
            memory_bytes=memory * MiB if memory else None,
            migrate_to_timeout_s=timeout_s(migrate_to),
            migrate_from_timeout_s=timeout_s(migrate_from),
            migrate_to_on_fail=on_fail(migrate_to, fencing=configured.fences),
            migrate_to_op_id=primitive.operation_id("migrate_to"),
            migration_speed_bytes_per_s=speed * MiB if speed else None,
            settings=settings(primitive, given, parameters),
            needs_quorum=requires != "nothing",
            waits_for_fencing=requires not in STARTS_UNFENCED,
            utilization=tuple(sorted(utilization.items())),
            after=tuple(members_before(primitive)),
            stickiness=read_stickiness(primitive),
            migrate_from_on_fail=on_fail(migrate_from, fencing=configured.fences),
            stop_on_fail=stop_on_fail(primitive.operation("stop"), fencing=configured.fences),
            shutdown_limit_s=(
                None if stop is None else shutdown_limit_s(stop, Values(parameters, given.unsure))
            ),
        )


def _read_constraints(
    root: etree._Element,
) -> tuple[tuple[Constraint, ...], tuple[Constraint, ...]]:
    """Return `Cib.constraints` and `Cib.move_bans`."""
    found = {each.id: each for each in _constraints(root)}
    move_bans = tuple(found[ban.get("id", "")] for ban in list_move_bans(root))
    for ban in move_bans:
        if f"cli-prefer-{ban.vm}" in found:
            del found[ban.id]
    return tuple(found.values()), move_bans


def _constraints(root: etree._Element) -> Iterator[Constraint]:
    there = names_of_nodes(root)
    for location in root.iterfind("configuration/constraints/rsc_location"):
        if location.get("rsc") is None or not is_cli_constraint(location.get("id", "")):
            continue
        constraint = read_constraint(location)
        has_left = constraint.node is not None and constraint.node not in there
        yield replace(constraint, node_left=True) if has_left else constraint
