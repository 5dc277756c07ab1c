"""Commands that control a guest or its running migration through virsh."""

from __future__ import annotations

from collections.abc import Sequence

from backends.model.meaning import Meaning, Verb
from backends.model.plan import Command

LIBVIRT_URI = "qemu:///system"
"""Without this URI, virsh of a login other than root asks that user's own daemon."""
VIRSH = ("virsh", "-c", LIBVIRT_URI)


def start_domain(domain: str, node: str) -> Command:
    """Start a domain that has no resource."""
    return Command((*VIRSH, "start", "--domain", domain), f"start {domain} on {node}", node)


def abort_job(domain: str, source: str) -> Command:
    """Cancel the memory copy. The guest keeps running on the source."""
    return Command(
        (*VIRSH, "domjobabort", domain),
        f"cancel the migration of {domain}",
        source,
        meaning=Meaning(Verb.ABORT_JOB, node=source, name=domain),
    )


def close_connections(domain: str, source: str, ends: Sequence[tuple[int, str]]) -> Command:
    """End a migration that no abort reaches. `ends`: the local port and the peer of each of its
    connections."""
    if not ends:
        raise ValueError("without a filter, ss would close every connection of the node")
    words = [
        word
        for port, peer in ends
        for word in ("or", "(", "sport", "=", f":{port}", "dst", peer, ")")
    ]
    return Command(
        ("ss", "--kill", "--tcp", "--numeric", *words[1:]),
        f"close the connections of the migration of {domain}",
        source,
        meaning=Meaning(Verb.ABORT_JOB, node=source, name=domain),
    )


def power_off(domain: str, node: str) -> Command:
    """End the domain at once. Only for a VM that Pacemaker is stopping, or it starts it again."""
    return Command(
        (*VIRSH, "destroy", domain),
        f"cut the power to {domain}",
        node,
        meaning=Meaning(Verb.POWER_OFF, node=node, name=domain),
    )


def press_power_button(domain: str, node: str) -> Command:
    """Ask the guest to shut down."""
    return Command((*VIRSH, "shutdown", "--domain", domain), f"ask {domain} to shut down", node)


def resume_guest(domain: str, node: str) -> Command:
    """Let a paused guest run. Never use it on one half of a migration: it would run twice."""
    return Command((*VIRSH, "resume", "--domain", domain), f"resume {domain}", node)


def wake_guest(domain: str, node: str) -> Command:
    """Wake a guest that has suspended itself."""
    return Command((*VIRSH, "dompmwakeup", "--domain", domain), f"wake {domain} up", node)


def set_downtime(domain: str, source: str, downtime_ms: int) -> Command:
    """Set how long a running migration may pause the guest at its switch-over."""
    return Command(
        (*VIRSH, "migrate-setmaxdowntime", domain, str(downtime_ms)),
        f"allow {domain} up to {downtime_ms} ms of downtime at the switch-over",
        source,
    )


def set_speed(domain: str, source: str, mib_per_s: int) -> Command:
    """Limit the bandwidth of a migration."""
    return Command(
        (*VIRSH, "migrate-setspeed", domain, str(mib_per_s)),
        f"set the migration speed limit of {domain} to {mib_per_s} MiB/s",
        source,
    )
