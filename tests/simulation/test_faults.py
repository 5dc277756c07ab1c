"""Faults that vmferry has had are put back, one at a time, and the simulation has to find each.
So no checker can become too lenient unnoticed."""

from __future__ import annotations

import pytest

from backends.analysis.constraints import clearing_all
from backends.model.replace import replace
from backends.operations.core.steps import Stage
from backends.operations.rescue.run import make_intent
from simulation.trial import Case, run


async def _nothing(*_) -> None:
    pass


async def _take_back_at_once(operation) -> None:
    cib = await operation.backend.configuration()
    await operation._write(cib, (), (), operation.records, Stage.CLEARING)


def _keep_maintenance(cluster, vm, way):
    return replace(make_intent(cluster, vm, way), maintenance=vm.own_maintenance)


async def _find_none(*_) -> frozenset[str]:
    return frozenset()


FAULTS = {
    "no migration counts as endangered": (
        {"operations.rescue.hazards.EndangeredCopies.find": _find_none},
        "migrate hand-standby",
        "web1 was stopped",
    ),
    "no node is in doubt": (
        {"operations.rescue.location.nodes_in_doubt": _find_none},
        "abort source-stops-services",
        "web1 ran twice",
    ),
    "the hold of a VM on a lost node stays": (
        {"operations.rescue.pilot.Pilot._list_futile_holds": lambda *_: []},
        "migrate-long third-dies",
        "a hold kept app1 down",
    ),
    "a migration is not protected": (
        {"operations.core.safeguards.list_overrides": lambda *_: ()},
        "migrate copy-fails",
        "web1 was stopped",
    ),
    "dependents are not held": (
        {"operations.core.safeguards.list_holds": lambda *_: ()},
        "migrate copy-fails",
        "app1 was to be stopped",
    ),
    "a recovery keeps an abandoned maintenance": (
        {
            "operations.rescue.run.make_intent": _keep_maintenance,
            "pacemaker.cib.editor._find_recorded": lambda *_: None,
        },
        "recover killed-for-good",
        "what is left",
    ),
    "nothing shows an abandoned protection": (
        {"analysis.health.leftovers.list_leftovers": lambda _: []},
        "migrate ctrl-c",
        "`check` does not tell of what is left",
    ),
    "an evacuation clears all constraints": (
        {
            "operations.evacuation.steps.has_move_constraint": lambda vm, _: bool(vm.constraints),
            "operations.evacuation.steps.clearing_own": lambda vm, *_: clearing_all(vm),
        },
        "evacuate hand-bans-it",
        "removed a colleague's",
    ),
    "an evacuation does not ask the replicas": (
        {
            "operations.core.run.Run.require_live": _nothing,
            "operations.rescue.replicas.ReplicaWatch.find_stale": _nothing,
        },
        "evacuate replica-lures",
        "web1 ran on stale data",
    ),
    "the supervision does not wait to take its settings back": (
        {
            "operations.rescue.supervision._wait_for_migrations": _nothing,
            "operations.rescue.supervision._take_back": _take_back_at_once,
        },
        "migrate-keep hand-overtakes",
        "changed the configuration during the copy",
    ),
}
"""What replaces what in `backends`; the single disturbances to try, since all would take minutes;
and the complaint."""


@pytest.mark.parametrize("fault", FAULTS)
def test_a_fault_that_is_put_back_is_found(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    replacements, where, complaint = FAULTS[fault]
    operation, disturbance = where.split()
    strikes = [each for each in run(Case(0, operation)).possible if each[0] == disturbance]
    with monkeypatch.context() as patches:
        for name, faulty in replacements.items():
            patches.setattr(f"backends.{name}", faulty)
        results = (run(Case(0, operation, (each,))) for each in reversed(strikes))
        found = next((each for each in results if complaint in "\n".join(each.complaints)), None)
    assert found is not None
    assert not run(found.case).complaints
