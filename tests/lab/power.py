"""Lets vmferry stop and start the cluster on the lab's nodes, and power them off."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from lab import files
from lab.lab import Lab

SCRIPTS = ("systemctl", "node-daemons.sh")
DIRECTORY = "/usr/local/sbin"
ENABLED = "/etc/lab-enabled"
CLUSTER_UNITS = ("corosync", "pacemaker")


def install_systemctl(lab: Lab) -> None:
    """Give each node a stand-in for `systemctl`, with no unit enabled."""
    for node in lab.nodes:
        for name in SCRIPTS:
            install = ("sh", "-c", 'cat >"$0" && chmod +x "$0"', f"{DIRECTORY}/{name}")
            lab.run(node, *install, stdin=files.text(name))


@contextmanager
def with_systemctl(lab: Lab) -> Iterator[None]:
    """Lend the nodes a `systemctl`. Other tests expect nodes without systemd."""
    install_systemctl(lab)
    try:
        yield
    finally:
        for node in lab.nodes:
            if not lab.members[node].init_pid:
                boot_without_cluster(lab, node)
            lab.run(node, "rm", "-rf", ENABLED, *(f"{DIRECTORY}/{name}" for name in SCRIPTS))


def boot_without_cluster(lab: Lab, node: str) -> None:
    """Boot a node as if corosync and Pacemaker were not enabled."""
    (lab.base / f"shared/fence/{node}.off").unlink(missing_ok=True)
    lab.members[node].power_on(lab.network)
    lab.members[node].start_daemons("hooks libvirtd sshd")


def list_enabled(lab: Lab, node: str) -> list[str]:
    """Return the units that a running node would start at its next boot."""
    return lab.run(node, "ls", ENABLED, check=False).split()


def boot(lab: Lab, node: str) -> None:
    """Boot a node, and start the units that are enabled."""
    boot_without_cluster(lab, node)
    lab.run(node, "systemctl", "start", *list_enabled(lab, node))


def list_powered(lab: Lab) -> list[str]:
    """Return the nodes that are on."""
    return [name for name, node in lab.members.items() if node.init_pid]


def cut_power(lab: Lab) -> None:
    """Pull the plugs of all nodes at the same moment."""
    with ThreadPoolExecutor(len(lab.nodes)) as pool:
        list(pool.map(lab.kill, lab.nodes))


def list_fenced(lab: Lab) -> list[str]:
    """Return the nodes that the fence agent has switched off since the lab was built."""
    log = lab.base / "shared/fence/log"
    return log.read_text().split() if log.exists() else []
