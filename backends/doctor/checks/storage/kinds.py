"""All kinds of storage."""

from backends.doctor.checks.storage import (
    ceph,
    cluster_filesystems,
    drbd,
    gluster,
    iscsi,
    lvm,
    mounts,
    nfs,
)
from backends.doctor.checks.storage.filesystem_types import NETWORK
from backends.doctor.checks.storage.kind import Kind, Service

_UNEXAMINED = {
    "MooseFS": Service(
        ("mfschunkserver",), frozenset({"fuse.mfs", "fuse.moosefs", "fuse.mfsmount"})
    ),
    "BeeGFS": Service(("beegfs-storage",), frozenset({"beegfs"})),
    "Sheepdog": Service(("sheep",), frozenset({"sheepdog"})),
    "Storage Scale": Service(("mmfsd",)),  # Mere clients run it too.
}
"""Storage that is only recognized by its daemons."""

KINDS = (
    drbd.KIND,
    iscsi.KIND,
    lvm.KIND,
    cluster_filesystems.KIND,
    ceph.KIND,
    gluster.KIND,
    nfs.KIND,
    Kind("other mounts", serves=mounts.ask_about(NETWORK - gluster.TYPES - nfs.TYPES)),
    *(Kind(name, services=(service,)) for name, service in _UNEXAMINED.items()),
)
