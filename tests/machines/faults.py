"""What is broken in each profile, and what the doctor has to say about it.

The VM runs on alpha. The faults of a profile add up, and the last one stops a move to bravo.
"""

from __future__ import annotations

from dataclasses import dataclass

from backends.model.replace import replace
from machines.rack import Rack


@dataclass(frozen=True, slots=True)
class Fault:
    name: str
    finding: str
    """A regular expression for what the doctor has seen."""
    on_bravo: str = ""
    on_alpha: str = ""

    def cause(self, rack: Rack) -> None:
        rack.bravo.run(self.on_bravo)
        rack.alpha.run(self.on_alpha)


SAN_LOST = Fault(
    "san-lost",
    r"iqn\.2026-01\.test\.lab:san",
    on_bravo="""
echo 3 | tee /sys/class/iscsi_session/*/recovery_tmo
nft 'add table ip san; add chain ip san out { type filter hook output priority 0; }'
nft add rule ip san out tcp dport 3260 drop
until grep -q offline /sys/block/sda/device/state; do sleep 2; done""",
)
_NO_FENCING = "drbdsetup disk-options 0 --fencing=dont-care"
_DELETE_ORDER = """cibadmin -D -X '<rsc_order id="libvirt-sanlock-clone-after-vmfs-clone"/>'"""
_RELEASE_LEASE = """
set -- $(sanlock client status | grep '^r ')
sanlock client release -r "$2" -p "$4" """

CUT_OFF_FROM_NFS = """
nft 'add table ip nfs; add chain ip nfs out { type filter hook output priority 0; }'
nft add rule ip nfs out tcp dport 2049 drop"""
BACK_TO_NFS = "nft delete table ip nfs; stat -f /srv/vms"
NFS_UNMOUNTED = Fault("unmounted", "there is no /srv/vms/web.img", "umount /srv/vms")
NFS_READ_ONLY = Fault("read-only", "read-only", "mount -o remount,ro /srv/vms")
NO_LEASE = Fault("no-lease", "holds no lease", on_alpha=_RELEASE_LEASE)

FAULTS = {
    "gfs2": (
        NO_LEASE,
        Fault(
            "lockspace-unordered",
            "/srv/vms/sanlock is on vmfs-clone",
            on_alpha=_DELETE_ORDER,
        ),
        SAN_LOST,
    ),
    "lvmlockd": (
        Fault("inactive", "there is no /dev/vg-san/web-disk", "lvchange -an vg-san/web-disk"),
        Fault("exclusive", "is active exclusively", on_alpha="lvchange -aey vg-san/web-disk"),
    ),
    "ocfs2": (
        Fault("unmounted", "ocfs2 is not mounted on /srv/vms", "umount /srv/vms"),
        Fault("offline", "cluster stack of OCFS2 is not online", "/etc/init.d/o2cb offline"),
    ),
    "drbd": (
        Fault("unadjusted", "fencing is dont-care", _NO_FENCING, _NO_FENCING),
        Fault("split", "split brain", "drbdadm disconnect r0"),
    ),
    "sbd": (SAN_LOST,),
    "nfs": (
        Fault("hung", r"/srv/vms \(filer:/srv/export\) hangs", on_alpha=CUT_OFF_FROM_NFS),
        replace(NFS_READ_ONLY, on_alpha=BACK_TO_NFS),
        NFS_UNMOUNTED,
    ),
}
