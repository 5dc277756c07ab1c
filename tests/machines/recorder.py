"""Records what the machines answer to the doctor, for `support.storage.recordings`."""

from __future__ import annotations

import json
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from backends.doctor import script
from backends.doctor.resources import parse_configuration
from backends.model.findings import Facts, Probe
from backends.model.replace import replace
from lab.system import call, write
from machines.faults import FAULTS
from machines.rack import NODES, Rack
from machines.snapshots import start
from support.storage import cases
from support.storage.recordings import DIRECTORY, HEALTHY, storage_probes

LIMIT_S = 40


def record(profile: str) -> None:
    """The healthy state, and the state after each fault."""
    with start(profile) as rack:
        healthy = _answers(rack)
        _write(profile, HEALTHY, healthy)
        for fault in FAULTS[profile]:
            fault.cause(rack)
            answers = _answers(rack).items()
            changes = {key: answer for key, answer in answers if answer != healthy.get(key)}
            _write(profile, fault.name, changes)


def _answers(rack: Rack) -> dict[str, object]:
    cib = f"<cib>\n{rack.alpha.run('cibadmin --query --scope configuration')}</cib>"
    context = replace(cases.context({}), configuration=parse_configuration(cib.encode()), facts={})
    answers: dict[str, object] = {"cib": cib.split("\n")}
    for _round in range(2):
        asked = [
            [
                each
                for each in storage_probes(context, node)
                if f"{node}: {each.name}" not in answers
            ]
            for node in NODES
        ]
        with ThreadPoolExecutor() as pool:
            facts = list(pool.map(_collect, (rack, rack), NODES, asked))
        context = context.with_facts({each.node: each for each in facts})
        for each, probes in zip(facts, asked, strict=True):
            for probe in probes:
                result = each.outputs[probe.name]
                answers[f"{each.node}: {probe.name}"] = {
                    "script": probe.script,
                    "exit": result.exit_status,
                    "stdout": result.stdout.split("\n"),
                    "stderr": result.stderr,
                }
    return answers


def _collect(rack: Rack, node: str, probes: Sequence[Probe]) -> Facts:
    patient = script.script([replace(probe, limit_s=LIMIT_S) for probe in probes]).decode()
    answer = call("ssh", "-F", rack.ssh_config, node, *script.COMMAND, stdin=patient)
    return Facts(node, script.parse(answer.encode(), probes))


def _write(profile: str, state: str, answers: dict[str, object]) -> None:
    path = DIRECTORY / profile / f"{state}.json"
    write(path, json.dumps(answers, indent=1, sort_keys=True) + "\n")
    print(f"recorded {profile}: {state}", flush=True)
