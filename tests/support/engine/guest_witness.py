"""Finds out where the lab's guests run and how they have ended, without vmferry or Pacemaker."""

from __future__ import annotations

import re

from lab import Lab
from lab.guest import TICK, ran_twice
from lab.power import list_powered

POWERING_OFF = b"LAB powering off"
IMAGE_IN_USE = 'Failed to get "write" lock'


def list_qemus(lab: Lab) -> list[tuple[str, str]]:
    """Return the domain and the node of each QEMU process, sorted."""
    found = []
    for node in list_powered(lab):
        processes = lab.run(node, "ps", "-eww", "-o", "args", check=False)
        found += [(name, node) for name in re.findall(r"-name guest=([\w-]+)", processes)]
    return sorted(found)


def read_boots(lab: Lab) -> dict[tuple[str, bytes], bool]:
    """Return each boot so far, as guest and boot id, with whether it has ended in a shutdown."""
    boots = {}
    for console in lab.consoles.directory.glob("*.log"):
        boot_id = b""
        for line in console.read_bytes().splitlines():
            if tick := TICK.match(line):
                boot_id = tick["boot_id"]
                boots[console.stem, boot_id] = False
            elif POWERING_OFF in line:
                boots[console.stem, boot_id] = True
    return boots


def list_started_twice(lab: Lab) -> set[str]:
    """Return the guests that have had a second instance, or that only QEMU's lock saved from it."""
    consoles = lab.consoles.directory.glob("*.log")
    logs = lab.base.glob("nodes/*/upper/var/log/libvirt/qemu/*.log")
    doubled = {console.stem for console in consoles if ran_twice(console, 0)}
    saved = {log.stem for log in logs if IMAGE_IN_USE in log.read_text(errors="replace")}
    return doubled | saved
