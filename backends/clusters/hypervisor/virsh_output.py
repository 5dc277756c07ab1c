"""Parses what `virsh` prints in the C locale. Pure."""

from __future__ import annotations

import re

from backends.clusters.hypervisor import stats
from backends.clusters.hypervisor.stats import Job, Sample

_NUMBER = re.compile(r"^ *([^:=\n]*[^:=\s]) *[:=] *(\d{1,20})(?: KiB)?$", re.MULTILINE)
_DOMAIN = re.compile(r"^Domain: '(.*)'$", re.MULTILINE)
_REBOOT = re.compile(r"event 'reboot' for domain ('?)(.+)\1")


def parse_sample(text: str, at_s: float, before: Sample | None) -> Sample:
    """`text`: of `nodeinfo`, `nodecpustats`, `nodememstats`, and last `domstats --raw`."""
    head, *sections = _DOMAIN.split(text)
    node, earlier = parse_numbers(head), before.domains if before else {}
    domains = {
        name: stats.domain(name, parse_numbers(section), earlier.get(name))
        for name, section in zip(sections[::2], sections[1::2], strict=True)
    }
    busy_ns, total_ns = stats.cpu({**node, "kernel": node.get("system")})
    memory, used = stats.memory(node)
    return Sample(
        at_s,
        domains,
        node.get("CPU(s)"),
        busy_ns,
        total_ns,
        memory_bytes=memory,
        memory_used_bytes=used,
        cached_bytes=stats.cached(node),
    )


def parse_job(text: str) -> Job | None:
    """`text`: of `domjobinfo --rawstats`."""
    numbers = parse_numbers(text)
    return stats.job({**numbers, "type": numbers.get("Job type")})


def parse_versions(text: str) -> tuple[str, str | None]:
    """Of libvirt and QEMU, from `version --daemon`. Without QEMU it names only the library."""
    versions = dict(re.findall(r"^(.+): (?:\w+ )?([\d.]+)$", text, re.MULTILINE))
    libvirt = versions.get("Running against daemon") or versions.get("Using library", "")
    return libvirt, versions.get("Running hypervisor")


def parse_reboot(line: str) -> str | None:
    """The domain whose guest has rebooted, if this line of `event` says so."""
    match = _REBOOT.fullmatch(line)
    return match[2] if match else None


def parse_numbers(text: str) -> dict[str, int]:
    return {name: int(number) for name, number in _NUMBER.findall(text)}
