"""Queries of the simulated cluster for the tests of the screen."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from backends.clusters.simulated import SimulatedBackend
from backends.model.cluster import VM
from backends.model.migration import MigrationPolicy
from support.app_operator import STRIDE_S, Operator
from support.operations import scene
from support.operations.scene import typed
from support.workflow_helpers import found, written


def vm_of(operator: Operator, name: str) -> VM:
    return found(operator.backend, name)


def simulated(operator: Operator) -> SimulatedBackend:
    assert isinstance(operator.backend, SimulatedBackend)
    return operator.backend


def arrived(operator: Operator, vm: str, node: str) -> bool:
    """On the node, with nothing left behind, and the app done with it."""
    known = vm_of(operator, vm)
    done = not operator.controller.runner.under_way
    return done and known.node == node and known.nodes == (node,) and not known.constraints


async def until_arrived(operator: Operator, vms: Iterable[str], node: str) -> None:
    """A queue is seen to be finished a moment before the desk knows of its end."""
    await operator.until(
        lambda: all(arrived(operator, vm, node) for vm in vms),
        f"{vms} arrived on {node}",
        step_s=STRIDE_S,
    )


def writes(operator: Operator) -> list[str]:
    return written(operator.backend)


def boots(operator: Operator) -> Mapping[str, int]:
    return scene.boots(simulated(operator))


def left_behind(operator: Operator) -> list[str]:
    """Constraints, failures, and VMs that Pacemaker must not touch."""
    cluster = operator.backend.cluster
    return [
        *(c.id for vm in cluster.vms for c in vm.constraints),
        *(failure.resource for failure in cluster.failures),
        *(vm.id for vm in cluster.vms if vm.maintenance),
    ]


def tell(operator: Operator, *argv: str) -> None:
    """Somebody else changes the cluster."""
    typed(simulated(operator), *argv)


def colleague_moves(operator: Operator, vm: str, node: str) -> None:
    tell(operator, "crm_resource", "--move", "--resource", vm, "--node", node)


async def until_copying(operator: Operator, vm: str) -> None:
    await operator.until(
        lambda: any(
            m.vm == vm and m.percent is not None and m.percent > 0
            for m in operator.backend.cluster.migrations
        ),
        f"{vm} is copied",
    )


async def confirm(operator: Operator) -> None:
    """With Enter, once the dialog can be answered; where the cluster has changed meanwhile, the new
    plan is read and confirmed."""
    app, dialog = operator.app, operator.app.screen
    if app.focused is None and operator.sees("Tab Done"):  # Enter would act on a row
        await operator.press("tab")
    await operator.until(lambda: bool(dialog.query("#confirm:focus, #word:focus")), "asked")
    await operator.until_sees("Cancel")
    await operator.until(  # an Enter from before that is ignored
        lambda: getattr(app.focused, "drawn_at", 0) is not None, "its button drawn", step_s=0
    )
    await operator.press("enter")
    changed = "The cluster has changed"
    await operator.until(
        lambda: app.screen is not dialog or operator.sees(changed), "confirmed, or made anew"
    )
    if app.screen is dialog:
        await operator.press("enter")
    await operator.until(lambda: app.screen is not dialog, "confirmed")


async def at_the_doctor(operator: Operator) -> None:
    await operator.open("doctor")
    await operator.until_sees("examined")


async def open_details(operator: Operator) -> None:
    await operator.until_sees("d Details")
    await operator.press("ctrl+d")


def switch_off_protection(operator: Operator) -> None:
    """As `--no-protect` does."""
    operator.controller.runner.policy = MigrationPolicy(protect=False)


async def choose_way_out(operator: Operator, wanted: str) -> None:
    """Open the dialog for a stalled migration, and step to one of its choices."""

    def chosen() -> str | None:
        found = re.search("▸ +(Finish|Abort|Keep copying|Raise)", operator.screen_text())
        return found[1] if found else None

    seen: list[str | None] = [None]
    while seen[-1] != wanted:
        await operator.press("o" if seen[1:] else "D")
        await operator.until(lambda: chosen() not in seen, "another choice", step_s=0)
        seen.append(chosen())
