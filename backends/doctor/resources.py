"""Read from the CIB what the doctor needs: every primitive with all its settings. Pure."""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Iterator, Mapping
from sys import intern

from lxml import etree
from msgspec import Struct, field

from backends.model.vm_settings import Options
from backends.pacemaker.agents import KNOWN, Agents
from backends.pacemaker.cib.dependencies import Dependencies
from backends.pacemaker.cib.fencing import fence_levels
from backends.pacemaker.cib.locations import (
    Restriction,
    favoured_nodes,
    fixed_scores,
    permanent_bans,
    read_restrictions,
)
from backends.pacemaker.cib.shared import read_shared
from backends.pacemaker.cib.vm_settings import own_operation, read_parameters
from backends.pacemaker.config.nvpairs import Values
from backends.pacemaker.config.options import allows_migration
from backends.pacemaker.config.resolver import Primitive, ResolvedConfig
from backends.pacemaker.dates import Clock
from backends.pacemaker.releases import Release
from backends.pacemaker.xml import truth


class ConfiguredOperation(Struct, frozen=True):
    """An operation as it is configured, in the resource or in its template."""

    attributes: Mapping[str, str] = field(default_factory=dict)
    """The attributes of its element, without those of its attribute sets and of op_defaults."""
    own: Options | None = ()
    """The first attributes of the resource's own operation: see `own_operation()`."""
    parameter_ids: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """Of each parameter on it: the id of its set, and its own."""


class Resource(Struct, frozen=True):
    """A primitive. Its settings include those of its template and the defaults."""

    id: str
    agent: str
    parameters: Mapping[str, str] = field(default_factory=dict)
    """Those of a VM have the names that VirtualDomain uses, and include those on `migrate_to`."""
    meta: Mapping[str, str] = field(default_factory=dict)
    """Its own, then those of its group and its clone (`promoted-max`, `interleave`, …), then the
    defaults."""
    utilization: Mapping[str, str] = field(default_factory=dict)
    operations: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """The options of `start`, `stop`, `migrate_to`, `migrate_from` and all configured operations,
    including op_defaults."""
    written_operations: Mapping[str, ConfiguredOperation] = field(default_factory=dict)
    """`stop`, `migrate_to` and `migrate_from` of a VM."""
    group: str | None = None
    clone: str | None = None

    is_own_agent: bool = False
    """Whether vmferry knows its agent as one for VMs, or the site has named it as one."""
    is_monitored: bool = True
    domain: str | None = None
    """Its name, if a parameter has it. That of a `VM` may come from libvirt instead."""

    @property
    def is_vm(self) -> bool:
        return self.is_own_agent or KNOWN.runs_a_domain(self.agent)

    @property
    def outer_id(self) -> str:
        """The id by which constraints name it."""
        return self.clone or self.group or self.id

    @property
    def promoted_max(self) -> str:
        return self.meta.get("promoted-max") or self.meta.get("master-max") or "1"

    @property
    def promotable(self) -> bool:
        """DRBD always is: the old `<master>` has no attribute that says so."""
        promotes = self.agent.endswith(":drbd") or truth(self.meta.get("promotable")) is True
        return self.clone is not None and promotes

    @property
    def on_one_node(self) -> bool:
        """Whether only one node at a time can use it."""
        return self.clone is None or (self.promotable and self.promoted_max == "1")

    @property
    def mount_point(self) -> str | None:
        """That of a Filesystem resource."""
        directory = self.parameters.get("directory") if self.agent.endswith(":Filesystem") else None
        return directory and posixpath.normpath(directory)

    @property
    def config(self) -> str | None:
        """The path of the file with the domain's XML."""
        return self.parameters.get("config") if self.is_vm else None

    @property
    def allow_migrate(self) -> bool | None:
        """`None` if it depends on a rule that cannot be evaluated."""
        return allows_migration(self.meta)


_OLDEST = Release(2, 1, 5)


class CibResources(Struct, frozen=True):
    """The configuration section of a CIB."""

    options: Mapping[str, str] = field(default_factory=dict)
    """Cluster options as they are set, without defaults."""
    fences: bool | None = True
    """Whether fencing is on; `None` if that depends on a rule that cannot be evaluated."""
    resources: Mapping[str, Resource] = field(default_factory=dict)
    """By id, in the order of the CIB."""
    dependent: frozenset[str] = frozenset()
    """Ids of resources that may depend on others: by an order, colocation or ticket constraint, or
    by their place in a group."""
    barred: Mapping[str, frozenset[str]] = field(default_factory=dict)
    """The nodes on which a resource may never run, by its id. Resources that may run everywhere are
    left out."""
    node_utilization: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    release: Release = _OLDEST
    """The release of Pacemaker on the DC."""
    dependencies: Dependencies = field(default_factory=Dependencies)
    restrictions: tuple[Restriction, ...] = ()
    """Those on resources that run no VM."""
    fence_levels: Mapping[str, tuple[tuple[str, ...], ...]] = field(default_factory=dict)
    favoured: Mapping[str, frozenset[str]] = field(default_factory=dict)
    """The nodes that a resource prefers to the others, such as those of its site, by its id."""
    scores: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    """By resource and node, the location scores that depend on no rule."""

    def of_agent(self, *agents: str) -> tuple[Resource, ...]:
        """The primitives of these agents, such as `ocf:linbit:drbd`."""
        return tuple(each for each in self.resources.values() if each.agent in agents)


def parse_configuration(
    cib: bytes, agents: Agents = KNOWN, *, clock: Clock | None = None
) -> CibResources:
    """Parse the output of `cibadmin --query`. `clock` is the time for its rules. Raises
    `BadAnswer`."""
    shared = read_shared(cib)
    root, members = shared.root, shared.members
    configured = shared.resolve(clock)
    resources = {resource.id: resource for resource in _resources(configured, agents)}
    services = {name for name, resource in resources.items() if not resource.is_vm}
    return CibResources(
        options=configured.options,
        release=configured.release,
        fences=configured.fences,
        resources=resources,
        dependencies=shared.dependencies,
        restrictions=tuple(read_restrictions(configured, members, services)),
        dependent=frozenset(_dependent(root, members)),
        fence_levels=fence_levels(configured),
        favoured=favoured_nodes(configured, members),
        scores=fixed_scores(root, members),
        barred=permanent_bans(configured, members),
        node_utilization={
            node.get("uname", ""): configured.values(node, "utilization")
            for node in root.iterfind("configuration/nodes/node")
        },
    )


def parse_vms(cib: bytes, vms: Collection[str], agents: Agents = KNOWN) -> CibResources:
    """Parse only the settings of these VMs and of what is no VM, which takes a fraction of the
    time. Raises `BadAnswer`."""
    configured = read_shared(cib).resolve()
    resources = _resources(configured, agents, vms)
    return CibResources(resources={resource.id: resource for resource in resources})


_WRITTEN = ("stop", "migrate_to", "migrate_from")
_OPERATIONS = ("start", *_WRITTEN)
_COUNTS = ("clone-max", "promoted-max", "master-max")


def _resources(
    configured: ResolvedConfig, agents: Agents, only: Collection[str] | None = None
) -> Iterator[Resource]:
    for primitive in configured.primitives():
        if only is not None and primitive.id not in only and agents.runs_a_domain(primitive.agent):
            continue
        agent, given = primitive.agent, primitive.parameters()
        is_vm = agents.runs_a_domain(agent)
        yield Resource(
            id=primitive.id,
            agent=agent,
            parameters=dict(read_parameters(primitive, given, agents)) if is_vm else given,
            meta=_read_meta(primitive),
            domain=agents.domain_name(agent, given) if is_vm else None,
            utilization=primitive.utilization(),
            operations={
                name: primitive.operation(name)
                for name in dict.fromkeys((*_OPERATIONS, *primitive.operation_names()))
            },
            written_operations={
                name: ConfiguredOperation(
                    _attributes(primitive.entry(name)),
                    own_operation(primitive, name),
                    _parameter_ids(primitive.entry(name)),
                )
                for name in _WRITTEN
                if is_vm
            },
            group=primitive.group,
            clone=primitive.clone,
            is_own_agent=is_vm,
            is_monitored=primitive.is_monitored(),
        )


def _read_meta(primitive: Primitive) -> Values:
    """Pacemaker reads the numbers of instances from the clone, and ignores the primitive's."""
    meta = primitive.meta()
    if primitive.clone is None or not any(name in meta for name in _COUNTS):
        return meta
    of_clone = primitive.clone_meta()
    others = {name: value for name, value in meta.items() if name not in _COUNTS}
    counts = {name: of_clone[name] for name in _COUNTS if name in of_clone}
    return Values(others | counts, meta.unsure)


def _attributes(element: etree._Element | None) -> dict[str, str]:
    if element is None:
        return {}
    return {intern(str(key)): intern(str(said)) for key, said in element.attrib.items()}


def _parameter_ids(operation: etree._Element | None) -> dict[str, tuple[str, str]]:
    return {
        pair.get("name", ""): (each.get("id", ""), pair.get("id", ""))
        for each in (() if operation is None else operation.iterchildren("instance_attributes"))
        for pair in each.iterchildren("nvpair")
    }


def _dependent(root: etree._Element, members: Mapping[str, tuple[str, ...]]) -> Iterator[str]:
    for group in root.iterfind("configuration/resources//group"):
        for primitive in group.findall("primitive")[1:]:
            yield primitive.get("id", "")
    for constraint in root.iterfind("configuration/constraints/*"):
        if constraint.tag in ("rsc_order", "rsc_colocation", "rsc_ticket"):
            for name in ("then", "rsc", "with-rsc"):
                yield from members.get(constraint.get(name, ""), ())
            for reference in constraint.iterfind(".//resource_ref"):
                yield from members.get(reference.get("id", ""), ())
