"""The configuration of DRBD 8.3, 8.4 and 9: in its files, and in force. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable

from lxml import etree
from msgspec import Struct

from backends.doctor.checks.storage.drbd_status import Net, Peer, Resource
from backends.model.replace import replace
from backends.pacemaker.xml import number, parse, truth


class Configured(Struct, frozen=True):
    """A resource in the configuration files."""

    name: str
    net: Net
    minors: frozenset[int] = frozenset()
    file: str | None = None
    hosts: tuple[str, ...] = ()


class View(Struct, frozen=True):
    """One DRBD resource, as one node sees it."""

    resource: Resource
    net: Net
    series: str
    """`8.3`, `8.4` or `9`: their configuration differs."""
    file: str
    """The file that configures it."""
    configured: Net | None = None
    """What that file says. `net` is what is in force."""
    outside: tuple[Peer, ...] = ()
    """The peers that are no nodes of this cluster. `resource` has only the others."""
    connections: tuple[Net, ...] = ()
    """DRBD 9's settings for each peer in this cluster. `net` has the weakest of them."""

    @property
    def by_linstor(self) -> bool:
        """Whether LINSTOR writes its file, and would overwrite any change."""
        return self.file.startswith("/var/lib/linstor")

    @property
    def lacks_two_primaries_in_file(self) -> bool:
        """Whether its file is known not to allow two primaries."""
        return self.configured is not None and self.configured.two_primaries is False


def parse_configured(text: str) -> tuple[Configured, ...]:
    """Parse `drbdadm dump-xml`. Options that are not set have DRBD's defaults. Raises `BadAnswer`.

    In 8.3 the protocol is an attribute. Before 9, fencing is in the section `disk`.
    """
    root = parse(text.encode(errors="replace"), "drbdadm dump-xml")
    common = root.find("common")
    return tuple(
        Configured(
            name=resource.get("name", ""),
            net=_net([resource, *([common] if common is not None else [])]),
            minors=frozenset(
                minor
                for device in resource.iterfind(".//device")
                if (minor := number(device.get("minor"))) is not None
            ),
            file=resource.get("conf-file-line", "").rpartition(":")[0] or None,
            hosts=tuple(host.get("name", "") for host in resource.iterfind("host")),
        )
        for resource in root.iterfind("resource")
    )


def in_force(shown: str, configured: Configured) -> Net:
    """The settings in `drbdsetup show` of 8.4, which leaves out defaults.

    What it does not show is taken from the file: a StandAlone resource has no network settings.
    """
    pattern = rf'^resource "?{re.escape(configured.name)}"? \{{$(.*?)^\}}'
    section = re.search(pattern, shown, re.MULTILINE | re.DOTALL)
    net = configured.net
    if section is None:
        return net
    options = dict(re.findall(r"^\s*([\w-]+)[ \t]*([^;\n]*);", section[1], re.MULTILINE))
    if "meta-disk" in options:
        net = replace(net, fencing=options.get("fencing", "dont-care"))
    if "_remote_host" in section[1]:
        net = replace(net, two_primaries=options.get("allow-two-primaries") in ("", "yes"))
    return net


def _net(layers: Iterable[etree._Element]) -> Net:
    options: dict[str, str] = {}
    for layer in reversed(list(layers)):
        if protocol := layer.get("protocol"):
            options["protocol"] = protocol
        for section in ("disk", "net"):
            path = f"section[@name='{section}']/option"
            for option in (*layer.iterfind(path), *layer.iterfind(f"connection/{path}")):
                options[option.get("name", "")] = option.get("value", "yes")
    return Net(
        two_primaries=truth(options.get("allow-two-primaries", "no")),
        protocol=options.get("protocol", "C").upper(),
        fencing=options.get("fencing", "dont-care"),
    )
