"""All kinds of storage."""

from backends.doctor.checks.storage import ceph, cluster_filesystems, drbd, gluster, iscsi, lvm
from backends.doctor.checks.storage.kind import Kind, Service

_UNEXAMINED = {
    "NFS": ("nfsd", "ganesha.nfsd"),
    "MooseFS": ("mfschunkserver",),
    "BeeGFS": ("beegfs-storage",),
    "Sheepdog": ("sheep",),
    "Storage Scale": ("mmfsd",),
}
"""Storage that is only recognized by its daemons."""

KINDS = (
    drbd.KIND,
    iscsi.KIND,
    lvm.KIND,
    cluster_filesystems.KIND,
    ceph.KIND,
    gluster.KIND,
    *(Kind(name, services=(Service(daemons),)) for name, daemons in _UNEXAMINED.items()),
)
