"""Pacemaker Remote nodes: `Lab.up(remote=1)` makes the last node one.

Debian's pacemaker-remote conflicts with pacemaker. So such a node gets the one daemon of that
package, and loses the programs of Pacemaker and corosync.
"""

from __future__ import annotations

import os
import shutil
import stat
import tempfile
from collections.abc import Sequence
from pathlib import Path
from xml.etree.ElementTree import Element, SubElement, fromstring, tostring

from lab import cache, cib, packages
from lab.network import outside_the_lab
from lab.releases import HOST, Root
from lab.system import LabError, call, write

DAEMON = "usr/sbin/pacemaker-remoted"
START_TIMEOUT_S = 20
"""Pacemaker's default. Each member tries to connect for so long."""


def read_remote_nodes(base: Path) -> tuple[str, ...]:
    listed = base / "remote.txt"
    return tuple(listed.read_text().split()) if listed.exists() else ()


def add_connections(text: str, names: Sequence[str]) -> str:
    """Return the CIB with the connections to these nodes, as pcs and crmsh create them."""
    root = fromstring(text)
    for name in names:
        _add_connection(root.find("configuration/resources"), name)
    return tostring(root, encoding="unicode")


def _add_connection(resources: Element, name: str) -> None:
    agent = {"id": name, "class": "ocf", "provider": "pacemaker", "type": "remote"}
    primitive = SubElement(resources, "primitive", agent)
    cib.add_pairs(primitive, "instance_attributes", f"{name}-params", {"server": name})
    cib.add_operations(primitive, {"monitor": (30, 30), "start": (0, START_TIMEOUT_S)})


def add_key(upper: Path, root: Root) -> None:
    """Give a node the key with which members and remote nodes trust each other."""
    key = upper / "etc/pacemaker/authkey"
    write(key, cache.key("cluster").read_text(), 0o640)
    os.chown(key, 0, root.number("group", "haclient"))


def make_remote(upper: Path, root: Root) -> None:
    """Turn the disk of a new member into that of a remote node."""
    shutil.copy(outside_the_lab(_fetch_daemon, root), upper / DAEMON)
    (upper / "var/lib/pacemaker/cib/cib.xml").unlink()
    (upper / "etc/corosync/corosync.conf").unlink()
    lists = (root.text(f"var/lib/dpkg/info/{name}.list") for name in ("pacemaker", "corosync"))
    programs = (path for each in lists for path in each.split() if "bin/" in path)
    for path in ("/etc/corosync/corosync.conf", *programs):
        whiteout = upper / path.lstrip("/")
        whiteout.parent.mkdir(parents=True, exist_ok=True)
        os.mknod(whiteout, stat.S_IFCHR)


def _fetch_daemon(root: Root) -> Path:
    """Return the daemon that belongs to the Pacemaker of this root. Raises LabError."""
    query = (f"--admindir={root.directory}/var/lib/dpkg", "--show", "--showformat=${Version}")
    version = call("dpkg-query", *query, "pacemaker")
    kept = cache.DIRECTORY / f"pacemaker-remote-{version}"
    with cache.locked("pacemaker-remote"), tempfile.TemporaryDirectory() as directory:
        if not (kept / DAEMON).exists():
            options = () if root.release == HOST else _list_release(root.release, Path(directory))
            try:
                _apt(*options, "download", f"pacemaker-remote={version}", directory=directory)
            except LabError as error:
                raise LabError(f"{error}\nupdate Pacemaker, or delete {root.directory}") from error
            call("dpkg-deb", "--extract", *Path(directory).glob("*.deb"), kept)
    return kept / DAEMON


def _list_release(release: str, directory: Path) -> tuple[str, ...]:
    """Fetch the lists of another release, and return the options with which apt uses them."""
    keyring = "/usr/share/keyrings/debian-archive-keyring.gpg"
    write(directory / "sources", f"deb [signed-by={keyring}] {packages.mirror()} {release} main\n")
    write(directory / "status", "")
    (directory / "lists/partial").mkdir(parents=True)
    places = {
        "Dir::Etc::sourcelist": "sources",
        "Dir::Etc::sourceparts": "none",
        "Dir::State::lists": "lists",
        "Dir::State::status": "status",
        "Dir::Cache": ".",
    }
    options = (
        *(f"-o{name}={directory / place}" for name, place in places.items()),
        *("-oAcquire::Check-Valid-Until=false", "-oAcquire::Languages=none"),
    )
    _apt(*options, "update", directory=directory)
    return options


def _apt(*words: str, directory: str | Path) -> None:
    call("apt-get", "-qq", *words, cwd=directory, environment=packages.APT_ENVIRONMENT)
