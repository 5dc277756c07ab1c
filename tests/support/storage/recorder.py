"""Asks real nodes, and stores their answers for `support.storage.recordings`."""

from __future__ import annotations

import json
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from backends.doctor import batches, script
from backends.doctor.check import ProbeSource
from backends.doctor.context import CheckContext
from backends.model.findings import Facts, Probe
from backends.model.replace import replace
from lab.system import call, write
from support.paths import ROOT
from support.storage.recordings import HEALTHY, load


def ask(
    context: CheckContext, ssh_config: Path, rounds: Sequence[ProbeSource], least_s: int = 40
) -> dict[str, object]:
    """Return the result of each probe under `NODE: PROBE`. No probe runs in two rounds.

    Each gets at least `least_s`, so that a busy machine is not recorded as a fault.
    """
    answers: dict[str, object] = {}
    for source in rounds:
        asked = [
            [
                *{
                    p.name: p for p in source(context, node) if f"{node}: {p.name}" not in answers
                }.values()
            ]
            for node in context.nodes
        ]
        with ThreadPoolExecutor() as pool:
            facts = list(pool.map(partial(_collect, ssh_config, least_s), context.nodes, asked))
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


def _collect(ssh_config: Path, least_s: int, node: str, probes: Sequence[Probe]) -> Facts:
    if not probes:
        return Facts(node)
    combined = batches.combine([replace(p, limit_s=max(p.limit_s, least_s)) for p in probes])
    sent = [each.probe for each in combined]
    answer = call(
        "ssh", "-F", ssh_config, node, *script.COMMAND, stdin=script.script(sent).decode()
    )
    return Facts(node, batches.separate(combined, script.parse(answer.encode(), sent)))


def store(directory: Path, state: str, answers: dict[str, object]) -> None:
    """Write the healthy state, or how another differs from it. `None` marks what was not asked."""
    if state != HEALTHY:
        healthy = load(directory.name)
        changed = [key for key in healthy | answers if answers.get(key) != healthy.get(key)]
        answers = {key: answers.get(key) for key in changed}
    # The first process of a lab's node has this checkout among its arguments.
    text = json.dumps(answers, indent=1, sort_keys=True).replace(str(ROOT), "/checkout")
    write(directory / f"{state}.json", text + "\n")
    load.cache_clear()
