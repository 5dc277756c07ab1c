"""The options that a release of Pacemaker says it knows."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

from lxml import etree

DAEMONS = ("schedulerd", "controld", "based")
"""Those that print metadata. pacemaker-attrd and pacemaker-execd would start instead."""
AGENT = "/usr/lib/ocf/resource.d/heartbeat/VirtualDomain"


def metadata(root: Path) -> dict[str, bytes]:
    """What the tools in this root say of themselves, by the name of the sample that keeps it."""

    def ask(*argv: str) -> bytes:
        words = ("chroot", root, "env", "OCF_ROOT=/usr/lib/ocf", *argv)
        done = subprocess.run(words, capture_output=True, stdin=subprocess.DEVNULL, timeout=60)
        return done.stdout if done.returncode == 0 else b""

    listed = ("--all", "--output-as=xml")
    found = {
        f"cluster-{name}": ask(f"/usr/lib/pacemaker/pacemaker-{name}", "metadata")
        for name in DAEMONS
    }
    found["cluster-listed"] = ask("crm_attribute", "--list-options=cluster", *listed)
    found["meta-listed"] = ask("crm_resource", "--list-options=primitive", *listed)
    found["parameter-agent"] = ask(AGENT, "meta-data")
    schemas = sorted((root / "usr/share/pacemaker").glob("resources-*.rng"), key=_version)
    found["operation-schema"] = schemas[-1].read_bytes()
    return {name: data for name, data in found.items() if data}


def _version(schema: Path) -> tuple[int, ...]:
    return tuple(map(int, schema.stem.partition("-")[2].split(".")))


def known(samples: dict[str, bytes]) -> dict[str, frozenset[str]]:
    """The names of the options by kind; a kind is missing where the release does not list it."""
    found: dict[str, set[str]] = {}
    for name, data in samples.items():
        found.setdefault(name.partition("-")[0], set()).update(_names(etree.fromstring(data)))
    return {kind: frozenset(names) for kind, names in found.items()}


def _names(root: etree._Element) -> Iterator[str]:
    if root.tag.endswith("grammar"):
        space = {"r": "http://relaxng.org/ns/structure/1.0"}
        path = "//r:element[@name='op']//r:attribute/@name"
        yield from set(map(str, root.xpath(path, namespaces=space))) - {"id"}
    else:
        yield from (parameter.get("name", "") for parameter in root.iter("parameter"))
