"""What a drawn cluster has beyond the lab's plain configuration: a few words for each trait."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from random import Random
from xml.etree.ElementTree import Element, fromstring, tostring

from lab import Lab, reset, site
from lab.cib import CLONE
from search.defaults import DEFAULT, FAST_DAMPEN_S, SLOW, draw_defaults, restore_default

SITE = "site"
"""The lab is that of `lab.site`. Its bans and homes give way to those that are drawn."""
REMOTE = "remote"
"""`remote NODE`: the last node is a Pacemaker Remote node."""
SINGLE_VMS = tuple(vm.name for vm in site.VMS if not vm.group)
_LIFETIMES = {"running": "2099-01-01 00:00:00 +00:00", "expired": "2021-03-04 10:00:00 +00:00"}
BUSY = "busy"
"""`busy VM`: its guest writes too much to share a slow link. No seed draws that."""
_LATE = ("home", "standby", "maintenance", "failed", BUSY)
"""These are added when the VMs have settled, as at a real site."""


def draw_traits(random: Random, nodes: Sequence[str]) -> list[str]:
    """Dependencies all point the same way, so that they form no circle."""
    vms = random.sample(SINGLE_VMS, len(SINGLE_VMS))
    placed = [*vms, "mail"]

    def pick(count: int) -> str:
        return " ".join(sorted(random.sample(vms, count), key=vms.index))

    def lifetime() -> str:
        return random.choice(("", "", "", " running", " expired"))

    def location() -> str:
        return f"{random.choice(placed)} {random.choice(nodes)}"

    chances = {
        f"colocation {pick(2)} INFINITY": 0.5,
        f"colocation {pick(2)} {random.choice(('-INFINITY', '-200', '200'))}": 0.2,
        f"order {pick(2)}": 0.25,
        f"set {random.choice(('colocation', 'order'))} {pick(3)}": 0.1,
        f"colocation mail {pick(1)} INFINITY": 0.1,
        f"promotable {random.choice((1, 2, 2))} {pick(random.choice((1, 2)))}": 0.25,
        f"ping {pick(2)}": 0.3,
        f"utilization {random.choice(('balanced', 'utilization'))} {7 - len(nodes)}": 0.15,
        f"preference {location()} 200": 0.2,
        f"preference {location()} INFINITY": 0.3,
        f"rule {location()} {random.choice((50, 500, 500, 'INFINITY'))}": 0.35,
        f"ban {location()}{lifetime()}": 0.6,
        f"ban {location()} {random.choice(tuple(_LIFETIMES))}": 0.25,
        f"stickiness {random.choice((0, 0, 1, 'INFINITY', 'INFINITY'))}": 0.45,
        f"failed {pick(1)}": 0.25,
        f"live {site.DB1}": 0.6,
        f"first {site.MAIL1}": 0.8,
    }
    homes = random.choice((0.0, 0.5, 0.9, 0.9))
    chances |= {f"home {name}{lifetime()}": homes for name in placed}
    chances[f"{random.choice(('standby', 'maintenance'))} {random.choice(nodes)}"] = 0.3
    if len(nodes) > 2:
        chances = {f"{REMOTE} {nodes[-1]}": 0.3} | chances
    traits = [SITE, *(trait for trait, chance in chances.items() if random.random() < chance)]
    return [*traits, *draw_defaults(random, traits)]


def other_resources(traits: Sequence[str]) -> list[str]:
    kinds = {trait.split()[0] for trait in traits}
    storage = "p_fs" if SITE in traits else "storage"
    return [storage, "mail-ip", *sorted(kinds & {"ping", "promotable"}) * 2]


def configure(configuration: Element, traits: Sequence[str]) -> None:
    """Add all traits but the late ones, and lift the speed limits that other tests need."""
    for parameters in configuration.iter("instance_attributes"):
        for limit in parameters.findall("nvpair[@name='migration_speed']"):
            parameters.remove(limit)
    # A default also applies to the resources that other traits add.
    for trait in sorted(traits, key=lambda trait: trait.startswith(DEFAULT)):
        if not trait.startswith((*_LATE, SLOW)):
            _add_trait(configuration, trait)


def configure_late(
    configuration: Element, traits: Sequence[str], places: Mapping[str, str]
) -> None:
    """Add the late traits. A home is the node that `places` has for that VM or group."""
    for trait in traits:
        match trait.split():
            case ["home", name, *lifetime] if name in places:
                _add_cli_constraint(configuration, "prefer", name, places[name], *lifetime)
            case ["standby" | "maintenance" as name, node]:
                attributes = fromstring(_pairs("instance_attributes", {name: "on"}))
                attributes.set("id", f"nodes-{node}")
                attributes[0].set("id", f"nodes-{node}-{name}")
                configuration.find(f"nodes/node[@uname='{node}']").append(attributes)


@contextmanager
def configured(lab: Lab, traits: Sequence[str], slow: Sequence[str] = ()) -> Iterator[None]:
    """Make these traits a part of the lab's seed for a while. Only the `slow` VMs keep their
    speed limits."""
    configuration = lab.cib().find("configuration")
    for trait in traits:
        _add_trait(configuration, trait)
    for operation in configuration.iterfind(".//op[@name='migrate_to']"):
        if operation.get("id").partition("-")[0] in slow:
            continue
        unlimited = fromstring(_pairs("instance_attributes", {"migration_speed": "2000"}))
        for each in unlimited.iter():
            each.set("id", f"{operation.get('id')}-{each.tag}")
        operation.append(unlimited)  # on the resource, it would restart the guest
    with reset.seeded(lab, tostring(configuration, encoding="unicode")):
        yield


def _add_trait(configuration: Element, trait: str) -> None:
    def add(path: str, xml: str) -> None:
        element = fromstring(xml)
        configuration.find(path).append(element)
        for number, each in enumerate(element.iter(), len(list(configuration.iter())) * 100):
            each.attrib.setdefault("id", f"{each.tag}-{number}")

    def constrain(kind: str, attributes: str, inside: str = "") -> None:
        add("constraints", f"<rsc_{kind} {attributes}>{inside}</rsc_{kind}>")

    match trait.split():
        case ["site"]:
            constraints = configuration.find("constraints")
            constraints[:] = [each for each in constraints if not each.get("id").startswith("cli-")]
        case ["remote", node]:  # The lab has its connection. Other traits need its entry.
            add("nodes", f'<node id="{node}" uname="{node}" type="remote"/>')
        case ["ban", name, node, *lifetime]:
            _add_cli_constraint(configuration, "ban", name, node, *lifetime)
        case ["rule", name, node, score]:
            expression = f'<expression attribute="#uname" operation="eq" value="{node}"/>'
            constrain("location", f'rsc="{name}"', f'<rule score="{score}">{expression}</rule>')
        case ["colocation", first, then, score]:
            constrain("colocation", f'rsc="{then}" with-rsc="{first}" score="{score}"')
        case ["order", first, then]:
            constrain("order", f'first="{first}" then="{then}"')
        case ["set", kind, *vms]:
            members = "".join(f'<resource_ref id="{vm}"/>' for vm in vms)
            strength = 'score="INFINITY"' if kind == "colocation" else 'kind="Mandatory"'
            constrain(kind, strength, f"<resource_set>{members}</resource_set>")
        case ["group", *members]:
            add("resources", '<group id="together"/>')
            resources = configuration.find("resources")
            for name in members:
                if (member := resources.find(f"primitive[@id='{name}']")) is None:
                    agent = 'class="ocf" provider="pacemaker" type="Dummy"'
                    resources[-1].append(fromstring(f'<primitive id="{name}" {agent}/>'))
                else:
                    resources.remove(member)
                    resources[-1].append(member)
        case ["first", vm]:  # Only the first member of a group can migrate live.
            group = configuration.find(f".//primitive[@id='{vm}']/..")
            group[:] = sorted(group, key=lambda member: member.get("id") != vm)
        case ["template", *vms]:
            _share_template(configuration.find("resources"), vms)
        case ["clone", *vms]:
            for vm in vms:
                constrain("colocation", f'rsc="{vm}" with-rsc="{CLONE}" score="INFINITY"')
                constrain("order", f'first="{CLONE}" then="{vm}"')
        case ["promotable", most, *vms]:
            meta = {"promotable": "true", "promoted-max": most}
            add("resources", _clone("promotable", "Stateful", {}, meta))
            promoted = 'with-rsc="promotable-clone" with-rsc-role="Promoted"'
            promote = 'first="promotable-clone" first-action="promote"'
            for vm in vms:
                constrain("colocation", f'rsc="{vm}" {promoted} score="INFINITY"')
                constrain("order", f'{promote} then="{vm}" then-action="start"')
        case ["ping", *vms]:
            parameters = {"host_list": "127.0.0.1", "dampen": f"{FAST_DAMPEN_S}s", "attempts": "1"}
            add("resources", _clone("ping", "ping", parameters, {}))
            rule = (
                '<rule score="-INFINITY" boolean-op="or">'
                '<expression attribute="pingd" operation="not_defined"/>'
                '<expression attribute="pingd" operation="lt" value="1" type="integer"/></rule>'
            )
            for vm in vms:
                constrain("location", f'rsc="{vm}"', rule)
        case ["utilization", strategy, capacity]:
            add("crm_config/*", f'<nvpair name="placement-strategy" value="{strategy}"/>')
            for node in configuration.iterfind("nodes/node"):
                add(f"nodes/*[@id='{node.get('id')}']", _pairs("utilization", {"cpu": capacity}))
            for vm in configuration.findall(".//primitive[@type='VirtualDomain']"):
                add(f".//primitive[@id='{vm.get('id')}']", _pairs("utilization", {"cpu": "1"}))
        case ["preference", vm, node, score]:
            constrain("location", f'rsc="{vm}" node="{node}" score="{score}"')
        case ["stickiness", score]:
            configuration.find("rsc_defaults//*[@name='resource-stickiness']").set("value", score)
        case ["live", vm]:
            add(f".//primitive[@id='{vm}']", _pairs("meta_attributes", {"allow-migrate": "true"}))
        case ["default", name]:
            restore_default(configuration, name)
        case _:
            raise ValueError(f"no such trait: {trait}")


def _add_cli_constraint(
    configuration: Element, kind: str, name: str, node: str, lifetime: str = ""
) -> None:
    """Write what `crm_resource --move` or `--ban` does, with or without `--lifetime`."""
    identity = f"cli-ban-{name}-on-{node}" if kind == "ban" else f"cli-prefer-{name}"
    score = "-INFINITY" if kind == "ban" else "INFINITY"
    begin = f'<rsc_location id="{identity}" rsc="{name}" role="Started"'
    xml = f'{begin} node="{node}" score="{score}"/>'
    if lifetime:
        xml = (
            f'{begin}><rule id="{identity}-rule" score="{score}" boolean-op="and">'
            f'<expression id="{identity}-expr" attribute="#uname" operation="eq" value="{node}" '
            f'type="string"/><date_expression id="{identity}-lifetime" operation="lt" '
            f'end="{_LIFETIMES[lifetime]}"/></rule></rsc_location>'
        )
    constraints = configuration.find("constraints")
    constraints[:] = [
        *(each for each in constraints if each.get("id") != identity),
        fromstring(xml),
    ]


def _share_template(resources: Element, vms: Sequence[str]) -> None:
    """Let these VMs inherit their agent, their meta attributes and their operations."""
    template = Element("template", id="guest")
    for vm in vms:
        primitive = resources.find(f"primitive[@id='{vm}']")
        template.attrib |= {key: primitive.attrib.pop(key) for key in ("class", "provider", "type")}
        template[:] = [primitive.find("meta_attributes"), primitive.find("operations")]
        primitive[:] = primitive.findall("instance_attributes")
        primitive.set("template", "guest")
    for each in template.iterfind(".//*[@id]"):
        each.set("id", each.get("id").replace(vms[-1], "guest"))
    resources.insert(0, template)


def _clone(name: str, agent: str, parameters: dict[str, str], meta: dict[str, str]) -> str:
    return (
        f'<clone id="{name}-clone">{_pairs("meta_attributes", {"interleave": "true", **meta})}'
        f'<primitive id="{name}" class="ocf" provider="pacemaker" type="{agent}">'
        f"{_pairs('instance_attributes', parameters)}"
        '<operations><op name="monitor" interval="30s" timeout="60s"/></operations>'
        "</primitive></clone>"
    )


def _pairs(tag: str, values: dict[str, str]) -> str:
    pairs = "".join(f'<nvpair name="{name}" value="{value}"/>' for name, value in values.items())
    return f"<{tag}>{pairs}</{tag}>"
