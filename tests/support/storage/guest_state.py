"""Gives a guest of the simulated cluster state that a stop or a cold move loses."""

from backends.clusters.simulated import probes
from backends.doctor.checks.storage.disks import PLACES
from support.storage.cases import place, places

NVRAM = "/var/lib/libvirt/qemu/nvram/guest_VARS.fd"


def add_transient_tpm(monkeypatch, vm: str) -> None:
    tpm = "<tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm>"
    _insert(monkeypatch, vm, tpm, before="</devices>")


def add_local_nvram(monkeypatch, world, vm: str) -> None:
    _insert(monkeypatch, vm, f"<nvram>{NVRAM}</nvram>", before="</os>")
    for name, host in world.state.hosts.items():
        host.tells[PLACES] = places(name, place(NVRAM, mount=("/dev/vda1", "ext4", "/")))


def show_config_file(world, vm: str) -> None:
    """Have each node describe this stopped guest, as a real one does from its config file."""
    for host in world.state.hosts.values():
        host.tells["domains"] = probes._domain(world.guest(vm))


def _insert(monkeypatch, vm: str, xml: str, before: str) -> None:
    usual = probes._domain

    def describe(guest):
        return usual(guest).replace(before, xml + before) if guest.id == vm else usual(guest)

    monkeypatch.setattr(probes, "_domain", describe)
