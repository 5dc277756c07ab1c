"""Faults of the stacks, as scripts for `stacks.run`."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Fault:
    node: str
    cause: str
    mend: str
    """Also works if the fault has been fixed in another way."""


_SET_KEY = "virsh secret-set-value $CEPH_SECRET --file"
_RESTORE_SECRET = (
    f"virsh secret-define /srv/lab/ceph/secret.xml; {_SET_KEY} /srv/lab/ceph/libvirt.key"
)


def no_secret(node: str) -> Fault:
    return Fault(node, "virsh secret-undefine $CEPH_SECRET", _RESTORE_SECRET)


def wrong_key(node: str) -> Fault:
    cause = f'printf %s "$(ceph-authtool --gen-print-key)" >/tmp/key; {_SET_KEY} /tmp/key'
    return Fault(node, cause, _RESTORE_SECRET)


def osd_down(node: str) -> Fault:
    """Mending waits only for this OSD. `retry ceph_is_healthy` waits for the whole cluster."""
    until = """osd=$(echo /var/lib/ceph/osd/ceph-*)
        retry sh -c "ceph osd dump | grep -q '^osd.${osd##*-} %s'" """
    return Fault(
        node, f"end ceph-osd; {until % 'down'}", f"systemctl start ceph-osd; {until % 'up'}"
    )


def monitor_down(node: str) -> Fault:
    """Only for one monitor at a time: it waits until the others have noticed."""
    cause = "end ceph-mon; retry sh -c 'ceph health | grep -q \"mons down\"'"
    mend = "systemctl start ceph-mon; retry sh -c 'ceph health | grep -qv \"mons down\"'"
    return Fault(node, cause, mend)


def cut_off_from_ceph(node: str) -> Fault:
    rules = """for chain in INPUT OUTPUT; do
        iptables %s $chain -p tcp -m multiport --dports 3300,6789,6800:7300 -j DROP; done"""
    return Fault(node, rules % "-A", f"{rules % '-D'}; retry ceph_is_healthy")


def monitor_named_a(node: str) -> Fault:
    """The monitor keeps its new name: Ceph is healthy with it."""
    cause = """
        ceph mon remove $NODE; end ceph-mon; rm -r /var/lib/ceph/mon/ceph-$NODE
        ceph mon getmap -o /tmp/map
        ceph-mon --mkfs -i a --monmap /tmp/map --keyring /srv/lab/ceph/all
        at_boot 30-ceph-mon <<<"mkdir -p /run/ceph; ceph-mon -i a --public-addr $(address $NODE)"
        retry sh -c 'ceph mon stat | grep -q "quorum 0,1,2"'"""
    return Fault(node, cause, "")


def slow_boot(node: str, seconds: int) -> Fault:
    hook = "/etc/lab-boot.d/05-slow"
    return Fault(node, f"put {hook} <<<'sleep {seconds}'", f"rm {hook}")


def hung_mount(node: str) -> Fault:
    client = "$(pgrep -f '^[^ ]*glusterfs .* /mnt/gv$')"
    return Fault(node, f"kill -STOP {client}", f"kill -CONT {client}")


def unmounted(node: str) -> Fault:
    mend = "mountpoint -q /mnt/gv || mount /mnt/gv; virsh pool-refresh gv"
    return Fault(node, "umount /mnt/gv", mend)


def brick_down(node: str) -> Fault:
    mend = "retry gluster volume start gv force; retry gluster volume heal gv"
    return Fault(node, "end glusterfsd", f"{mend}; retry gluster_is_healthy")


def virtlockd_dead(node: str) -> Fault:
    """Only a start of libvirtd registers the lockspace again."""
    return Fault(node, "end virtlockd", "systemctl start virtlockd; restart_libvirtd")


def wrong_bmc_password(node: str) -> Fault:
    """Change the password of this node's BMC, and not that of its fence device."""
    change = "ipmitool -I lanplus -C 3 -H $BMC -U fencer -P {} user set password 2 {}".format
    usual, other = "$BMC_PASSWORD", "Other-0815"
    return Fault(node, change(usual, other), f"{change(other, usual)} || {change(usual, usual)}")


def link_down(node: str) -> Fault:
    is_down = "corosync-cfgtool -s | grep -q disconnected"
    cause = f"ip link set eth1 down; retry sh -c '{is_down}'"
    return Fault(node, cause, f"ip link set eth1 up; retry sh -c '! {is_down}'")


def certificate_expires(node: str, days: int) -> Fault:
    """Let libvirt's client certificate expire in so many days; negative days are in the past."""
    dates = " ".join(
        f'''"{name}_date = \\"$(date -d '{offset} days' '+%F %T')\\""'''
        for name, offset in (("activation", days - 365), ("expiration", days))
    )
    install = "for_libvirt client"
    return Fault(node, f"leaf client $NODE {dates}; {install}", f"leaf client; {install}")


def no_qemu_client_certificate(node: str) -> Fault:
    return Fault(node, "rm /etc/pki/qemu/client-*.pem", "leaf client; for_qemu client")


def qemu_certificate_of_other_host(node: str) -> Fault:
    return Fault(node, "leaf server $NODE.example; for_qemu server", "leaf server; for_qemu server")
