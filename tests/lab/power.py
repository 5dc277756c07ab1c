"""Lets vmferry stop and start the cluster on the lab's nodes, and power them off."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from lab import files
from lab.lab import Lab

SCRIPTS = ("systemctl", "node-daemons.sh")
DIRECTORY = "/usr/local/sbin"


@contextmanager
def with_systemctl(lab: Lab) -> Iterator[None]:
    """Give each node a stand-in for `systemctl`. Other tests expect nodes without systemd."""
    for node in lab.nodes:
        for name in SCRIPTS:
            install = ("sh", "-c", 'cat >"$0" && chmod +x "$0"', f"{DIRECTORY}/{name}")
            lab.run(node, *install, stdin=files.text(name))
    try:
        yield
    finally:
        for node in lab.nodes:
            if not lab.members[node].init_pid:
                boot_without_cluster(lab, node)
            lab.run(node, "rm", *(f"{DIRECTORY}/{name}" for name in SCRIPTS))


def boot_without_cluster(lab: Lab, node: str) -> None:
    """Boot a node as if corosync and Pacemaker were not enabled."""
    (lab.base / f"shared/fence/{node}.off").unlink(missing_ok=True)
    lab.members[node].power_on(lab.network)
    lab.members[node].start_daemons("hooks libvirtd sshd")
