"""A plan simulates the failure of each migration, unless a like one has proved harmless."""

from __future__ import annotations

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.model.commands import constraint_commands
from backends.model.effects import probed_by
from backends.model.replace import replace
from backends.operations.checks.safeguards import Safeguard, Safeguards
from backends.operations.planning.failure_warnings import warn_of_failures

SOURCES = {"web1": "alpha", "ldap": "alpha", "monitoring": "bravo"}


@pytest.mark.parametrize(
    "difference", [None, "harm", "tied", "unprotected", "dependent", "utilization"]
)
async def test_a_vm_stands_for_another_only_if_nothing_sets_them_apart(difference):
    asked = []

    class Recording(SimulatedBackend):
        async def predict_independent(self, vms, nodes):
            return {} if difference == "tied" else {vm: {} for vm in vms}

        async def stopped_by_failures(self, plan, first=(), racing=()):
            asked.extend(plan.vms)
            return plan.vms if difference == "harm" else ()

        async def configuration(self):
            option = b"<!-- placement-strategy -->" if difference == "utilization" else b""
            return await super().configuration() + option

    web1, ldap, monitoring = (Safeguard(vm, 500, protect=True) for vm in SOURCES)
    dependents = ("dns1",) if difference == "dependent" else ()
    ldap = replace(ldap, protect=difference != "unprotected", dependents=dependents)
    async with Recording(3, 18, speed=0, scenario="calm") as backend:
        assert {vm: backend.cluster.vm(vm).node for vm in SOURCES} == SOURCES
        verdicts = [(await backend.plan([vm], "charlie")).verdict for vm in SOURCES]
        warnings = await warn_of_failures(backend, Safeguards((web1, ldap, monitoring)), verdicts)
    assert set(asked) == (set(SOURCES) if difference else {"web1", "monitoring"})
    assert warnings == (tuple(SOURCES) if difference == "harm" else ())


async def test_failures_are_simulated_without_the_history_that_the_move_deletes():
    """With an earlier stay on its target, Pacemaker would take a VM's arrival for a failure."""
    deleted = []

    class Recording(SimulatedBackend):
        async def stopped_by_failures(self, plan, first=(), racing=()):
            deleted.extend(probed_by(first))
            return ()

    async with Recording(3, 18, speed=0, scenario="calm") as backend:
        backend.world.execute(constraint_commands.move("web1", "bravo").argv)
        await backend.advance(600)
        plan = await backend.plan(["web1"], "alpha")
        await warn_of_failures(backend, Safeguards(), [plan.verdict])
    assert deleted == [("web1", "alpha")]
