"""Probes that read one domain's XML with its passwords, for operations that write it back."""

from __future__ import annotations

from backends.model.commands.guest_commands import VIRSH
from backends.model.errors import Refused
from backends.model.findings import NO_ANSWER, Facts, Probe

INACTIVE, LIVE, _FILE = "definition", "guest xml", "definition file"
_READ = '[ -e "$1" ] || [ -L "$1" ] || exit 3; cat -- "$1"'
NO_FILE = 3
"""The exit status of `file_probe` if the file does not exist."""


def dump_probes(domain: str) -> tuple[Probe, Probe]:
    """Return the probes that read a domain's stored definition and its live XML."""
    words = ("--security-info", "--domain", domain)
    return (
        Probe.of(INACTIVE, *VIRSH, "dumpxml", "--inactive", *words),
        Probe.of(LIVE, *VIRSH, "dumpxml", *words),
    )


def file_probe(path: str) -> Probe:
    """Return the probe that reads a VM's config file."""
    return Probe.of(_FILE, "sh", "-c", _READ, "vmferry", path)


def require_output(facts: Facts, domain: str, probe: str) -> str:
    """Return what a probe printed. Raises `Refused` if it failed."""
    if not (output := facts.outputs.get(probe, NO_ANSWER)).ok:
        why = facts.error or output.said or "no response in time"
        raise Refused(f"cannot tell how {domain} is defined on {facts.node}: {why}")
    return output.stdout


def lacks_file(facts: Facts) -> bool:
    """Return whether `file_probe` has shown that the config file does not exist."""
    return facts.outputs.get(_FILE, NO_ANSWER).exit_status == NO_FILE


def read_file(facts: Facts, domain: str) -> str | None:
    """Return the file's content, or `None` if there is no such file. Raises `Refused`."""
    return None if lacks_file(facts) else require_output(facts, domain, _FILE)
