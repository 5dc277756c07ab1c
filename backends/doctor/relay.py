"""Ask other nodes about the storage that a node serves, if it lacks the tool or the key itself.

That is the rule under cephadm, which gives the admin key to one host.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from backends.backend import Backend
from backends.doctor.checks.storage.kind import Answers, Daemons, Route, Service
from backends.doctor.probes import PROCESSES
from backends.doctor.replicas import find_services, parse_daemons
from backends.model.findings import NO_ANSWER, Probe, ProbeResult
from backends.model.replace import replace


async def relay_questions(
    backend: Backend, answers: Mapping[str, Answers], nodes: Sequence[str], *, is_thorough: bool
) -> dict[str, Answers]:
    """Return, by node, the answers of other `nodes` that replace its own `answers`.

    `is_thorough`: also take the routes that cost too much for monitoring.
    """
    relayed: dict[str, Answers] = {}
    for service, servers in _find_open_questions(answers).items():
        for route in service.routes:
            if not servers or (route.is_costly and not is_thorough):
                continue
            for witness in await _find_witnesses(backend, route, nodes, answers):
                for node, told in (await _ask(backend, witness, route, service, servers)).items():
                    relayed[node] = {**relayed.get(node, {}), **told}
                    del servers[node]
                if not servers:
                    break
    return relayed


def _lacks_access(service: Service, daemons: Daemons, answers: Answers) -> bool:
    need = service.judge(daemons, answers)
    return need is not None and need.lacks_access


def _find_open_questions(answers: Mapping[str, Answers]) -> dict[Service, dict[str, Daemons]]:
    """Return the nodes that run a service and cannot ask it, with their daemons."""
    found: dict[Service, dict[str, Daemons]] = {}
    for node, own in answers.items():
        running = parse_daemons(own.get(PROCESSES.name, NO_ANSWER))
        for _, service, daemons in find_services(running):
            if _lacks_access(service, daemons, own):
                found.setdefault(service, {})[node] = daemons
    return found


async def _find_witnesses(
    backend: Backend, route: Route, nodes: Sequence[str], answers: Mapping[str, Answers]
) -> list[str]:
    """Return the nodes that reach the storage by this route."""
    name = route.test.name
    results = {node: own[name] for node, own in answers.items() if name in own}
    untested = {node: [route.test] for node in nodes if node not in results}
    for node, facts in (await backend.examine(untested)).items():
        results[node] = facts.outputs.get(name, NO_ANSWER)
    return [node for node, result in results.items() if result.ok]


async def _ask(
    backend: Backend, witness: str, route: Route, service: Service, servers: Mapping[str, Daemons]
) -> dict[str, dict[str, ProbeResult]]:
    """Return the answers about each server of which the witness can tell."""
    sent: dict[Probe, Probe] = {}  # What several servers have in common is asked once.
    for node, daemons in servers.items():
        for probe in service.probes(daemons):
            sent.setdefault(probe, route.wrap(replace(probe, name=f"{probe.name} for {node}")))
    outputs = (await backend.collect(witness, [*sent.values()])).outputs
    found = {}
    for node, daemons in servers.items():
        told = {p.name: outputs.get(sent[p].name, NO_ANSWER) for p in service.probes(daemons)}
        if not _lacks_access(service, daemons, told):
            found[node] = told
    return found
