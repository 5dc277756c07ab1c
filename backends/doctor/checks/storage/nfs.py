"""Storage: NFS, by the mount table and the test for hung mounts.

A node can open a disk if it finds the file on the same export, which `sharing.py` checks for every
path. The server is not asked, so it is not known whether a node that runs one can be spared.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from backends.doctor.checks.storage import mounts
from backends.doctor.checks.storage.disks import Storage
from backends.doctor.checks.storage.kind import Kind, Service
from backends.doctor.checks.storage.paths import Mount
from backends.doctor.context import CheckContext
from backends.model.cluster import VM
from backends.model.findings import Fix

TYPES = frozenset({"nfs", "nfs4"})


def _parse_server(mount: Mount) -> str:
    return mount.source.partition(":/")[0].strip("[]")


def _find_servers(_context: CheckContext, storage: Storage, vm: VM) -> Iterator[str]:
    for place in storage.paths_of(vm):
        if place.mount is not None and place.mount.fstype in TYPES:
            yield _parse_server(place.mount)


def _advise(mount: Mount) -> Fix:
    hint = "# check the NFS server, and the network between it and this node"
    return Fix((hint, shlex.join(("ping", "-c", "3", _parse_server(mount)))))


KIND = Kind(
    "NFS",
    serves=mounts.ask_about(TYPES, _advise),
    services=(Service(("nfsd", "ganesha.nfsd"), TYPES, find_hosts=_find_servers),),
)
