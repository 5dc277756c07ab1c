"""The operator's side: the installed vmferry against the machines, and a look at the guest."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from lab.guest import TICK
from lab.system import ENVIRONMENT
from machines.machine import PATIENCE_S, Machine
from machines.rack import Rack

CONSOLE = "/var/log/libvirt/console.log"
USUAL_MONITOR = """cibadmin --modify --xml-text '<op id="drbd-monitor-600" interval="31s"/>'"""
"""A replica is promoted only after a monitor, and the profiles have few to spare the machines."""


def command(rack: Rack, *words: str) -> list[str]:
    program = Path(sys.executable).with_name("vmferry")
    return [str(program), *words, "--ssh-config", str(rack.ssh_config), "--host", "alpha"]


def environment(rack: Rack) -> dict[str, str]:
    """A home of its own: every setting has its default."""
    return {**ENVIRONMENT, "HOME": str(rack.directory), "PYTHONUNBUFFERED": "1"}


def vmferry(rack: Rack, *words: str) -> int:
    """Run a command, with its output in that of the test. Returns the exit code."""
    print("$ vmferry", *words, flush=True)
    return subprocess.call(
        command(rack, *words),
        env=environment(rack),
        stdin=subprocess.DEVNULL,
        timeout=4 * PATIENCE_S,
    )


def output(rack: Rack, *words: str) -> str:
    return subprocess.run(
        command(rack, *words),
        env=environment(rack),
        stdout=subprocess.PIPE,
        text=True,
        timeout=PATIENCE_S,
    ).stdout


def problems(rack: Rack) -> list[dict[str, Any]]:
    """The doctor's errors, warnings and doubts."""
    findings = json.loads(output(rack, "doctor", "--json"))["findings"]
    findings = [each for each in findings if each["state"] not in ("ok", "not used")]
    for each in findings:
        print("{state}: {check} ({node}): {seen}".format_map(each), flush=True)
    return findings


@contextmanager
def guest_survives(rack: Rack, ends_on: Machine) -> Iterator[None]:
    """The guest goes on with the same boot id, and has read back all that it wrote to its disk."""
    before = _boot_ids(_consoles(rack))
    yield
    count = f"grep -c DISK {CONSOLE}"
    assert ends_on.run("virsh domstate web").strip() == "running"
    ends_on.wait_until(f"[ $({count}) -gt {int(ends_on.run(count, check=False))} ]")
    consoles = _consoles(rack)
    assert before and _boot_ids(consoles) == before
    assert "DISK lost" not in consoles


def _consoles(rack: Rack) -> str:
    read = f"[ ! -e {CONSOLE} ] || cat {CONSOLE}"
    return "\n".join(machine.run(read) for machine in rack.machines.values())


def _boot_ids(console: str) -> set[bytes]:
    return {tick["boot_id"] for tick in TICK.finditer(console.encode())}
