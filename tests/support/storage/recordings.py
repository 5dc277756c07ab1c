"""What the real machines and the lab's stacks answered to the probes, in each of their states.

`make record` writes the files of the machines, and `make test-lab SUITE=stacks RECORD=1` those of
the stacks. That of a fault has only what differs from the healthy state.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from functools import cache, partial

from backends.doctor.check import Check, ProbeSource
from backends.doctor.checks.storage import locking, suite
from backends.doctor.context import CheckContext
from backends.doctor.probes import OS_RELEASE, PROCESSES, USER, VERSION, domain_probes
from backends.doctor.registry import CHECKS
from backends.doctor.resources import parse_configuration
from backends.model.findings import Facts, Probe, ProbeResult, Topic
from backends.model.replace import replace
from backends.pacemaker.cib.parser import parse_cib
from backends.pacemaker.cluster import build_cluster
from backends.pacemaker.status import parse_status
from support.paths import TESTS
from support.storage.cases import NODES, context

MACHINES = TESTS / "samples/machines"
STACKS = TESTS / "samples/stacks"
STORAGE_CHECKS = tuple(check for check in CHECKS if check.topic in (Topic.STORAGE, Topic.LOCKING))
HEALTHY = "healthy"


def storage_probes(examined: CheckContext, node: str) -> Iterator[Probe]:
    """Only these are recorded, so other checks can change without a new recording."""
    yield from domain_probes(examined, node)
    for check in (suite, locking):
        yield from check.probes(examined, node)
        yield from check.further_probes(examined, node)
    yield from suite.last_probes(examined, node)


def list_rounds(checks: Sequence[Check]) -> list[ProbeSource]:
    """Return the doctor's three rounds for these checks, as they are recorded of a stack."""

    def probes(kind: str, examined: CheckContext, node: str) -> Iterator[Probe]:
        if kind == "probes":
            yield from (OS_RELEASE, PROCESSES, USER, VERSION, *domain_probes(examined, node))
        for check in checks:
            yield from getattr(check, kind)(examined, node)

    return [partial(probes, kind) for kind in ("probes", "further_probes", "last_probes")]


def outdated(name: str, checks: Sequence[Check] = STORAGE_CHECKS, state: str = HEALTHY) -> set[str]:
    """Return those of today's probes that the recording of a stack does not answer."""
    examined, answers = replay(name, state), load(name, state)
    return {
        key
        for source in list_rounds(checks)
        for node in examined.nodes
        for probe in source(examined, node)
        if answers.get(key := f"{node}: {probe.name}", {}).get("script") != probe.script
    }


def parse_lab(answers: dict) -> CheckContext:
    """Return the recorded cluster of a stack, without the answers to probes."""
    cib, status = ("\n".join(answers[key]).encode() for key in ("cib", "crm_mon"))
    cluster = build_cluster(parse_status(status), parse_cib(cib))
    vms = tuple(replace(vm, domain=vm.id) for vm in cluster.vms)
    return CheckContext(replace(cluster, vms=vms, taken_at=answers["at"]), parse_configuration(cib))


@cache
def load(profile: str, state: str = HEALTHY) -> dict:
    """`cib`, and the result of each probe under `NODE: PROBE`. Texts are lists of lines."""
    directory = MACHINES if (MACHINES / profile).is_dir() else STACKS
    own = json.loads((directory / profile / f"{state}.json").read_text())
    merged = own if state == HEALTHY else load(profile) | own
    return {key: answer for key, answer in merged.items() if answer is not None}


def results(profile: str, state: str = HEALTHY, node: str = "alpha") -> dict[str, ProbeResult]:
    return {
        key.partition(": ")[2]: ProbeResult(each["exit"], "\n".join(each["stdout"]), each["stderr"])
        for key, each in load(profile, state).items()
        if key.startswith(f"{node}: ")
    }


def recorded(profile: str, probe: Probe, state: str = HEALTHY, node: str = "alpha") -> str:
    return results(profile, state, node)[probe.name].stdout


def replay(profile: str, state: str = HEALTHY) -> CheckContext:
    stored = load(profile, state)
    if "crm_mon" in stored:
        lab, facts = (
            parse_lab(stored),
            partial(Facts, asked_at=stored["at"], answered_at=stored["at"]),
        )
        return lab.with_facts({n: facts(n, results(profile, state, n)) for n in lab.nodes})
    cib = "\n".join(stored["cib"]).encode()
    answers = context({node: results(profile, state, node) for node in NODES})
    return replace(answers, configuration=parse_configuration(cib))
