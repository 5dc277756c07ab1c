"""The audit says what Pacemaker would do, and Pacemaker knows nothing of the doctor's findings."""

from __future__ import annotations

import pytest

from backends.audit.failover import with_findings
from backends.audit.impact import audit_moves
from backends.audit.run import audit
from backends.audit.shutdown import judge_shutdowns
from backends.audit.text import headline
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import MiB
from backends.doctor.examine import examine
from backends.doctor.relevance import relevant
from backends.model import audit as model
from backends.model.commands import constraint_commands
from backends.model.findings import Finding, MigrationPath, State, Topic
from backends.model.impact import CANNOT_RUN, Effect, Impact, Now, Start
from backends.model.loss import Loss, LossKind
from backends.model.replace import replace
from backends.model.replicas import Replica, ReplicaSet
from support.operations.scene import living
from tui.cli.formats.audit import audit_document

STALE = Impact(
    Effect.HARMS, Start.WRONG_DATA, now=Now.AT_RISK, lost=Loss(LossKind.UNREPLICATED_WRITES)
)
OTHER_DISK = Impact(start=Start.WRONG_DATA, lost=Loss(LossKind.DISK_DATA, "vda"))


class Scene:
    """A VM on `home`. Pacemaker would start it on `first`, and otherwise on `second`."""

    def __init__(self, backend, fate):
        self.backend, self.vm, self.home, self.first = backend, fate.vm, fate.node, fate.target
        [self.second] = {node.name for node in backend.cluster.nodes} - {self.home, self.first}
        self.findings = []

    def add(self, impact, *nodes):
        for node in nodes:
            found = Finding(
                Topic.STORAGE, "novelty", State.WRONG, "seen", "why", node, impact=impact
            )
            paths = (MigrationPath(self.home, node),)
            self.findings.append(replace(found, concerns=(self.vm,), paths=paths))

    async def audit(self):
        return await audit(self.backend, report=await examine(self.backend))

    def fate(self, found):
        return next(each for loss in found.reports for each in loss.vms if each.vm == self.vm)

    async def ban(self, *nodes):
        for node in nodes:
            self.backend.world.execute(constraint_commands.ban(self.vm, node).argv)
        await self.backend.advance(10)


@pytest.fixture
async def scene(monkeypatch):
    simulated = SimulatedBackend(3, 3, 1, speed=0, scenario="calm")
    for guest in simulated.world.state.guests.values():
        guest.memory_bytes, guest.apart_from = 64 * MiB, None
    async with living(simulated) as backend:
        made = Scene(backend, next(f for loss in (await audit(backend)).reports for f in loss.vms))
        monkeypatch.setattr(
            "backends.doctor.examine.relevant",
            lambda context, found, *rest: relevant(context, [*found, *made.findings], *rest),
        )
        yield made


@pytest.mark.parametrize(("impact", "data"), [(STALE, "stale"), (OTHER_DISK, "wrong")])
async def test_a_vm_starts_on_wrong_data_and_that_is_an_alarm(scene, impact, data):
    scene.add(impact, scene.first)
    found = await scene.audit()
    assert f"{scene.vm} would start on {scene.first} with {data} data" in headline(found, 0)
    document = audit_document(found, {}, cluster=None)
    [vm] = [vm for loss in document["losses"] for vm in loss["vms"] if vm["vm"] == scene.vm]
    assert not document["survives"]
    assert (vm["fate"], vm["target"]) == ("starts with wrong data", scene.first)
    assert vm["precautions"] == [f"vmferry ban {scene.vm} {scene.first}"]


async def test_the_advised_bans_cover_every_stale_node_and_hide_nothing(scene):
    scene.add(STALE, scene.first, scene.second)
    await scene.ban(*scene.fate(await scene.audit()).unsafe_nodes)
    assert scene.fate(await scene.audit()).fate is model.Fate.LOST
    assert any(each.loses_data for each in (await examine(scene.backend)).findings)


async def test_a_plan_that_lifts_the_ban_too_early_says_so(scene):
    scene.add(STALE, scene.first, scene.second)
    await scene.ban(scene.first, scene.second)
    lift = constraint_commands.delete_constraint(constraint_commands.ban_id(scene.vm, scene.first))
    change = await audit_moves(scene.backend, model.PlannedMoves({}, (lift,)))
    assert f"would start on {scene.first} with stale data" in change.warnings[0]
    assert not change.improvements


async def test_after_a_failed_start_pacemaker_goes_on_to_the_stale_node(scene):
    scene.add(CANNOT_RUN, scene.first)
    scene.add(STALE, scene.first, scene.second)
    fate = scene.fate(await scene.audit())
    assert fate.conditional == f"would start on {scene.second} with stale data"
    assert scene.first in fate.failed_start


async def test_after_a_start_without_a_replica_pacemaker_tries_the_next_node(scene):
    sets = tuple(
        ReplicaSet("r0", node, (scene.vm,), 1, (Replica(node, frozenset({node}), frozenset(good)),))
        for node, good in ((scene.first, ()), (scene.second, (0,)))
    )
    report = replace(await examine(scene.backend), replicas=sets)
    fate = scene.fate(await audit(scene.backend, report=report))
    assert (fate.fate, fate.target) == (model.Fate.STARTED, scene.second)
    assert "is not up to date" in fate.failed_start


async def test_a_vm_that_has_to_make_room_gets_the_stale_data_too(scene):
    scene.add(STALE, scene.first)
    moved = model.VMFate(scene.vm, scene.home, model.Fate.MOVED, scene.first)
    planned = model.Audit((model.LossReport(model.Loss((scene.second,)), (moved,)),))
    found = with_findings(scene.backend.cluster, planned, await examine(scene.backend))
    assert scene.fate(found).target == scene.first and not found.is_survived


async def test_a_shutdown_is_refused_for_what_pacemaker_would_do(scene):
    scene.add(STALE, scene.first, scene.second)
    shutdowns = await judge_shutdowns(scene.backend, [scene.home], await examine(scene.backend))
    [objection] = shutdowns[scene.home].objections
    assert f"{scene.vm} would start on" in objection and "with stale data" in objection
