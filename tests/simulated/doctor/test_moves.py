"""A move examines its own VMs on its own nodes, and learns what a whole examination would."""

from __future__ import annotations

import pytest

from backends.clusters.simulated import SimulatedBackend, probes
from backends.doctor.examine import examine, examine_moves
from backends.doctor.recheck import check_migrations
from backends.journal.store import Journal
from backends.model.findings import TROUBLE, Code, Probe, ProbeResult
from backends.model.replace import replace
from backends.operations.planning.completion import complete
from backends.operations.planning.proposal import Context
from backends.operations.workflows.move.proposal import propose_move


class Listening(SimulatedBackend):
    def __init__(self, scenario="calm"):
        super().__init__(4, 16, speed=0, scenario=scenario)
        self.asked = []

    async def collect(self, node, probes):
        self.asked.append((node, {each.name: each.script for each in probes}))
        return await super().collect(node, probes)


def list_troubles(report, *move):
    """That a VM has nowhere else to go is no matter of a move, which lifts the ban."""
    return {
        (each.check, each.state, each.node, each.impact)
        for each in report.findings
        if each.state in TROUBLE and each.affects(*move) and not each.in_plan
        if each.code is not Code.CONFINED
    }


def attach_disk(state, node, path):
    xml = probes.answer(state, state.hosts[node], Probe("domains", "")).stdout
    disk = f"<disk type='file' device='disk'><source file='{path}'/><target dev='vdb'/></disk>"
    state.hosts[node].tells["domains"] = xml.replace("</devices>", f"{disk}</devices>")


@pytest.mark.parametrize("scenario", ["calm", "unfit", "night"])
async def test_it_finds_what_the_doctor_finds_for_each_move(scenario):
    async with Listening(scenario) as backend:
        whole, found = await examine(backend), set()
        hosts = [node.name for node in backend.cluster.nodes if node.can_host]
        for vm in (each for each in backend.cluster.vms if each.node):
            for target in set(hosts) - {vm.node}:
                own = await examine_moves(backend, {vm.id: target})
                expected = list_troubles(whole, vm.id, vm.node, target)
                assert list_troubles(own, vm.id, vm.node, target) == expected, (vm.id, target)
                found |= expected
    assert found


async def test_a_plan_asks_only_its_source_and_target_and_only_about_its_vm(tmp_path):
    async with Listening() as backend:
        source = backend.cluster.vm("web1").node
        target = next(node.name for node in backend.cluster.nodes if node.name != source)
        proposal = await propose_move(Context(backend, Journal(tmp_path)), ["web1"], target)
    examined = [(node, its) for node, its in backend.asked if set(its) != {"quorum"}]
    assert {node for node, _ in examined} == {source, target}
    assert not [s for _, its in examined for s in its.values() if "web2" in s]
    assert proposal.work.facts.report.findings
    assert proposal.context.report is None, "it would pass for a report on any other move"


async def test_the_recheck_takes_one_round_unless_the_guest_has_changed():
    async with Listening() as backend:
        state, source = backend.world.state, backend.cluster.vm("web1").node
        targets = {"web1": next(name for name in state.hosts if name != source)}
        await examine_moves(backend, targets)
        backend.asked.clear()
        unchanged = await check_migrations(backend, targets)
        assert len(backend.asked) == 2 and not unchanged.harmful.findings

        attach_disk(state, source, "/new.img")
        await check_migrations(backend, targets)
    assert {node for node, its in backend.asked if "/new.img" in str(its)} == {
        source,
        targets["web1"],
    }


async def test_a_hung_mount_that_the_guest_has_left_holds_up_no_move():
    class Hung(Listening):
        async def collect(self, node, probes):
            facts = await super().collect(node, probes)
            skipped = ProbeResult(stderr="not asked, since /old (nfs4 from nas:/old) hangs\n")
            hung = {each.name: skipped for each in probes if "/old/" in each.script}
            return replace(facts, outputs={**facts.outputs, **hung})

    async with Hung() as backend:
        state, source = backend.world.state, backend.cluster.vm("web1").node
        targets = {"web1": next(name for name in state.hosts if name != source)}
        attach_disk(state, source, "/old/web1.img")
        assert "/old" in str((await check_migrations(backend, targets)).findings)
        del state.hosts[source].tells["domains"]
        assert "/old" not in str((await check_migrations(backend, targets)).findings)


async def test_a_guest_that_stops_for_a_move_is_examined_too(tmp_path):
    async with Listening() as backend:
        source = backend.cluster.vm("web1").node
        target = next(node.name for node in backend.cluster.nodes if node.name != source)
        context = Context(backend, Journal(tmp_path))
        move = await propose_move(context, ["web1"], target)
        both = await complete(
            replace(move, context=context, stakes=replace(move.stakes, stopped=("web2",)))
        )
    assert "web2" in both.work.facts.report.devices and "web2" not in move.work.facts.report.devices
