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
    """What overrides the habits."""

    name: str | None = None
    like: str | None = None
    agent: str | None = None
    template: str | None = None
    transport: str | None = None
    timeouts: Mapping[str, str] = field(default_factory=dict)
    definition: str | None = None
    needs: tuple[str, ...] = ()
    node: str | None = None


class Draft(Struct, frozen=True):
    name: str
    domain: str
    path: str
    peers: Sequence[Resource]
    wishes: Wishes


def choose_names(cluster: Cluster, peers: Sequence[Resource], domain: str, wishes: Wishes) -> Draft:
    """Raises `Refused` for what VirtualDomain, which quotes nothing, or Pacemaker cannot use."""
    if not is_usable_name(domain):
        raise Refused(
            f"VirtualDomain cannot handle a domain with the name {domain!r}",
            fix=advise_renaming(domain),
        )
    domains = [vm.domain if (vm := cluster.vm(each.id)) else None for each in peers]
    name = _in_pattern(zip((each.id for each in peers), domains, strict=True), domain) or domain
    name = wishes.name or _to_id(name)
    if not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_.-]*", name):
        raise Refused(f"{name!r} cannot be the name of a resource", fix="choose another: --name")
    paths = [each.config or "" for each in peers]
    folder = commonest(map(posixpath.dirname, paths)) or _FOLDER
    usual = _in_pattern(zip(paths, domains, strict=True), domain) or f"{folder}/{domain}.xml"
    path = wishes.definition or usual
    if not re.fullmatch(r"(/[\w.+:@=,-]+)+", path):
        fix = "name a file by its absolute path, without blanks: --definition"
        raise Refused(f"VirtualDomain cannot read {path!r}", fix=fix)
    return Draft(name, domain, path, peers, wishes)


def _to_id(name: str) -> str:
    """Drop accents and replace punctuation. Other letters stay, so the operator has to choose."""
    letters = unicodedata.normalize("NFKD", name.replace("ß", "ss"))
    plain = "".join(each for each in letters if not unicodedata.combining(each))
    return re.sub(r"^(?=\d)", "vm-", re.sub(r"[^\w.-]", "-", plain))


def _in_pattern(examples: Iterable[tuple[str, str | None]], domain: str) -> str | None:
    """`examples`: texts with their domains. `vm_web` and `web` make `vm_db` of `db`."""
    splits = (
        re.split(rf"(?<![^\W_]){re.escape(own)}(?![^\W_])", text) for text, own in examples if own
    )
    parts = majority([tuple(each) for each in splits])
    return domain.join(parts) if parts and parts[1:] else None


def draft_resource(
    cib: bytes, agents: Agents, draft: Draft, utilization: Mapping[str, str]
) -> Command:
    """It sets only what its template and the defaults do not. Raises `Refused` and `Unknown`."""
    root, name, wishes = read_shared(cib).root, draft.name, draft.wishes
    primitive = etree.Element("primitive", {"id": name, **_choose_kind(root, draft)})
    bare = parse_configuration(edited(cib, [create(primitive)]), agents).resources[name]
    if not bare.is_vm or agents.domain_name(bare.agent, {"name": name}):
        raise Refused(f"{bare.agent} is not known to run a domain from a file", fix="use --agent")
    peers = [each for each in draft.peers if each.agent == bare.agent] or draft.peers
    parameters = {"config": draft.path, **_shared([r.parameters for r in peers], _PARAMETERS)}
    if wishes.transport:
        parameters.pop("remoteuri", None)
        parameters["migration_transport"] = wishes.transport
    if {**bare.parameters, **parameters}.get("hypervisor") not in (
        None,
        guest_commands.LIBVIRT_URI,
    ):
        raise Refused(
            f"only domains of {guest_commands.LIBVIRT_URI} can be adopted", fix="use --like"
        )
    new = _lacking(parameters, bare.parameters)
    _add_set(primitive, "instance_attributes", agents.own_names(bare.agent, new))
    _add_set(
        primitive, "meta_attributes", _lacking(_shared([r.meta for r in peers], _META), bare.meta)
    )
    _add_set(primitive, "utilization", utilization)
    operations = etree.SubElement(primitive, "operations")
    for operation in TIMEOUTS:
        options = _choose_options(peers, operation, wishes)
        given = bare.operations.get(operation, {})
        if _lacking(options, given):
            identity = {"id": f"{name}-{operation}", "name": operation, "interval": "0s"}
            kept = {key: given[key] for key in ("on-fail",) if key in given}
            etree.SubElement(operations, "op", identity | kept | options)
    return create(primitive)


def create(primitive: etree._Element) -> Command:
    agent = ":".join(primitive.get(each, "") for each in ("class", "provider", "type"))
    kind = f"template {primitive.get('template')}" if primitive.get("template") else agent
    xml = etree.tostring(primitive, encoding="unicode", with_tail=False)
    return cib_commands.create_element(
        "resources", xml, f"create the resource {primitive.get('id')} ({kind})"
    )


def fold(cib: bytes, name: str, edits: Sequence[Command]) -> etree._Element:
    """The resource that these edits create. Raises `Refused` if one of their ids is taken."""
    root = parse(edited(cib, edits), "cibadmin")
    own = next(each for each in primitives(root) if each.get("id") == name)
    old = {each.get("id") for each in read_shared(cib).root.iterfind("configuration//*[@id]")}
    for each in own.iter("*"):
        if each.get("id") in old:
            raise Refused(f"the id {each.get('id')} is taken", fix="choose another name: --name")
    return own


def describe_resource(primitive: etree._Element) -> Iterator[str]:
    yield create(primitive).purpose
    yield "with " + " ".join(f"{p.get('name')}={p.get('value')}" for p in primitive.iter("nvpair"))
    if timeouts := [
        f"{op.get('name')} {op.get('timeout')}" for op in primitive.iterfind("*/op[@timeout]")
    ]:
        yield f"timeouts: {', '.join(timeouts)}"


def _choose_kind(root: etree._Element, draft: Draft) -> dict[str, str]:
    wishes, own = draft.wishes, {each.get("id"): each.get("template") for each in primitives(root)}
    usual = None if wishes.agent else commonest(own[each.id] for each in draft.peers)
    if template := wishes.template or usual:
        if all(each.get("id") != template for each in root.iter("template")):
            raise Unknown(f"no template {template!r} in this cluster")
        return {"template": template}
    agent = wishes.agent or commonest(each.agent for each in draft.peers) or _AGENT
    if not re.fullmatch(r"ocf(:[\w.-]+){2}", agent):
        raise Unknown(f"no agent {agent!r}", fix=f"write it like {_AGENT}")
    return dict(zip(("class", "provider", "type"), agent.split(":"), strict=True))


def _choose_options(peers: Sequence[Resource], name: str, wishes: Wishes) -> dict[str, str]:
    theirs = [each.operations.get(name, {}) for each in peers]
    options = {"timeout": wishes.timeouts.get(name) or usual_timeout(peers, name)}
    if name == "monitor":
        intervals = (each.get("interval", "0") for each in theirs)
        options["interval"] = commonest(each for each in intervals if each[:1] != "0") or "10s"
    if majority([each.get("on-fail") for each in theirs]) == "block":
        options["on-fail"] = "block"
    return options


def _shared(settings: Sequence[Mapping[str, str]], names: re.Pattern[str]) -> dict[str, str]:
    used = dict.fromkeys(name for each in settings for name in each if names.fullmatch(name))
    return {name: value for name in used if (value := majority([s.get(name) for s in settings]))}


def _lacking(wanted: Mapping[str, str], given: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in wanted.items() if given.get(name) != value}


def _add_set(primitive: etree._Element, tag: str, values: Mapping[str, str]) -> None:
    if values:
        block = etree.SubElement(primitive, tag, id=f"{primitive.get('id')}-{tag}")
        for name, value in values.items():
            etree.SubElement(
                block, "nvpair", id=f"{block.get('id')}-{name}", name=name, value=value
            )


def list_needs(
    configuration: CibResources, draft: Draft, of_disks: Sequence[Command]
) -> tuple[Command, ...]:
    """Its orders and colocations. Besides the storage of its disks, it needs the cloned services
    that most VMs need, such as libvirtd or a lockspace. Raises `Unknown`."""
    own, resources = Resource(draft.name, ""), configuration.resources.values()
    named = {name: each for each in resources for name in (each.id, each.clone) if name}
    named |= {r.group: Resource(r.group, "") for r in resources if r.group and not r.clone}
    if wanted := draft.wishes.needs:
        for name in sorted({*wanted} - named.keys()):
            raise Unknown(f"no resource {name!r} in this cluster")
        return tuple(link(own, named[name]) for name in wanted for link in (order, colocate))
    storage = {each.clone for each in resources if each.agent.rpartition(":")[2] in _STORAGE}
    graphs = configuration.dependencies
    usual = (
        link(own, each)
        for each in resources
        if each.clone and each.clone not in storage and not each.promotable
        for link, graph in ((order, graphs.orders), (colocate, graphs.colocations))
        if each.id == MEMBER.id or majority([each.id in graph.get(r.id, ()) for r in draft.peers])
    )
    return tuple(dict.fromkeys((*of_disks, *usual)))
