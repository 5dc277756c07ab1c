"""Which file systems are local to one node, and which are shared. Names are those of findmnt."""

from __future__ import annotations

KNOWN_TO_LIBVIRT = {
    "nfs": (0, 0),
    "nfs4": (0, 0),
    "gfs2": (0, 0),
    "ocfs2": (0, 0),
    "ceph": (0, 0),
    "smb1": (0, 0),
    "gpfs": (0, 0),
    "beegfs": (9, 6),
    "fuse.glusterfs": (0, 0),
    "fuse.quobyte": (0, 0),
    "afs": (0, 0),
    "acfs": (0, 0),
}
"""File systems that libvirt itself takes for shared, and since which release (`virFileSharedFs`,
virfile.c, of 7.0 to 11.3; its release notes). Of Windows shares it recognizes only SMB 1: for SMB 2
and 3, Linux reports another number (`smb2_queryfs`)."""
SHARED = KNOWN_TO_LIBVIRT.keys() | {
    "cifs",
    "smb3",
    "lustre",
    "fuse.ceph",
    "fuse.ceph-fuse",
    "fuse.mfs",
    "fuse.moosefs",
    "fuse.juicefs",
    "fuse.lizardfs",
    "fuse.saunafs",
    "fuse.mfsmount",
    "virtiofs",
    "9p",
    "orangefs",
    "pvfs2",
    "glusterfs",
}
"""Includes those that libvirt takes for local. It refuses to migrate a guest with a disk
on them."""
LOCAL = frozenset(
    [
        "ext2",
        "ext3",
        "ext4",
        "xfs",
        "btrfs",
        "zfs",
        "tmpfs",
        "ramfs",
        "overlay",
        "f2fs",
        "jfs",
        "reiserfs",
        "bcachefs",
        "vfat",
        "exfat",
        "squashfs",
        "iso9660",
        "udf",
        "rootfs",
        "devtmpfs",
    ]
)
CLUSTERED = frozenset({"gfs2", "ocfs2"})
NETWORK = frozenset(SHARED - CLUSTERED)
MOUNTED_AS = {
    "fuse.glusterfs": "glusterfs",
    **{name: name for name in ("nfs", "nfs4", "glusterfs", "lustre", "virtiofs", *CLUSTERED)},
}
"""The type for `mount -t`, where the source in the mount table is all that it needs. The others
take credentials or a configuration, and most FUSE clients list a mere label as their source."""
NUMBERED = frozenset({"fuse.glusterfs", "ceph"})
"""A file has the same inode number on every client, whichever server was mounted. Gluster derives
the number from the file's UUID."""
