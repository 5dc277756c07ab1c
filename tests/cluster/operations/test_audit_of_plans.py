"""What a plan says about node losses is what the audit says once it is carried out."""

from __future__ import annotations

import pytest

from backends.audit.impact import audit_moves
from backends.audit.run import audit
from backends.journal.store import Journal
from backends.model.audit import PlannedMoves
from cluster.operations.test_losses import is_measured
from lab import Lab
from support.engine.acting import move
from support.engine.fixtures import Connect
from support.waiting import until


@pytest.mark.loss
async def test_plan_reports_when_a_move_breaks_or_restores_failover(
    settled_lab: Lab, connect: Connect, journal: Journal
) -> None:
    """web2 takes the only room on charlie that db1 could have, and has the priority to keep it."""
    lab = settled_lab
    for node, room in {"alpha": 1, "bravo": 3, "charlie": 2}.items():
        lab.run("alpha", "crm_attribute", "-N", node, "--utilization", "-n", "memory", "-v", room)
    for vm, size in {"web2": 1, "db1": 2}.items():
        lab.run("alpha", "crm_resource", "-r", vm, "--utilization", "-p", "memory", "-v", size)
    lab.run("alpha", "crm_attribute", "-n", "placement-strategy", "-v", "utilization")
    lab.run("alpha", "crm_resource", "-r", "web2", "--meta", "-p", "priority", "-v", "10")
    said = []
    async with connect() as backend:
        await until(lambda: is_measured(backend.cluster), "libvirt on every node")
        for node in ("charlie", "alpha"):
            plan = await backend.plan(["web2"], node)
            said.append(await audit_moves(backend, PlannedMoves({"web2": node}, plan.commands)))
            predicted = await audit(backend, planned=PlannedMoves({"web2": node}, plan.commands))
            await move(backend, "web2", node, journal)
            await backend.refresh()
            assert (await audit(backend)).reports == predicted.reports
    there, back = said
    (warning,) = there.warnings
    assert warning.startswith("if bravo failed afterwards, db1 would not come back (")
    assert back.improvements == (
        "afterwards the cluster can again survive the failure of any one node",
    )
    assert there.improvements == back.warnings == ()
