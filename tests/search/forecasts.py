"""What a plan says will happen: by the time that its command exits, and if a copy fails."""

from __future__ import annotations

import re
from collections.abc import Iterator

from search.calls import Call, Roles
from search.oracle import Observation
from support.plans import warned_of

_HEDGE = re.compile(r"\b(may|might|can|could)\b")
_RUNNING = {"Started", "Promoted", "Unpromoted"}


def list_actions(plan: dict) -> list[dict]:
    """Return the actions of a plan. For a rolling reboot, these are the returns of its VMs."""
    actions = [*plan.get("actions", ()), *plan.get("also", ())]
    for turn in _list_turns(plan):
        staying_away = {each["vm"] for each in turn["not_back"]}
        for vm in sorted({each["vm"] for each in turn["vms"]} - staying_away):
            actions.append({"kind": "return", "resource": vm, "target": turn["node"]})
    return actions


def list_copies(plan: dict) -> list[str]:
    """Return the VMs that the plan migrates live."""
    copies = [each["resource"] for each in list_actions(plan) if each["kind"] == "migrate"]
    for turn in _list_turns(plan):
        copies += (each["vm"] for each in turn["vms"] if each["fate"] == "moves live")
    return sorted(set(copies))


def _list_turns(plan: dict) -> list[dict]:
    """Return the plan of each node of a rolling reboot."""
    return plan["nodes"] if "left_out" in plan else []


def has_left_away_as_foretold(call: Call) -> bool:
    """Return whether a rolling reboot has finished without a VM that its plan had staying away."""
    turns = (turn for plan in call.plans for turn in _list_turns(plan))
    foretold = {each["vm"] for turn in turns for each in turn["not_back"]}
    last = call.documents[-1] if call.documents else {}
    return bool(last.get("finished")) and any(each["vm"] in foretold for each in last["not_back"])


def list_open_actions(call: Call, roles: Roles) -> set[str]:
    """Name the actions of the call's plan whose result Pacemaker does not show."""
    plan = call.plans[-1] if call.plans else {}
    names = set()
    for start in plan.get("starts", ()):  # `start-cluster` promises no node.
        if "Started" not in roles.get(start["vm"], {}).values():
            names.add(f"start {start['vm']}")
    for action in list_actions(plan):
        kind, resource = action["kind"], action["resource"].partition(":")[0]
        node = action["target"] or action.get("source")
        if not _is_done(kind, roles.get(resource, {}), node):
            names.add(f"{kind} {resource} ({node})")
    return names


def _is_done(kind: str, roles: dict[str, str], node: str | None) -> bool:
    match kind:
        case "stop":
            return node not in roles
        case "promote":
            return roles.get(node) == "Promoted"
        case "demote":
            return roles.get(node) in (None, "Unpromoted")
        case "migrate" | "return":
            return roles == {node: "Started"}
    return roles.get(node) in _RUNNING


def list_endangered(plan: dict, failed: str, *, for_certain: bool = False) -> set[str]:
    """Return the other guests that stop if this copy fails, according to the plan's warnings."""
    warnings = [text for part in (plan, *_list_turns(plan)) for text in part.get("warnings", ())]
    if for_certain:
        warnings = [text for text in warnings if not _HEDGE.search(text)]
    return warned_of({"warnings": warnings}, failed)


def find_false_warnings(call: Call, before: Observation, after: Observation) -> Iterator[str]:
    """Name each guest that has outlived a failed copy which was certain to stop it."""
    if not call.failed_copy or not call.plans:
        return
    for vm in sorted(list_endangered(call.plans[-1], call.failed_copy, for_certain=True)):
        if vm in before.boot_ids and before.boot_ids[vm] == after.boot_ids.get(vm):
            yield f"{vm} was to stop if the copy of {call.failed_copy} failed, but it ran on"
