"""Audit, `check` and the plan of `fix` heed any finding by its impact alone."""

from __future__ import annotations

from unittest.mock import AsyncMock

import pytest

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs, ProblemKind
from backends.audit.run import audit
from backends.audit.text import audit_change, summary
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import MiB
from backends.doctor.check import Check
from backends.doctor.checks.storage import virtlockd
from backends.doctor.examine import examine
from backends.doctor.registry import CHECKS
from backends.model.findings import (
    Code,
    Doubt,
    Finding,
    Fix,
    MigrationPath,
    ProbeResult,
    Report,
    State,
    Topic,
)
from backends.model.impact import (
    AT_RISK,
    CANNOT_RUN,
    RUN_UNKNOWN,
    UNPROTECTED,
    Effect,
    Impact,
    Start,
    Stop,
)
from backends.model.loss import Loss, LossKind
from backends.model.replace import replace
from backends.operations.workflows.fixes.shortcomings import plan_fitting
from support.operations.scene import living
from support.storage.ceph import osd_answers

NODES = ("alpha", "bravo", "charlie")
AT_START = Impact(start=Start.LOSES_STATE, lost=Loss(LossKind.TPM))
AT_STOP = Impact(stop=Stop.LOSES_STATE, lost=Loss(LossKind.TPM))


class ThreeNodes(SimulatedBackend):
    """Its guests are on Ceph, unless `edits` change their XML."""

    def __init__(self):
        super().__init__(3, 3, 1, speed=0, scenario="calm")
        self.answers = {node: {} for node in NODES}
        self.edits = {}
        for guest in self.world.state.guests.values():
            guest.memory_bytes, guest.apart_from = 64 * MiB, None

    async def collect(self, node, probes):
        facts = await super().collect(node, probes)
        outputs = {name: self.answers[node].get(name, each) for name, each in facts.outputs.items()}
        for old, new in self.edits.items():
            outputs = {n: replace(o, stdout=o.stdout.replace(old, new)) for n, o in outputs.items()}
        return replace(facts, outputs=outputs)

    def serve(self, daemon, answers):
        self.answers["bravo"] = {name: ProbeResult(*each) for name, each in answers.items()}
        self.answers["bravo"]["processes"] = ProbeResult(0, f"9 {daemon} {daemon} -i 0\n")


@pytest.fixture
async def backend():
    async with living(ThreeNodes()) as cluster:
        yield cluster


def finding(impact, state=State.WARNING, **scope):
    return Finding(Topic.DEVICES, "novelty", state, "seen", "why", impact=impact, **scope)


async def audit_with(backend, *findings):
    report = await examine(backend)
    return await audit(backend, report=replace(report, findings=(*findings, *report.findings)))


def first_fate(found):
    return next(each for loss in found.reports for each in loss.vms)


@pytest.mark.parametrize(
    ("found", "targets"),
    [
        (finding(AT_STOP, vm="web"), {None, *NODES}),
        (finding(AT_STOP, node="bravo"), set()),
        (finding(AT_START, vm="web"), {"bravo", "charlie"}),
        (finding(AT_START, vm="db"), set()),
        (finding(AT_START, node="alpha"), {"alpha"}),
        (finding(AT_START, node="alpha", paths=(MigrationPath("alpha"),)), {"bravo", "charlie"}),
        (finding(AT_START, paths=(MigrationPath("bravo", "charlie"),)), set()),
    ],
)
def test_a_loss_applies_to_the_stops_and_starts_in_its_scope(found, targets):
    report = Report((found,))
    assert {node for node in (None, *NODES) if report.losses("web", "alpha", node)} == targets


def test_a_loss_has_to_be_named():
    with pytest.raises(TypeError, match="what is lost"):
        Impact(stop=Stop.LOSES_STATE)


@pytest.mark.parametrize(
    ("daemon", "answers", "verdict"),
    [
        ("ceph-osd", osd_answers("healthy"), "can survive"),
        (
            "ceph-osd",
            osd_answers("no-keyring"),
            "can survive the failure of any one node, "
            "if the storage keeps working without that node",
        ),
        ("ceph-osd", osd_answers("osd-down"), "cannot afford to lose bravo"),
        ("ceph-osd", osd_answers("healthy", health="osd-down"), "would restart"),
        ("ceph-osd", {"ceph osd": (), "ceph health": ()}, "would restart"),
        ("ceph-osd", {"ceph osd": (127,), "ceph health": (127,)}, "can survive"),
        ("ceph-mds", {"ceph mds": (16, "")}, "can survive"),
    ],
)
async def test_the_audit_asks_ceph(backend, daemon, answers, verdict):
    backend.serve(daemon, answers)
    assert summary(await audit_with(backend), 0).startswith(verdict)


async def test_no_vm_comes_back_if_virtlockd_is_dead_on_all_survivors(backend):
    home = first_fate(await audit(backend)).node
    settings = {node: virtlockd.Settings() for node in NODES if node != home}
    sockets = dict.fromkeys(settings, ProbeResult(0, ""))
    dead = virtlockd.judge(settings, sockets, frozenset(), lambda _: Fix(()))
    found = await audit_with(backend, *dead)
    assert summary(found, 0).startswith(f"cannot afford to lose {home}:")
    assert "virtlockd is not listening" in summary(found, 0)
    assert not audit_change(found, await audit(backend), 0, "afterwards").improvements


async def test_a_hung_mount_on_a_survivor_is_a_caveat(backend):
    backend.edits = {
        "type='network' device": "type='file' device",
        "protocol='rbd'": "file='/gv/a'",
    }
    target = first_fate(await audit(backend)).target
    backend.answers[target]["storage places"] = ProbeResult()
    hung = f"disks on {target}: storage places, no answer in time"
    assert any(hung in each for each in (await audit_with(backend)).caveats)


@pytest.mark.parametrize("tries_another", [True, False])
async def test_a_vm_starts_on_the_next_node_if_the_first_lacks_its_secret(
    backend, monkeypatch, tries_another
):
    planned = first_fate(await audit(backend))
    if not tries_another:
        option = b'<nvpair id="fatal" name="start-failure-is-fatal" value="false"/>'
        end = b"</cluster_property_set>"
        cib = (await backend.configuration()).replace(end, option + end, 1)
        monkeypatch.setattr(backend, "configuration", AsyncMock(return_value=cib))
    lack = finding(CANNOT_RUN, State.WRONG, node=planned.target, code=Code.SECRETS)
    fate = first_fate(await audit_with(backend, replace(lack, topic=Topic.STORAGE)))
    [third] = {*NODES} - {planned.node, planned.target}
    assert fate.target == (third if tries_another else None)
    assert planned.target in (fate.failed_start if tries_another else fate.reason)


@pytest.mark.parametrize("impact", [AT_START, AT_STOP])
async def test_the_audit_names_what_a_failover_loses(backend, impact):
    vm = first_fate(await audit(backend)).vm
    found = await audit_with(backend, finding(impact, vm=vm))
    assert found.is_survived and first_fate(found).loses == ("the state of its TPM",)
    assert summary(found, 0).endswith(f"but {vm} would lose the state of its TPM")


@pytest.mark.parametrize(
    ("impact", "warns"), [(AT_STOP, True), (AT_RISK, True), (AT_START, False), (UNPROTECTED, False)]
)
async def test_check_warns_only_of_what_is_urgent(backend, impact, warns):
    health = judge_health(backend.cluster, HealthInputs(Report((finding(impact),))))
    assert any(each.kind is ProblemKind.DOCTOR for each in health.urgent) is warns


async def test_a_harmful_way_is_no_problem_once_the_vm_runs_at_its_end(backend):
    vm = backend.cluster.vms[0]
    for node in NODES:
        way = (MigrationPath(target=node),)
        found = finding(Impact(Effect.HARMS), State.WRONG, vm=vm.id, paths=way)
        health = judge_health(backend.cluster, HealthInputs(Report((found,))))
        assert any(each.kind is ProblemKind.DOCTOR for each in health.urgent) is (node != vm.node)


async def test_a_fitting_has_the_warnings_and_unknowns_of_its_vm(backend, monkeypatch):
    vm = backend.cluster.vms[0]
    unknown = finding(RUN_UNKNOWN, State.UNKNOWN, vm=vm.id, doubt=Doubt.CANNOT_JUDGE)
    check = Check(Topic.DEVICES, "novelty", lambda _: (finding(AT_START, vm=vm.id), unknown))
    monkeypatch.setattr("backends.doctor.examine.CHECKS", (*CHECKS, check))
    fitting = await plan_fitting(backend, await backend.configuration(), vm)
    assert [each.text for each in fitting.remaining] == ["the doctor found: novelty: seen; why"]
    assert "novelty: seen" in fitting.not_checked
