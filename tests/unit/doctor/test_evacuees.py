"""No VM leaves a node by a migration that is expected to fail, unless that is confirmed."""

from __future__ import annotations

import pytest

from backends.doctor.examine import examine
from backends.model.cluster import Cluster
from backends.model.findings import Finding, MigrationPath, Report, State, Topic
from backends.model.impact import MIGRATION_FAILS
from backends.model.replace import replace
from backends.operations.workflows.evacuation.expected_failures import adjust_evacuation
from backends.operations.workflows.evacuation.plan import (
    Departure,
    EvacuatedVM,
    EvacuationPlan,
    EvacuationWay,
)
from backends.operations.workflows.evacuation.prediction import plan_evacuation
from support.doctor.cases import vm
from support.faulty_cluster import Faulty
from support.virtual_clock import virtually

VM_BY_VM, STANDBY = EvacuationWay.VM_BY_VM, EvacuationWay.STANDBY
REFUSED = Finding(
    Topic.TRANSPORT,
    "tcp",
    State.WRONG,
    "refused",
    node="alpha",
    impact=MIGRATION_FAILS,
    paths=(MigrationPath("alpha", "bravo"),),
)


def advised(leaving: EvacuatedVM, on_fail: str | None = None, age_s: float = 0.0) -> EvacuationPlan:
    cluster = Cluster(vms=(replace(vm(), migrate_to_on_fail=on_fail),))
    report = Report((REFUSED,), at=1000.0)
    return adjust_evacuation(cluster, EvacuationPlan("alpha", (leaving,)), report, 1000.0 + age_s)


@pytest.mark.parametrize(
    ("on_fail", "fate", "goes_to", "interrupted"),
    [(None, Departure.REBOOT, "bravo", ("web1",)), ("block", Departure.STAY, None, ())],
)
def test_who_would_fail_is_restarted_or_stays_blocked(
    on_fail: str | None, fate: Departure, goes_to: str | None, interrupted: tuple[str, ...]
) -> None:
    plan = advised(EvacuatedVM("web1", Departure.LIVE, "bravo", "bravo"), on_fail)
    (leaving,) = plan.vms
    for way in EvacuationWay:
        assert (leaving.fate(way), leaving.goes_to(way)) == (fate, goes_to)
        assert plan.interrupted(way) == interrupted
    assert "tcp on alpha: refused" in (leaving.why or "")
    assert not plan.moves
    assert not plan.move_risks, "no live migration, no warning of one"


def test_who_is_moved_elsewhere_goes_live_whatever_a_standby_would_do() -> None:
    plan = advised(EvacuatedVM("web1", Departure.LIVE, "bravo", "charlie"))
    assert plan.interrupted(STANDBY) == ("web1",)
    assert plan.having(VM_BY_VM, Departure.LIVE) == ("web1",)


def test_who_goes_a_good_way_or_is_restarted_anyway_is_left_as_he_is() -> None:
    for leaving in (
        EvacuatedVM("web1", Departure.LIVE, "charlie"),
        EvacuatedVM("web1", Departure.REBOOT, "bravo"),
    ):
        assert advised(leaving, age_s=900).vms == (leaving,)
        assert advised(leaving, age_s=900).warnings == ()


def test_an_old_word_is_told_with_its_age() -> None:
    plan = advised(EvacuatedVM("web1", Departure.LIVE, "bravo"), age_s=900)
    assert plan.warnings == ("the doctor examined the cluster 15 minutes ago",)


@virtually
async def test_a_node_is_emptied_past_a_target_that_cannot_be_reached() -> None:
    async with Faulty() as backend:
        alone = await plan_evacuation(backend, "alpha")
        plan = await plan_evacuation(backend, "alpha", await examine(backend))
    to_bravo = {leaving.vm for leaving in alone.vms if leaving.target == "bravo"}
    now = {leaving.vm: leaving for leaving in plan.vms}
    assert "bravo" not in {leaving.target for leaving in plan.vms}
    elsewhere = {vm for vm in to_bravo if now[vm].target == "charlie"}
    assert elsewhere and elsewhere <= {*plan.having(VM_BY_VM, Departure.LIVE)}
    for vm_id in to_bravo - elsewhere:
        fate = now[vm_id].fate(VM_BY_VM)
        assert (fate is Departure.REBOOT) is (vm_id in plan.interrupted(VM_BY_VM))
        assert "would fail (ssh on alpha" in (now[vm_id].why or "")
    assert set(plan.interrupted(VM_BY_VM)) - set(alone.interrupted(VM_BY_VM)) <= to_bravo
