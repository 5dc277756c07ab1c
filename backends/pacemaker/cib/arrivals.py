"""Writes finished migrations into the status of a CIB. Pure.

`crm_simulate --simulate` does that too, but copies the whole CIB for each action: it takes 40 times
as long as the scheduler for the evacuation of 60 of 500 VMs.
"""

from __future__ import annotations

from collections.abc import Iterable

from lxml import etree

from backends.model.plan import Action, ActionKind
from backends.pacemaker.xml import parse

_RUNNING, _NOT_RUNNING = "0", "7"


def record_arrivals(cib: bytes, actions: Iterable[Action]) -> tuple[bytes, set[Action]]:
    """The CIB after some of the migrations among these actions, and which these are.

    Source and target exchange their histories of the VM. One with a failure belongs to its node, so
    that VM is left out.
    """
    root = parse(cib, "cibadmin")
    histories = {
        (history.get("id"), state.get("uname")): history
        for state in root.iterfind("status/node_state")
        for history in state.iterfind("lrm/lrm_resources/lrm_resource")
    }
    recorded = set()
    for action in actions:
        source, target = (
            histories.get((action.resource, n)) for n in (action.source, action.target)
        )
        if action.kind is not ActionKind.MIGRATE or source is None or target is None:
            continue
        if all(map(_has_succeeded, (*source, *target))):
            source[:], target[:] = _without_migrations(target), _without_migrations(source)
            recorded.add(action)
    return etree.tostring(root), recorded


def _has_succeeded(operation: etree._Element) -> bool:
    is_probe = (operation.get("operation"), operation.get("interval")) == ("monitor", "0")
    good = (_RUNNING, _NOT_RUNNING) if is_probe else (_RUNNING,)
    return operation.get("op-status") == "0" and operation.get("rc-code") in good


def _without_migrations(history: etree._Element) -> list[etree._Element]:
    """Their entries name the nodes, which would be the wrong ones."""
    for arrival in history.iterfind("lrm_rsc_op[@operation='migrate_from']"):
        arrival.set("operation", "start")
        arrival.set("operation_key", f"{history.get('id')}_start_0")
    return [each for each in history if each.get("operation") != "migrate_to"]
