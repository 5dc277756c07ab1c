"""In a low window, the first lines of the details say what is wrong."""

from __future__ import annotations

import re

import pytest
from textual.app import App, ComposeResult

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import Assessment, HealthInputs
from backends.clusters.simulated import SimulatedBackend
from backends.doctor.examine import examine
from backends.model.cluster import Cluster, Constraint, ConstraintKind, Failure, VMState
from backends.model.replace import replace
from support.sample_clusters import make_cluster, migrating, vm, with_vm
from widgets.details.pane import Details

BAN = Constraint("cli-ban-web01-on-node02", "web01", "node02", ConstraintKind.BAN)


class Screen(App[None]):
    def compose(self) -> ComposeResult:
        yield Details()


async def lines(
    cluster: Cluster,
    vm: str | None = "web01",
    node: str | None = None,
    assessment: Assessment | None = None,
) -> list[str]:
    app = Screen()
    async with app.run_test():
        details = app.query_one(Details)
        details.show(cluster, vm, node, assessment=assessment)
        return details.content.plain.splitlines()


async def of_each_node(scenario: str) -> dict[str, list[str]]:
    """Once the doctor has looked."""
    async with SimulatedBackend(speed=0, scenario=scenario) as backend:
        report, cluster = await examine(backend), backend.cluster
        health = judge_health(cluster, HealthInputs(report))
        assessment = Assessment(health, report=report)
        return {
            node.name: await lines(cluster, None, node.name, assessment) for node in cluster.nodes
        }


async def test_what_is_wrong_comes_before_what_the_vm_is() -> None:
    found = replace(vm("web01", "node01", VMState.FAILED), constraints=(BAN,))
    failure = Failure("web01", "node01", "monitor", 1, "gone", 1.0)
    told = await lines(replace(with_vm(make_cluster(), found), failures=(failure,)))
    where = {
        what: next(index for index, line in enumerate(told) if what in line)
        for what in ("recover it", BAN.id, "monitor of web01", "vCPUs")
    }
    assert list(where) == sorted(where, key=lambda what: where[what])


async def test_a_speed_that_is_not_configured_is_not_called_unknown() -> None:
    told = await lines(make_cluster())
    assert any("speed" in line and "no limit is configured" in line for line in told)


async def test_the_constraint_that_a_migration_follows_is_not_offered_for_removal() -> None:
    prefer = Constraint("cli-prefer-web01", "web01", "node02", ConstraintKind.PREFER)
    found = replace(vm("web01", "node01", VMState.MIGRATING), constraints=(prefer,))
    told = await lines(migrating(with_vm(make_cluster(), found), "web01", "node02"))
    assert any(prefer.id in line for line in told)
    assert not any("left by" in line or "remove them" in line for line in told)


async def test_a_node_tells_its_versions_what_memory_is_left_and_who_would_fence_it() -> None:
    for told in (await of_each_node("calm")).values():
        for pattern in (r"libvirt +9\.0\.0", r"QEMU +7\.2\.\d+", r" +[\d.]+ GiB left"):
            assert any(re.match(pattern, line) for line in told), told
        assert any("✔ on: fencing" in line for line in told[told.index("Fencing") :])
        assert "What is wrong" not in told


async def test_a_node_tells_whether_the_others_could_take_its_vms() -> None:
    async with SimulatedBackend(3, 12, speed=0, scenario="calm") as backend:
        roomy = backend.cluster
    assert any(
        "the other nodes have enough memory" in line for line in await lines(roomy, None, "alpha")
    )
    full = tuple(replace(node, memory_used_bytes=node.memory_bytes) for node in roomy.nodes)
    told = await lines(replace(roomy, nodes=full), None, "alpha")
    assert any("not enough memory elsewhere for" in line for line in told)


async def test_a_node_that_is_not_examined_yet_does_not_tell_who_would_fence_it() -> None:
    told = await lines(make_cluster(), None, "node01")
    assert told[told.index("Fencing") + 1] == "? not examined yet"


async def test_what_the_doctor_finds_wrong_with_a_node_is_in_its_details() -> None:
    told = await of_each_node("unfit")
    wrong = {name: its for name, its in told.items() if "What is wrong" in its}
    assert wrong and len(wrong) < len(told)


async def test_a_vm_tells_its_disks_its_networks_since_when_it_runs_and_its_load() -> None:
    async with SimulatedBackend(speed=0, scenario="calm") as backend:
        assessment = Assessment(report=await examine(backend))
        told = await lines(backend.cluster, "web1", None, assessment)
    for pattern in (
        r"vda +vms/web1",
        r"network +br0  52:54:00:",
        r"uptime +\d",
        r"CPU over time",
        r"100%┤",
        r"   0┤",
        r" +0:00 ago +now",
    ):
        assert any(re.match(pattern, line) for line in told), (pattern, told)


async def test_a_rescue_that_would_be_refused_is_not_offered() -> None:
    async with SimulatedBackend(speed=0, scenario="no-probes") as backend:
        await backend.advance(10)
        told = "\n".join(await lines(backend.cluster, backend.cluster.migrations[0].vm))
        assert "cannot be guarded or aborted: enable-startup-probes is false" in told
        assert "guard it" not in told and "abort the migration" not in told


@pytest.mark.parametrize(("on_fail", "is_offered"), [(None, True), ("block", False)])
async def test_a_guard_is_offered_only_if_the_timeout_would_restart_the_guest(on_fail, is_offered):
    cluster = migrating(make_cluster(), "web01", "node02")
    vms = tuple(replace(vm, migrate_to_on_fail=on_fail) for vm in cluster.vms)
    told = "\n".join(await lines(replace(cluster, vms=vms), "web01"))
    assert ("guard it" in told) is is_offered
