"""Updates of a simulated node. No command is run: `false` fails, and any other succeeds."""

from __future__ import annotations

import base64
import shlex

from backends.backend import CommandResult
from backends.clusters.simulated.state import Host, State, Update
from backends.model.findings import Probe

_LINE_EVERY_S = 2.0
_BEGINNING = (
    "Reading package lists...",
    "The following packages will be upgraded:",
    "  libvirt-daemon linux-image-amd64 qemu-system-x86",
    "Unpacking libvirt-daemon ...",
    "Unpacking qemu-system-x86 ...",
    "Unpacking linux-image-amd64 ...",
)
_SUCCESS = (*_BEGINNING, "Setting up qemu-system-x86 ...", "Setting up linux-image-amd64 ...")
_FAILURE = (*_BEGINNING, "dpkg: error: No space left on device", "E: dpkg returned an error code")


def start(state: State, host: Host, log: str, command: str) -> CommandResult:
    host.updates = {log: Update(command, state.now, host.boots), **host.updates}
    return CommandResult(0)


def read(state: State, host: Host, probe: Probe) -> str:
    """Answer the probe for the state and the output of an update."""
    log, first_byte, _ = shlex.split(probe.script.splitlines()[0])[2:]
    update = host.updates.get(log)
    if update is None:
        return "absent\n"
    fails = update.command == "false"
    lines = _FAILURE if fails else _SUCCESS
    has_booted = host.boots != update.boot
    ran_s = (host.lost_at if has_booted else state.now) - update.began_at
    printed = 1 + int(ran_s / _LINE_EVERY_S)
    status = "lost" if has_booted else "running"
    if printed > len(lines):
        status = f"ended {int(fails)}"
    output = "".join(f"{line}\n" for line in lines[:printed]).encode()
    return f"{status}\n{base64.b64encode(output[int(first_byte) - 1 :]).decode()}\n"
