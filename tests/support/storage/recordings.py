"""What the real machines answered to the probes of storage and locking, in each of their states.

`make record` writes the files. That of a fault has only what differs from the healthy state.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import cache

from backends.doctor.checks.storage import locking, suite
from backends.doctor.context import CheckContext
from backends.doctor.probes import domain_probes
from backends.doctor.resources import parse_configuration
from backends.model.findings import Probe, ProbeResult
from backends.model.replace import replace
from support.paths import TESTS
from support.storage.cases import NODES, context

DIRECTORY = TESTS / "samples/machines"
HEALTHY = "healthy"


def storage_probes(examined: CheckContext, node: str) -> Iterator[Probe]:
    """Only these are recorded, so other checks can change without a new recording."""
    yield from domain_probes(examined, node)
    for check in (suite, locking):
        yield from check.probes(examined, node)
        yield from check.further_probes(examined, node)


@cache
def load(profile: str, state: str = HEALTHY) -> dict:
    """`cib`, and the result of each probe under `NODE: PROBE`. Texts are lists of lines."""
    own = json.loads((DIRECTORY / profile / f"{state}.json").read_text())
    return own if state == HEALTHY else load(profile) | own


def results(profile: str, state: str = HEALTHY, node: str = "alpha") -> dict[str, ProbeResult]:
    return {
        key.partition(": ")[2]: ProbeResult(each["exit"], "\n".join(each["stdout"]), each["stderr"])
        for key, each in load(profile, state).items()
        if key.startswith(f"{node}: ")
    }


def recorded(profile: str, probe: Probe, state: str = HEALTHY, node: str = "alpha") -> str:
    return results(profile, state, node)[probe.name].stdout


def replay(profile: str, state: str = HEALTHY) -> CheckContext:
    cib = "\n".join(load(profile, state)["cib"]).encode()
    answers = context({node: results(profile, state, node) for node in NODES})
    return replace(answers, configuration=parse_configuration(cib))
