"""Which storage a node serves, and the probes that ask whether it can spare that node. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from backends.doctor.checks.storage.kind import Daemons, Kind, Need, Service, Spare
from backends.doctor.checks.storage.kinds import KINDS
from backends.model.findings import Probe, ProbeResult
from backends.model.text import with_reason


def parse_daemons(processes: ProbeResult) -> Daemons:
    """Parse the output of `ps -o pid=,comm=,args=`."""
    daemons: dict[str, list[str]] = {}
    for words in map(str.split, processes.lines):
        if len(words) > 1:
            daemons.setdefault(words[1], []).append(" ".join(words[2:]))
    return daemons


def find_services(daemons: Daemons) -> Iterator[tuple[Kind, Service, Daemons]]:
    """Yield the services that run on a node, each with its own daemons."""
    for kind in KINDS:
        for service in kind.services:
            if own := {name: daemons[name] for name in service.daemons if name in daemons}:
                yield kind, service, own


def replica_probes(daemons: Daemons) -> list[Probe]:
    probes = (probe for _, service, own in find_services(daemons) for probe in service.probes(own))
    return list(dict.fromkeys(probes))


def describe_need(kind: Kind, node: str, need: Need) -> str:
    if need.spare is Spare.UNKNOWN:
        return f"{node} serves {kind.name}: not checked whether the guests can do without that"
    return with_reason(f"{kind.name} needs {node}", need.reason)
