"""Parse the DRBD configuration that `drbdadm dump-xml` of 8.3, 8.4 and 9 prints. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from lxml import etree
from msgspec import Struct

from backends.doctor.checks.storage.drbd_status import Net
from backends.pacemaker.xml import number, parse, truth


class Configured(Struct, frozen=True):
    """A resource in the configuration files."""

    name: str
    net: Net
    minors: frozenset[int] = frozenset()
    file: str | None = None
    hosts: tuple[str, ...] = ()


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
