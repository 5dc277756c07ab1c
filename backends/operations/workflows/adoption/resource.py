"""Drafts the resource of a domain after the VMs beside it. Pure."""

from __future__ import annotations

import posixpath
import re
import unicodedata
from collections.abc import Iterable, Iterator, Mapping, Sequence

from lxml import etree
from msgspec import Struct, field

from backends.doctor.checks.storage.fixes import colocate, order
from backends.doctor.checks.storage.leases import MEMBER
from backends.doctor.resources import CibResources, Resource, parse_configuration
from backends.doctor.uris import without_tuned_uri
from backends.model.cluster import Cluster
from backends.model.commands import cib_commands, guest_commands
from backends.model.errors import Refused, Unknown
from backends.model.plan import Command
from backends.operations.workflows.fixes.habits import TIMEOUTS, commonest, majority, usual_timeout
from backends.pacemaker.agents import Agents
from backends.pacemaker.cib.edits import edited
from backends.pacemaker.cib.shared import read_shared
from backends.pacemaker.domains import advise_renaming, is_usable_name
from backends.pacemaker.xml import parse, primitives

_AGENT, _FOLDER = "ocf:heartbeat:VirtualDomain", "/etc/libvirt/vms"
_PARAMETERS = re.compile(
    r"hypervisor|remoteuri|migrateuri|migration_.*|(auto|un)set_utilization_.*|start_resources"
    r"|(save|sync)_config_on_stop"
)
_META = re.compile("resource-stickiness|migration-threshold|failure-timeout")
"""These say nothing about one guest, and cannot cut its power."""
_STORAGE = frozenset({"Filesystem", "LVM", "LVM-activate", "drbd", "ZFS", "iscsi"})


class Wishes(Struct, frozen=True):
    """The operator's options for an adoption. They override what the other VMs suggest."""

    name: str | None = None
    like: str | None = None
    """The only VM to copy settings from."""
    agent: str | None = None
    template: str | None = None
    transport: str | None = None
    timeouts: Mapping[str, str] = field(default_factory=dict)
    definition: str | None = None
    """The path of the config file."""
    needs: tuple[str, ...] = ()
    """The resources to order and colocate the VM with."""
    node: str | None = None
    """The node whose definition of the domain counts."""


class Draft(Struct, frozen=True):
    """The name and config file of a new resource, and the VMs (`peers`) that it is modelled on."""

    name: str
    domain: str
    path: str
    peers: Sequence[Resource]
    wishes: Wishes


def choose_names(cluster: Cluster, peers: Sequence[Resource], domain: str, wishes: Wishes) -> Draft:
    """Name the resource and its config file the way the other VMs are named. Raises `Refused` for a
    name or path that Pacemaker or VirtualDomain cannot handle."""
    if not is_usable_name(domain):
        raise Refused(
            f"VirtualDomain cannot handle a domain with the name {domain!r}",
            fix=advise_renaming(domain),
        )
    domains = [vm.domain if (vm := cluster.vm(each.id)) else None for each in peers]
    name = (
        _follow_naming_pattern(zip((each.id for each in peers), domains, strict=True), domain)
        or domain
    )
    name = wishes.name or _to_id(name)
    if not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_.-]*", name):
        raise Refused(
            f"{name!r} cannot be the name of a resource", fix="choose another with --name"
        )
    paths = [each.config or "" for each in peers]
    folder = commonest(map(posixpath.dirname, paths)) or _FOLDER
    usual = (
        _follow_naming_pattern(zip(paths, domains, strict=True), domain) or f"{folder}/{domain}.xml"
    )
    path = wishes.definition or usual
    if not re.fullmatch(r"(/[\w.+:@=,-]+)+", path):
        fix = "give --definition an absolute path without spaces"
        raise Refused(f"VirtualDomain cannot read {path!r}", fix=fix)
    return Draft(name, domain, path, peers, wishes)


def _to_id(name: str) -> str:
    """Turn a domain's name into a resource id: drop accents, replace punctuation, and put `vm-`
    before a leading digit. Other non-ASCII letters stay, and leave the id invalid."""
    letters = unicodedata.normalize("NFKD", name.replace("ß", "ss"))
    plain = "".join(each for each in letters if not unicodedata.combining(each))
    return re.sub(r"^(?=\d)", "vm-", re.sub(r"[^\w.-]", "-", plain))


def _follow_naming_pattern(examples: Iterable[tuple[str, str | None]], domain: str) -> str | None:
    """Derive a resource id or path for this domain from the pattern that most other VMs share, if
    any. `examples`: their ids or paths, each with its domain. With `vm_web` for `web`, `db` gets
    `vm_db`."""
    splits = (
        re.split(rf"(?<![^\W_]){re.escape(own)}(?![^\W_])", text) for text, own in examples if own
    )
    parts = majority([tuple(each) for each in splits])
    return domain.join(parts) if parts and parts[1:] else None


def draft_resource(
    cib: bytes, agents: Agents, draft: Draft, utilization: Mapping[str, str]
) -> Command:
    """Return the command that creates the resource, with the settings of most other VMs. It sets
    only what its template and the defaults do not. Raises `Refused` and `Unknown`."""
    root, name, wishes = read_shared(cib).root, draft.name, draft.wishes
    primitive = etree.Element("primitive", {"id": name, **_choose_agent_or_template(root, draft)})
    bare = parse_configuration(edited(cib, [create(primitive)]), agents).resources[name]
    if not bare.is_vm or agents.domain_name(bare.agent, {"name": name}):
        raise Refused(f"{bare.agent} is not known to run a domain from a file", fix="use --agent")
    peers = [each for each in draft.peers if each.agent == bare.agent] or draft.peers
    parameters = {
        "config": draft.path,
        **_find_usual_settings([without_tuned_uri(r) for r in peers], _PARAMETERS),
    }
    if wishes.transport:
        parameters.pop("remoteuri", None)
        parameters["migration_transport"] = wishes.transport
    hypervisor = parameters.get("hypervisor", bare.parameters.get("hypervisor"))
    if hypervisor not in (None, guest_commands.LIBVIRT_URI):
        raise Refused(
            f"only domains of {guest_commands.LIBVIRT_URI} can be adopted", fix="use --like"
        )
    new = _omit_inherited(parameters, bare.parameters)
    _add_set(primitive, "instance_attributes", agents.own_names(bare.agent, new))
    _add_set(
        primitive,
        "meta_attributes",
        _omit_inherited(_find_usual_settings([r.meta for r in peers], _META), bare.meta),
    )
    _add_set(primitive, "utilization", utilization)
    operations = etree.SubElement(primitive, "operations")
    for operation in TIMEOUTS:
        options = _choose_options(peers, operation, wishes)
        given = bare.operations.get(operation, {})
        if _omit_inherited(options, given):
            identity = {"id": f"{name}-{operation}", "name": operation, "interval": "0s"}
            kept = {key: given[key] for key in ("on-fail",) if key in given}
            etree.SubElement(operations, "op", identity | kept | options)
    return create(primitive)


def create(primitive: etree._Element) -> Command:
    """Return the command that adds this primitive to the CIB."""
    agent = ":".join(primitive.get(each, "") for each in ("class", "provider", "type"))
    kind = f"template {primitive.get('template')}" if primitive.get("template") else agent
    xml = etree.tostring(primitive, encoding="unicode", with_tail=False)
    return cib_commands.create_element(
        "resources", xml, f"create the resource {primitive.get('id')} ({kind})"
    )


def fold(cib: bytes, name: str, edits: Sequence[Command]) -> etree._Element:
    """Apply the edits to a copy of the CIB, and return the resulting `<primitive>` of this name.
    Raises `Refused` if one of its ids is taken."""
    root = parse(edited(cib, edits), "cibadmin")
    own = next(each for each in primitives(root) if each.get("id") == name)
    old = {each.get("id") for each in read_shared(cib).root.iterfind("configuration//*[@id]")}
    for each in own.iter("*"):
        if each.get("id") in old:
            raise Refused(
                f"the id {each.get('id')} is taken", fix="choose another name with --name"
            )
    return own


def describe_resource(primitive: etree._Element) -> Iterator[str]:
    """Yield the plan's lines on a new resource: its agent, attributes and timeouts."""
    yield create(primitive).purpose
    yield "with " + " ".join(f"{p.get('name')}={p.get('value')}" for p in primitive.iter("nvpair"))
    if timeouts := [
        f"{op.get('name')} {op.get('timeout')}" for op in primitive.iterfind("*/op[@timeout]")
    ]:
        yield f"timeouts: {', '.join(timeouts)}"


def _choose_agent_or_template(root: etree._Element, draft: Draft) -> dict[str, str]:
    """Return the XML attributes that name the resource's template or agent. Raises `Unknown`."""
    wishes = draft.wishes
    templates = {each.get("id"): each.get("template") for each in primitives(root)}
    usual = None if wishes.agent else commonest(templates[each.id] for each in draft.peers)
    if template := wishes.template or usual:
        if all(each.get("id") != template for each in root.iter("template")):
            raise Unknown(f"no template {template!r} in this cluster")
        return {"template": template}
    agent = wishes.agent or commonest(each.agent for each in draft.peers) or _AGENT
    if not re.fullmatch(r"ocf(:[\w.-]+){2}", agent):
        raise Unknown(f"no agent {agent!r}", fix=f"write it like {_AGENT}")
    return dict(zip(("class", "provider", "type"), agent.split(":"), strict=True))


def _choose_options(peers: Sequence[Resource], name: str, wishes: Wishes) -> dict[str, str]:
    """Return the timeout, interval and `on-fail` of one operation of the new resource: the
    operator's choice, or else what the other VMs use."""
    theirs = [each.operations.get(name, {}) for each in peers]
    options = {"timeout": wishes.timeouts.get(name) or usual_timeout(peers, name)}
    if name == "monitor":
        intervals = (each.get("interval", "0") for each in theirs)
        options["interval"] = commonest(each for each in intervals if each[:1] != "0") or "10s"
    if majority([each.get("on-fail") for each in theirs]) == "block":
        options["on-fail"] = "block"
    return options


def _find_usual_settings(
    settings: Sequence[Mapping[str, str]], names: re.Pattern[str]
) -> dict[str, str]:
    """Return the settings with these names on whose values most VMs agree."""
    used = dict.fromkeys(name for each in settings for name in each if names.fullmatch(name))
    return {name: value for name in used if (value := majority([s.get(name) for s in settings]))}


def _omit_inherited(wanted: Mapping[str, str], given: Mapping[str, str]) -> dict[str, str]:
    """Return the wanted settings without those that a template or default already gives."""
    return {name: value for name, value in wanted.items() if given.get(name) != value}


def _add_set(primitive: etree._Element, tag: str, values: Mapping[str, str]) -> None:
    """Add a set of nvpairs with this tag to the primitive, unless it would be empty."""
    if values:
        block = etree.SubElement(primitive, tag, id=f"{primitive.get('id')}-{tag}")
        for name, value in values.items():
            etree.SubElement(
                block, "nvpair", id=f"{block.get('id')}-{name}", name=name, value=value
            )


def list_needs(
    configuration: CibResources, draft: Draft, of_disks: Sequence[Command]
) -> tuple[Command, ...]:
    """Return the orders and colocations of the new VM. Besides the storage of its disks, it needs
    the cloned services that most VMs need, such as libvirtd or a lockspace. Raises `Unknown`."""
    own = Resource(draft.name, "")
    if draft.wishes.needs:
        return tuple(_link_to_named(configuration, own, draft.wishes.needs))
    usual = _link_to_usual_services(configuration, own, draft.peers)
    return tuple(dict.fromkeys((*of_disks, *usual)))


def _link_to_named(
    configuration: CibResources, own: Resource, names: Sequence[str]
) -> Iterator[Command]:
    """Yield the constraints that order the new VM after each named resource, and colocate it with
    that. Raises `Unknown`."""
    by_name = {}
    for resource in configuration.resources.values():
        by_name[resource.id] = resource
        if resource.clone:
            by_name[resource.clone] = resource
        elif resource.group:
            by_name[resource.group] = Resource(resource.group, "")
    if unknown := set(names) - by_name.keys():
        raise Unknown(f"no resource {min(unknown)!r} in this cluster")
    for name in names:
        yield order(own, by_name[name])
        yield colocate(own, by_name[name])


def _link_to_usual_services(
    configuration: CibResources, own: Resource, peers: Sequence[Resource]
) -> Iterator[Command]:
    """Yield the orders and colocations with cloned services that most other VMs have."""
    resources = configuration.resources.values()
    storage = {each.clone for each in resources if each.agent.rpartition(":")[2] in _STORAGE}
    graphs = configuration.dependencies
    for service in resources:
        if not service.clone:
            continue
        if service.clone in storage or service.promotable:
            continue  # Its disks decide which storage a VM needs.
        for link, graph in ((order, graphs.orders), (colocate, graphs.colocations)):
            is_usual = majority([service.id in graph.get(peer.id, ()) for peer in peers])
            if service.id == MEMBER.id or is_usual:
                yield link(own, service)
