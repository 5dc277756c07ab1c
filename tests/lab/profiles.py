"""Labs configured as vendors and sites do: the same VMs with other options.

A profile changes the configuration of a lab that is up; `lab.reset()` then brings it back to that.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from xml.etree import ElementTree
from xml.etree.ElementTree import Element, SubElement

from lab.cib import VMS

OF_THE_LAB = ("cluster-recheck-interval", "no-quorum-policy", "migration-limit")
"""What the plain lab sets for the sake of its tests, and no vendor does."""

DUMMY = {"class": "ocf", "provider": "pacemaker", "type": "Dummy"}


@dataclass(frozen=True)
class Profile:
    """What is configured otherwise than in the plain lab."""

    name: str
    options: Mapping[str, str] = field(default_factory=dict)
    resources: Mapping[str, str] = field(default_factory=dict)
    """`rsc_defaults`."""
    operations: Mapping[str, str] = field(default_factory=dict)
    """`op_defaults`."""
    vm_timeouts: Mapping[str, str] | None = None
    """The timeouts of a VM's operations; without them those of the plain lab."""
    template: bool = False
    """The VMs have their operations from one template."""
    file_system: str = ""
    """VMs depend on a clone of DLM and a cluster file system, with this value of `interleave`."""
    nodes: int = 3

    def __str__(self) -> str:
        return self.name


ADVISED = {"start": "90s", "stop": "90s", "migrate_to": "120s", "migrate_from": "60s"}
"""By the agent: `pcs resource create` writes them into each resource."""
SUSE = {
    "options": {"no-quorum-policy": "freeze"},
    "resources": {"resource-stickiness": "1", "migration-threshold": "3"},
    "operations": {"timeout": "600", "record-pending": "true"},
}
"""As `crm cluster init` leaves it, with the policy that DLM wants."""

UNPROBED = {"enable-startup-probes": "false"}

PROFILES = (
    # `pcs cluster setup`, and `pcs resource create` with what the agent advises.
    Profile("rhel", resources={"resource-stickiness": "1"}, vm_timeouts=ADVISED),
    Profile("suse", **SUSE, vm_timeouts={}, file_system="true"),
    Profile("suse-uninterleaved", **SUSE, vm_timeouts={}, file_system="false"),
    Profile("unprobed", options=UNPROBED, resources={"migration-threshold": "1"}),
    Profile(
        "sticky",
        options=UNPROBED,
        resources={"resource-stickiness": "INFINITY", "migration-threshold": "1"},
    ),
    Profile("freeze", options={"no-quorum-policy": "freeze"}),
    Profile("unfenced", options={"stonith-enabled": "false"}),
    Profile("templates", operations={"timeout": "150s"}, template=True),
    Profile("asymmetric", options={"symmetric-cluster": "false"}),
    Profile("two-nodes", options={"no-quorum-policy": "ignore"}, nodes=2),
)


def configured(profile: Profile, plain: Mapping[str, str], nodes: Sequence[str]) -> str:
    """The whole configuration, from the sections of the plain lab."""
    sections = {name: ElementTree.fromstring(text) for name, text in plain.items()}
    _options(sections["crm_config"], profile)
    resources = sections["resources"]
    _operations(resources, profile)
    if profile.file_system:
        _file_system(resources, sections["constraints"], profile.file_system)
    if profile.options.get("symmetric-cluster") == "false":
        _allow_everywhere(resources, sections["constraints"], nodes)
    for tag, pairs in (("rsc_defaults", profile.resources), ("op_defaults", profile.operations)):
        if pairs:
            sections[tag] = Element(tag)
            _add_pairs(sections[tag], "meta_attributes", f"{tag}-options", pairs)
    root = Element("configuration")
    root.extend(sections.values())
    return ElementTree.tostring(root, encoding="unicode")


def _options(crm_config: Element, profile: Profile) -> None:
    (options,) = crm_config.findall("cluster_property_set")
    for pair in list(options):
        if pair.get("name") in {*OF_THE_LAB, *profile.options}:
            options.remove(pair)
    _pairs(options, profile.options)


def _operations(resources: Element, profile: Profile) -> None:
    """The timeouts of the VMs, and where they stand."""
    for vm in VMS:
        primitive = resources.find(f".//primitive[@id='{vm.name}']")
        assert primitive is not None
        operations = primitive.find("operations")
        assert operations is not None
        for operation in list(operations):
            name = operation.get("name", "")
            if profile.vm_timeouts is None or name == "monitor":
                continue
            if name in profile.vm_timeouts:
                operation.set("timeout", profile.vm_timeouts[name])
            else:
                operations.remove(operation)
        if profile.template:
            _move_to_template(resources, primitive, operations)


def _move_to_template(resources: Element, primitive: Element, operations: Element) -> None:
    agent = {name: primitive.attrib.pop(name) for name in ("class", "provider", "type")}
    template = resources.find("template")
    if template is None:
        template = Element("template", id="vm", **agent)
        resources.insert(0, template)
        shared = SubElement(template, "operations")
        for operation in operations:
            words = {**operation.attrib, "id": f"vm-{operation.get('name')}"}
            SubElement(shared, "op", words)
    primitive.set("template", "vm")
    primitive.remove(operations)


def _file_system(resources: Element, constraints: Element, interleave: str) -> None:
    clone = SubElement(resources, "clone", id="cluster-fs")
    _add_pairs(clone, "meta_attributes", "cluster-fs-meta", {"interleave": interleave})
    group = SubElement(clone, "group", id="dlm-and-fs")
    for name in ("dlm", "fs"):
        SubElement(group, "primitive", id=name, **DUMMY)
    for vm in VMS:
        if not vm.group:
            words = {"id": f"fs-before-{vm.name}", "first": "cluster-fs", "then": vm.name}
            SubElement(constraints, "rsc_order", words, kind="Mandatory")
            words = {"id": f"{vm.name}-with-fs", "rsc": vm.name, "with-rsc": "cluster-fs"}
            SubElement(constraints, "rsc_colocation", words, score="INFINITY")


def _allow_everywhere(resources: Element, constraints: Element, nodes: Sequence[str]) -> None:
    placed = [each.get("id", "") for each in resources if each.tag != "template"]
    for name in placed:
        for node in nodes:
            words = {"id": f"{name}-may-{node}", "rsc": name, "node": node, "score": "0"}
            SubElement(constraints, "rsc_location", words)


def _add_pairs(parent: Element, tag: str, name: str, pairs: Mapping[str, str]) -> None:
    _pairs(SubElement(parent, tag, id=name), pairs)


def _pairs(nvset: Element, pairs: Mapping[str, str]) -> None:
    for name, value in pairs.items():
        SubElement(nvset, "nvpair", id=f"{nvset.get('id')}-{name}", name=name, value=value)
