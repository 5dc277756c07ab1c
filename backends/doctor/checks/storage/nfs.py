"""Storage: NFS, by the mount table and the test for hung mounts.

A node can open a disk if it finds the file on the same export, which `disks.py` checks for every
path. The server is not asked, so it is not known whether a node that runs one can be spared.
"""

from __future__ import annotations

import shlex

from backends.doctor.checks.storage import mounts
from backends.doctor.checks.storage.kind import Kind, Service
from backends.doctor.checks.storage.paths import Mount
from backends.model.findings import Fix

TYPES = frozenset({"nfs", "nfs4"})


def _advise(mount: Mount) -> Fix:
    server = mount.source.partition(":/")[0].strip("[]")
    hint = "# check the NFS server, and the network between it and this node"
    return Fix((hint, shlex.join(("ping", "-c", "3", server))))


KIND = Kind(
    "NFS",
    serves=mounts.ask_about(TYPES, _advise),
    services=(Service(("nfsd", "ganesha.nfsd"), TYPES),),
)
