"""A libvirtd that hangs, completely or in the calls for one domain."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager

from lab import Lab
from support.waiting import PATIENCE_S

DOMAIN = """
<domain type='qemu'><name>hung</name><memory unit='MiB'>16</memory>
<os><type arch='x86_64' machine='pc'>hvm</type></os>
<devices><emulator>/opt/lab/qemu-system-x86_64</emulator>
<disk type='file' device='disk'><driver name='qemu' type='raw'/>
<source file='/run/hung/disk'/><target dev='vda' bus='virtio'/></disk></devices></domain>
"""
BLOCK = """
set -e
mkdir -p /run/hung; truncate -s 1M /run/hung/disk
virsh create --paused /dev/stdin
rm /run/hung/disk; mkfifo /run/hung/disk
setsid virsh domblkinfo hung vda >/run/hung/told 2>&1 </dev/null &
"""
HANGING = 'grep -l wait_for_partner /proc/"$0"/task/*/wchan'
"""A thread that opens a named pipe which nobody writes to waits in this function of Linux."""
RELEASE = ": <>/run/hung/disk; virsh destroy hung; rm -r /run/hung"


@contextmanager
def blocked_domain(lab: Lab, node: str) -> Iterator[None]:
    """A domain beside the cluster's whose storage hangs, and one call that holds its lock.

    A named pipe stands in for the storage: whoever opens it waits for somebody who writes.
    """
    _leave_to_itself(lab)
    try:
        hanging = ("sh", "-c", HANGING, lab.find_libvirt_pid(node))
        lab.run(node, "sh", "-c", BLOCK, stdin=DOMAIN)
        lab.wait(lambda: lab.run(node, *hanging, check=False), PATIENCE_S, "a call that hangs")
        yield
    finally:
        lab.run(node, "sh", "-c", RELEASE, check=False)


@contextmanager
def halted_libvirtd(lab: Lab, node: str) -> Iterator[None]:
    """A libvirtd that does nothing, and goes on at the end."""
    _leave_to_itself(lab)
    pid = lab.find_libvirt_pid(node)
    lab.run(node, "kill", "-STOP", pid)
    try:
        yield
    finally:
        lab.run(node, "kill", "-CONT", pid)


def _leave_to_itself(lab: Lab) -> None:
    """Have Pacemaker do nothing until the lab is reset: it would fence a node on which it can
    neither monitor nor stop VMs."""
    options = ("crm_attribute", "--type", "crm_config")
    lab.cluster.ask(*options, "--name", "maintenance-mode", "--update", "true")
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "no monitor any more")


def busy_workers(lab: Lab, node: str) -> int:
    """How many of libvirtd's workers are at a call, beside those for what never waits."""
    told = _administer(lab, node, "srv-threadpool-info")
    counts = {name: int(count) for name, count in re.findall(r"(\w+)\s*: (\d+)", told)}
    return counts["nWorkers"] - counts["freeWorkers"]


def occupy_workers(lab: Lab, node: str, count: int) -> None:
    """Have this many workers wait for the blocked domain.

    All workers are started first: libvirt's pool stops growing once more calls wait than workers
    are free (`virThreadPoolSendJob`).
    """
    _administer(lab, node, "srv-threadpool-set", "--min-workers", "20")
    for busy in range(busy_workers(lab, node), count):
        lab.run(node, "sh", "-c", "setsid -f virsh domstats --state >/dev/null 2>&1 </dev/null")
        lab.wait(lambda n=busy: busy_workers(lab, node) > n, PATIENCE_S, f"{busy + 1} busy workers")


def clients(lab: Lab, node: str) -> int:
    """How many connections libvirtd has."""
    told = _administer(lab, node, "srv-clients-list")
    return len(re.findall(r"^ *\d+ ", told, re.MULTILINE))


def _administer(lab: Lab, node: str, command: str, *options: str) -> str:
    daemon = lab.qemu_daemon
    return lab.run(node, "virt-admin", "-c", f"{daemon}:///system", command, daemon, *options)
