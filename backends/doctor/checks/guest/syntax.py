"""Lets a node's own libvirt parse config files.

The test driver has the parser of every other driver. It runs inside virsh, so it needs no daemon,
and what it defines is gone when virsh ends.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable

from backends.model.findings import Probe

NAME = "syntax of config files"
END = "#end"
_REJECTION = re.compile(r"^error: Failed to define domain from (.*)\nerror: (.*)", re.MULTILINE)
_OF_TEST_DRIVER = re.compile(
    "already (exists|defined)|driver does not support|by this (hypervisor )?driver"
    "|USB is disabled"  # QEMU's driver adds the controller by itself.
)
"""Errors that say nothing about a real start."""


def probe(paths: Iterable[str]) -> Probe:
    commands = [shlex.join(("define", "--file", path)) for path in paths]
    commands.append(shlex.join(("echo", END)))
    return Probe.of(NAME, "virsh", "-q", "-c", "test:///default", "; ".join(commands))


def parse_rejections(stderr: str) -> dict[str, str]:
    """Return libvirt's error by path, without the line that it quotes: that may hold a password."""
    return {
        path: re.sub(r"^\(domain_definition\):(\d+):", r"line \1:", error)
        for path, error in _REJECTION.findall(stderr)
        if not _OF_TEST_DRIVER.search(error)
    }
