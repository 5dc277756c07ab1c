"""Finds out what a guest has lost, from its console, its QEMU and its images."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from itertools import count
from typing import Self

from lab.guest import Guest, ran_twice
from lab.lab import Lab

TPM, UEFI = "TPM", "UEFI variables"
_MARKS = count(1)


@dataclass(frozen=True)
class Witness:
    """What a guest had at one moment. Disks are named by target, interfaces by MAC address."""

    lab: Lab
    name: str
    guest: Guest
    disks: frozenset[str]
    interfaces: frozenset[str]
    mark: str
    """The arguments of qemu-io for a sector that was written to each disk at that moment."""

    @classmethod
    def begin(cls, lab: Lab, name: str) -> Self:
        """Write a new mark to each disk through the guest's QEMU, and note what the guest has."""
        guest, [node] = lab.wait_guest(name), find_hosts(lab, name)
        mark, disks = f"-P 7 {next(_MARKS)}k 512", _list_disks(lab, node, name)
        for device, _ in disks.values():
            for command in (f"write {mark}", "flush"):
                _ask_qemu(lab, node, name, "--hmp", f'qemu-io -d {device} "{command}"')
        interfaces = _list_interfaces(lab, node, name)
        return cls(lab, name, guest, frozenset(disks), interfaces, mark)

    def has_rebooted(self) -> bool:
        return self.lab.wait_guest(self.name).boot_id != self.guest.boot_id

    def find_losses(self) -> set[str]:
        """Return what is missing or outdated now. The guest may have booted once since."""
        lab, name, has_rebooted = self.lab, self.name, self.has_rebooted()
        [node] = find_hosts(lab, name)
        assert not ran_twice(lab.consoles.path(name), 0)
        disks = _list_disks(lab, node, name)
        return {
            *(_find_lost_stamps(lab, name) if has_rebooted else ()),
            *(self.disks - {disk for disk, (_, image) in disks.items() if self._has(node, image)}),
            *(self.interfaces - _list_interfaces(lab, node, name)),
        }

    def _has(self, node: str, image: str) -> bool:
        said = self.lab.run(node, "qemu-io", "-rU", "-c", f"read {self.mark}", image, check=False)
        return said.startswith("read 512/512")


def find_hosts(lab: Lab, name: str) -> list[str]:
    """Return the nodes that have a QEMU process of this guest."""
    pgrep = ("pgrep", "-f", f"^/usr/bin/qemu-system.* guest={name},")
    return [n.name for n in lab.members.values() if n.init_pid and n.run(*pgrep, check=False)]


def _find_lost_stamps(lab: Lab, name: str) -> set[str]:
    """Return where a guest with UEFI has not found the stamp of its previous boot."""
    console = lab.consoles.path(name).read_bytes()
    boots = re.findall(rb"STAMP new=(\d+) variable=(\d+) tpm=(\d+)", console)
    if not boots:
        return set()
    (left, _, _), (_, variable, tpm) = boots[-2:]
    return {what for what, found in ((UEFI, variable), (TPM, tpm)) if found != left}


def _list_disks(lab: Lab, node: str, name: str) -> dict[str, tuple[str, str]]:
    """Return QEMU's device and the image of each disk."""
    return {
        f"vd{chr(ord('a') + int(number[1]))}": (each["qdev"], each["inserted"]["file"])
        for each in json.loads(_ask_qemu(lab, node, name, "query-block"))["return"]
        if (number := re.search(r"virtio-disk(\d+)", each["qdev"]))
    }


def _list_interfaces(lab: Lab, node: str, name: str) -> frozenset[str]:
    said = _ask_qemu(lab, node, name, "--hmp", "info network")
    return frozenset(re.findall(r"macaddr=([0-9a-f:]+)", said))


def _ask_qemu(lab: Lab, node: str, name: str, *command: str) -> str:
    return lab.run(node, "virsh", "qemu-monitor-command", name, *command)
