"""A lab that is as untidy as a real site: `Lab.up(is_site=True)`.

The disks are on a Filesystem clone, whose agent kills what still uses it. A resource is not named
like its domain. A node has one name in Pacemaker, another as a host, and a third in the operator's
SSH configuration. Administrators have left the constraints of `crm resource move` and `ban`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from xml.etree import ElementTree
from xml.etree.ElementTree import Element, SubElement

from lab import cib
from lab.cache import NODE_NAMES
from lab.system import write

IMAGES = "/mnt/vm"
CLONE = "cl_fs"


def _on_site(vm: cib.VM) -> cib.VM:
    changes = {
        "name": f"p_vm-{vm.name}",
        "domain": vm.domain_name,
        "after_clone": False,
        "source": f"<source file='{IMAGES}/{{name}}.img'/>",
    }
    return cib.VM(**asdict(vm) | changes)


VMS = tuple(map(_on_site, cib.VMS))
WEB1, WEB2, DB1, APP1, MAIL1 = (vm.name for vm in VMS)
HOMES = {vm.group or vm.name: f"cli-prefer-{vm.group or vm.name}" for vm in VMS if vm.name != WEB2}
"""The id of each resource's `cli-prefer`. web2 has none, so it does not return by itself."""
BANNED_FROM = "bravo"
BAN = f"cli-ban-{APP1}-on-{BANNED_FROM}"


def host_name(node: str) -> str:
    return f"kvm{NODE_NAMES.index(node) + 1}"


def alias(node: str) -> str:
    """Return the only name by which the operator's SSH configuration knows a node."""
    return f"prod{NODE_NAMES.index(node) + 1}"


def add_modprobe(upper: Path) -> None:
    """The agent Filesystem demands one, though a bind mount needs no module."""
    write(upper / "usr/sbin/modprobe", "#!/bin/sh\n", 0o755)


def cib_xml(nodes: Sequence[str]) -> str:
    """Return the CIB with which Pacemaker starts."""
    root = ElementTree.fromstring(cib.cib_xml(nodes, VMS))
    (resources,), (constraints,) = root.iter("resources"), root.iter("constraints")
    _add_file_system(resources)
    for vm in VMS:
        placed = vm.group or vm.name
        order = {"id": f"o_fs-{placed}", "first": CLONE, "then": placed, "kind": "Mandatory"}
        SubElement(constraints, "rsc_order", order)
        colocation = {"id": f"c_fs-{placed}", "rsc": placed, "with-rsc": CLONE}
        SubElement(constraints, "rsc_colocation", colocation, score="INFINITY")
        if placed in HOMES:
            constraints.remove(*constraints.findall(f"*[@id='prefer-{placed}']"))
            _add_location(constraints, HOMES[placed], placed, cib.preferred_node(vm, nodes))
    _add_location(constraints, BAN, APP1, BANNED_FROM, "-INFINITY")
    return ElementTree.tostring(root, encoding="unicode")


def _add_file_system(resources: Element) -> None:
    clone = SubElement(resources, "clone", id=CLONE)
    cib.add_pairs(clone, "meta_attributes", f"{CLONE}-meta", {"interleave": "true"})
    agent = {"id": "p_fs", "class": "ocf", "provider": "heartbeat", "type": "Filesystem"}
    primitive = SubElement(clone, "primitive", agent)
    mount = {"device": "/srv/lab/images", "directory": IMAGES, "fstype": "none", "options": "bind"}
    cib.add_pairs(primitive, "instance_attributes", "p_fs-params", mount)
    cib.add_operations(primitive, {"monitor": (60, 60), "start": (0, 60), "stop": (0, 60)})


def _add_location(
    constraints: Element, name: str, resource: str, node: str, score: str = "INFINITY"
) -> None:
    words = {"id": name, "rsc": resource, "role": "Started", "node": node, "score": score}
    SubElement(constraints, "rsc_location", words)
