"""Whether `check` and `doctor` tell the truth about the lab."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from search.calls import Call
from search.oracle import Observation

OK, WARNING, CRITICAL = 0, 1, 2
_MACHINE_TOPICS = (
    "libvirt",
    "transport",
    "names",
    "cpu",
    "devices",
    "memory",
    "storage",
    "locking",
)
"""The search breaks nothing on the machines, so nothing is wrong with them."""


def find_untrue_check(check: Call, state: Observation, nodes: Sequence[str]) -> Iterator[str]:
    text, _, data = check.stdout.strip().partition(" | ")
    if check.code not in (OK, WARNING, CRITICAL):
        yield f"check has no answer: {text}"
        return
    configuration = state.configuration
    resting = {*configuration.owners("standby"), *configuration.owners("maintenance")}
    if configuration.owners("maintenance-mode"):
        resting = None  # Whether such nodes count as online is a matter of taste.
    counts = {
        "nodes": len(nodes),
        "nodes_online": None if resting is None else len(set(nodes) - resting),
        "vms": len(configuration.vms),
        "vms_running": None if state.misplaced else len(state.processes),
        "migrations": 0,
    }
    printed = {name: int(value) for name, value in re.findall(r"(\w+)=(\d+)", data)}
    for name, count in counts.items():
        if count is not None and printed[name] != count:
            yield f"check has {name}={printed[name]}, but it is {count}: {text}"
    down = _list_down(state)
    if check.code == CRITICAL and not (down or state.misplaced or _is_unwell(state)):
        yield f"check is critical, but all is well: {text}"
    if check.code == OK and down and not _is_stopped_below(state):
        yield f"check is OK, but {', '.join(down)} should run: {text}"
    yield from (f"check says that {claim}: {text}" for claim in _find_false_claims(text, state))


def find_untrue_findings(doctor: Call, state: Observation) -> Iterator[str]:
    if not doctor.documents:
        yield f"doctor has no answer: {doctor.stderr}"
        return
    configuration = state.configuration
    for finding in doctor.documents[0]["findings"]:
        text, vm = f"{finding['check']}, {finding['seen']}", finding["vm"]
        is_wrong = finding["state"] == "wrong"
        if is_wrong and finding["topic"] in _MACHINE_TOPICS and not _is_stopped_below(state):
            yield f"doctor calls a sound machine wrong: {text}"
        elif is_wrong and finding["code"] == "whereabouts" and not state.misplaced:
            yield f"doctor misses a guest that is in its place: {text}"
        elif finding["code"] == "not-allowed" and vm in configuration.owners("allow-migrate"):
            yield f"doctor overlooks the allow-migrate of {vm}: {text}"
        for claim in _find_false_claims(f"{vm} {finding['seen']}", state):
            yield f"doctor says that {claim}: {text}"


def _list_down(state: Observation) -> list[str]:
    """Return the VMs that do not run, although nobody has stopped them."""
    configuration = state.configuration
    stopped = configuration.owners("target-role", "Stopped")
    return [
        vm
        for vm in sorted(configuration.vms - state.processes.keys())
        if vm not in stopped and configuration.groups.get(vm) not in stopped
    ]


def _is_stopped_below(state: Observation) -> bool:
    """Return whether somebody has stopped a resource that a VM may need."""
    return bool(state.configuration.owners("target-role", "Stopped"))


def _is_unwell(state: Observation) -> bool:
    configuration = state.configuration
    is_held = configuration.recorded.intersection(configuration.owners("maintenance"))
    return bool(state.failed or is_held or configuration.is_shut_down)


def _find_false_claims(text: str, state: Observation) -> Iterator[str]:
    configuration = state.configuration
    ids = {each.id for each in configuration.constraints | configuration.own_constraints}
    for name in re.findall(r"\bcli-(?:ban|prefer)-[\w-]*\w", text):
        if name not in ids:
            yield f"there is a constraint {name}"
    for node in re.findall(r"(\w+) is in standby", text):
        if node not in (*configuration.owners("standby"), "it", "node"):
            yield f"{node} is in standby"
    bans = [each for each in configuration.constraints if each.is_ban and not each.has_expired]
    for node in re.findall(r"\bis banned from (\w+)", text):
        if node not in (*(each.node for each in bans), "all", "every"):
            yield f"a VM is banned from {node}"
    for vm, node in re.findall(r"([\w-]+) (?:runs|is running) on (\w+)", text):
        if vm in configuration.vms and node not in state.processes.get(vm, ()):
            yield f"{vm} runs on {node}"
