"""The storage pools and the networks that libvirt has on a node.

A guest names them, and each node resolves the names by its own definitions. With `start_resources`,
VirtualDomain starts them before a start or a migration, and refreshes the pools that are active.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Mapping
from contextlib import suppress

from lxml import etree
from msgspec import Struct

from backends.doctor.context import CheckContext
from backends.doctor.resources import Resource
from backends.model.errors import BadAnswer
from backends.model.findings import Fix, Probe
from backends.pacemaker.xml import parse

VIRSH = "virsh -c qemu:///system"
_SCRIPT = r"""
ask() { virsh -q -c qemu:///system "$@"; }
kind=$1; shift
ask "$kind-list" --name && printf '\0' && ask "$kind-list" --all --name || exit
for name; do printf '\0'; ask "$kind-dumpxml" "$name"; done; true
"""
_OCF_TRUE = frozenset({"yes", "true", "1", "YES", "TRUE", "True", "ja", "on", "ON"})


class Inventory(Struct, frozen=True):
    """The pools or the networks of a node. Only those that were asked for have `definitions`."""

    active: frozenset[str]
    defined: frozenset[str]
    definitions: Mapping[str, etree._Element]


class Lack(Struct, frozen=True):
    """What a node lacks for a guest, and how to provide it."""

    seen: str
    fixes: tuple[Fix, ...]


class Kind(Struct, frozen=True):
    """Pools or networks. `prefix` is that of their virsh commands."""

    noun: str
    prefix: str
    probe_name: str

    def probe(self, names: Iterable[str]) -> Probe:
        """Return the probe that lists all of this kind, and describes the named ones."""
        words = shlex.join((self.prefix, *sorted(names)))
        return Probe(self.probe_name, f"set -- {words}{_SCRIPT}")

    def read(self, context: CheckContext, node: str) -> Inventory | None:
        """Return what the node answered, or `None` if it gave no usable answer."""
        output = context.output(node, self.probe_name)
        return context.parse_once(_parse, output.stdout) if output.ok else None

    def find_lack(
        self, inventory: Inventory, name: str, resource: Resource, model: str | None
    ) -> Lack | None:
        """Return why the VM cannot use it on that node. `model`: a node to copy it from."""
        if name in inventory.active or (name in inventory.defined and starts_resources(resource)):
            return None
        virsh, quoted = f"{VIRSH} {self.prefix}", shlex.quote(name)
        start = (f"{virsh}-start {quoted}", f"{virsh}-autostart {quoted}")
        if name in inventory.defined:
            return Lack(f"the {self.noun} {name} is not active", (Fix(start),))
        dump = shlex.join(("ssh", "-n", model or "OTHER-NODE", f"{virsh}-dumpxml {quoted}"))
        define = f"{dump} | {virsh}-define /dev/stdin"
        return Lack(f"the {self.noun} {name} is not defined", (Fix((define, *start)),))


POOLS = Kind("storage pool", "pool", "storage pools")
NETWORKS = Kind("network", "net", "device networks")


def starts_resources(resource: Resource) -> bool:
    """Return whether the agent starts the pools and the networks of this VM."""
    return resource.parameters.get("start_resources") in _OCF_TRUE


def _parse(text: str) -> Inventory | None:
    if "\0" not in text:
        return None
    active, defined, *documents = text.split("\0")
    definitions = {}
    for document in documents:
        with suppress(BadAnswer):
            root = parse(document.encode(), "virsh")
            definitions[root.findtext("name", "")] = root
    return Inventory(_parse_names(active), _parse_names(defined), definitions)


def _parse_names(text: str) -> frozenset[str]:
    return frozenset(line.strip() for line in text.splitlines())
