"""Puts a VM of the simulated cluster on DRBD."""

from __future__ import annotations

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.probes import config_file
from backends.clusters.simulated.state import State
from backends.doctor.checks.storage import drbd
from backends.doctor.checks.storage.disks import PLACES
from support.storage.cases import answer, block, disk, domain, places, sample

DISK = disk("/dev/drbd1", kind="block")
BELOW = block("/dev/drbd1", answer("lsblk-drbd.json"))


def connected() -> str:
    return answer("proc-drbd-8.4")


def split(node: str) -> str:
    """`/proc/drbd` of a real node whose link is broken, with the minor of `DISK`."""
    text = sample(f"drbd84-disconnected-{node}.txt").partition("drbd proc: exit 0\n")[2]
    return text.replace(" 0: cs:", " 1: cs:")


def make_config_files(state: State, vm: str) -> dict[str, str]:
    """Return the XML of each guest by its path. Only `vm` has a disk."""
    return {
        config_file(guest): domain(DISK if guest.id == vm else "", name=guest.domain)
        for guest in state.guests.values()
    }


def on_drbd(backend: SimulatedBackend, vm: str, proc: str) -> None:
    files = make_config_files(backend.world.state, vm)
    hosts = backend.world.state.hosts
    for name, host in hosts.items():
        host.files = {**host.files, **files}
        host.tells.update({drbd.PROC.name: proc, PLACES: places(name, BELOW)})
        host.tells["domains"] = "".join(
            host.files[config_file(guest)] for guest in backend.world.state.on(name)
        )


def with_one_disk(backend: SimulatedBackend, vm: str, holder: str, other: str = "Diskless") -> None:
    """As on real machines after `drbdadm detach`. `other`: the state of the other replica."""
    on_drbd(backend, vm, "")
    for name, host in backend.world.state.hosts.items():
        kind = "node-with-only-disk" if name == holder else "diskless-node"
        text = sample(f"drbd84-{kind}-proc-drbd.txt").replace("Diskless", other)
        host.tells[drbd.PROC.name] = text.replace(" 0: cs:", " 1: cs:")
