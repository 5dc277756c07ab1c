"""After a shutdown on battery, the unit of each node starts the cluster with nobody there."""

from __future__ import annotations

import asyncio
import math
import re

import pytest

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs
from backends.clusters.simulated.domains import start_by_hand
from backends.clusters.simulated.probes import config_file
from backends.clusters.simulated.state import FenceDevice, State
from backends.model.power import START_RUN
from backends.model.replace import replace
from backends.operations.workflows.power.start.plan import WAIT_S
from simulation.clusters import by_hand
from simulation.test_power import on_site, shrink_nodes
from simulation.witness import list_settings

ON_BATTERY = "shutdown-cluster --within 5m --yes"
AT_BOOT = "start-cluster --at-boot --wait 2m"


def restore_power(site, *nodes: str) -> None:
    site.world.cut_power()
    for node in nodes or site.state.hosts:
        site.world.boot(node)


def list_online(site) -> set[str]:
    return {host.name for host in site.state.hosts.values() if host.online}


def set_enabled(site, is_enabled: bool) -> None:
    for host in site.state.hosts.values():
        host.cluster_enabled = is_enabled


def list_commands(text: str) -> list[str]:
    return re.findall("`(.*?)`", text)


async def ask_check(site) -> str:
    return (await site.vmferry("check --quick", 2)).output["stdout"]


def hide_definition(site, vm: str) -> dict[str, str]:
    tells = site.state.hosts[site.places()[vm]].tells
    tells["missing files"] = config_file(site.world.guest(vm))
    return tells


@pytest.mark.parametrize("is_enabled", [True, False])
@on_site
async def test_everything_returns_although_a_node_is_late(site, is_enabled):
    set_enabled(site, is_enabled)
    before = site.places(), list_settings(site.state)
    await site.vmferry(ON_BATTERY)
    restore_power(site, "alpha")
    for after_s, node in ((20, "bravo"), (90, "charlie")):
        asyncio.get_running_loop().call_later(after_s, site.world.boot, node)
    await site.vmferry(AT_BOOT)
    assert (site.places(), list_settings(site.state)) == before
    assert not site.state.fenced
    assert {host.cluster_enabled for host in site.state.hosts.values()} == {is_enabled}


@pytest.mark.parametrize(
    ("earlier", "reason"),
    [
        ([], "is not shut down"),
        (["shutdown-cluster --until nodes --yes"], "until someone runs"),
        (["shutdown-cluster --until guests --yes", ON_BATTERY], "until someone runs"),
        ([f"{ON_BATTERY} --until guests", "shutdown-cluster --yes"], "until someone runs"),
    ],
)
@on_site
async def test_other_boots_change_nothing(site, earlier, reason):
    set_enabled(site, False)
    for line in earlier:
        await site.vmferry(line)
    restore_power(site)
    assert reason in (await site.vmferry(AT_BOOT)).last_line
    assert not list_online(site)


@on_site
async def test_missing_node_is_fenced_and_rejoins_when_it_returns(site):
    before = site.places()
    await site.vmferry(ON_BATTERY)
    restore_power(site, "alpha", "bravo")
    assert "without charlie" in (await site.vmferry(AT_BOOT)).last_line
    assert site.places().keys() == before.keys()
    assert [each.node for each in site.state.fenced] == ["charlie"]
    site.world.boot("charlie")
    await site.vmferry(AT_BOOT)
    assert "charlie" in list_online(site)
    assert site.state.hosts["charlie"].cluster_enabled
    assert not site.world.cluster().shutdown


@on_site
async def test_minority_starts_nothing_until_a_repetition_finds_the_others(site):
    before = site.places()
    await site.vmferry(ON_BATTERY)
    restore_power(site, "alpha")
    assert "quorum" in (await site.vmferry(AT_BOOT, 1)).last_line
    assert not list_online(site)
    restore_power(site)
    await site.vmferry(AT_BOOT)
    assert site.places() == before


@on_site
async def test_no_vm_starts_while_a_missing_node_cannot_be_fenced(site):
    await site.vmferry(ON_BATTERY)
    site.state.hosts["charlie"].fence_device = FenceDevice.REFUSES
    restore_power(site, "alpha", "bravo")
    said = (await site.vmferry(AT_BOOT, 1)).last_line
    assert "the fencing of charlie" in said
    assert not site.places()
    steps = ["vmferry confirm-fencing charlie", "vmferry start-cluster --without charlie"]
    assert list_commands(said) == list_commands(await ask_check(site)) == steps


@pytest.mark.parametrize("line", ["start-cluster --at-boot", "start-cluster --yes"])
@on_site
async def test_node_that_is_fenced_during_the_start_is_not_waited_for(site, line):
    before = site.places()
    await site.vmferry(ON_BATTERY)
    restore_power(site)
    began, start = site.state.now, asyncio.create_task(site.vmferry(line))
    while not site.state.hosts["charlie"].pending and not start.done():  # noqa: ASYNC110
        await asyncio.sleep(0.1)
    site.world.kill("charlie")
    assert "without charlie" in (await start).last_line
    assert site.places().keys() == before.keys()
    assert site.state.now - began < WAIT_S / 3


@on_site
async def test_vm_that_fits_nowhere_else_starts_when_its_node_returns(site):
    home = site.places()["db"]
    shrink_nodes(site, 0)
    await site.vmferry(ON_BATTERY)
    restore_power(site, *(node for node in site.state.hosts if node != home))
    assert "too little free memory" in (await site.vmferry(AT_BOOT, 1)).last_line
    site.world.boot(home)
    await site.vmferry(AT_BOOT)
    assert site.places()["db"] == home


@on_site
async def test_start_without_quorum_ends_early_with_steps_that_lead_to_running_vms(
    site, monkeypatch
):
    before, line = site.places(), "start-cluster --without charlie"
    await site.vmferry(ON_BATTERY)
    restore_power(site, "alpha", "bravo")
    began = site.state.now
    with monkeypatch.context() as wait_for_all:
        wait_for_all.setattr(State, "quorum", False)
        ended = await site.vmferry(f"{line} --yes", 1)
        assert site.state.now - began < WAIT_S / 3
        for said in (ended.last_line, await ask_check(site)):
            assert list_commands(said)[1:] == ["corosync-quorumtool -e 2", f"vmferry {line}"]
            assert said.index("the power to charlie is off") < said.index("quorumtool")
        assert not site.places()
    await site.vmferry(f"{line} --yes")
    assert site.places().keys() == before.keys()


@on_site
async def test_health_names_what_a_running_start_waits_for(site):
    def describe() -> tuple[str, list[str]]:
        cluster = replace(site.world.cluster(), power_runs=frozenset({START_RUN}))
        worst = judge_health(cluster, HealthInputs()).worst
        return worst.text.partition(" are waiting for ")[2], [step.command for step in worst.steps][
            -1:
        ]

    await site.vmferry("shutdown-cluster --yes")
    assert describe() == ("images-mount and shared-storage-mount", [])
    site.state.hosts["charlie"].pending = True
    assert describe() == ("Pacemaker on charlie", ["systemctl start pacemaker"])
    set_enabled(site, False)
    restore_power(site, "alpha", "bravo")
    assert describe() == ("charlie", ["vmferry start-cluster --without charlie"])


@on_site
async def test_node_without_pacemaker_joins_but_is_not_enabled(site):
    set_enabled(site, False)
    site.world.stop_pacemaker("charlie")
    site.world.advance(300)
    before = site.places()
    await site.vmferry(ON_BATTERY)
    restore_power(site)
    await site.vmferry(AT_BOOT)
    assert (site.places(), list_online(site)) == (before, {*site.state.hosts})
    assert not site.state.fenced
    assert not site.state.hosts["charlie"].cluster_enabled
    assert not site.world.cluster().shutdown


async def start_half(site) -> None:
    """Leave web1 and app1 to a repetition, in which they can start."""
    set_enabled(site, False)
    tells = hide_definition(site, "web1")
    await site.vmferry(ON_BATTERY)
    restore_power(site)
    await site.vmferry(AT_BOOT, 1)
    assert site.places().keys() == {"db", "web2"}
    del tells["missing files"]


@on_site
async def test_repetition_leaves_out_a_node_that_was_fenced_since(site):
    await start_half(site)
    site.world.kill(node := site.world.cluster().shutdown.resources[0].nodes[0])
    site.world.advance(60)
    site.world.boot(node)
    await site.vmferry(AT_BOOT)
    assert node not in list_online(site)
    assert "web1" in site.places()


@on_site
async def test_repetition_does_not_start_a_cluster_that_an_operator_has_stopped_since(site):
    await start_half(site)
    for node in site.state.hosts:
        site.world.stop_pacemaker(node)
    site.world.advance(300)
    await site.vmferry(AT_BOOT, 1)
    assert not list_online(site)


@pytest.mark.parametrize("has_battery", [True, False])
@on_site
async def test_second_power_cut_during_the_start_forgets_no_vm(site, has_battery):
    before = site.places().keys(), list_settings(site.state)
    await start_half(site)
    if has_battery:
        await site.vmferry(ON_BATTERY)
    restore_power(site)
    await site.vmferry(AT_BOOT)
    assert (site.places().keys(), list_settings(site.state)) == before


@on_site
async def test_resource_that_does_not_start_keeps_no_other_vm_down(site):
    before = site.places()
    await site.vmferry(ON_BATTERY)
    restore_power(site)
    site.state.clones["images"] = frozenset()
    assert "images-mount did not start" in (await site.vmferry(AT_BOOT, 1)).last_line
    assert site.places() == before


@on_site
async def test_guest_without_a_resource_returns_and_an_unmanaged_vm_is_named(site):
    scratch = start_by_hand(site.state, "scratch", "bravo")
    by_hand(site.world, "crm_resource -r db -m -p is-managed -v false")
    settings = list_settings(site.state)
    await site.vmferry(ON_BATTERY)
    restore_power(site)
    assert "db is not running (unmanaged" in (await site.vmferry(AT_BOOT, 1)).last_line
    assert (scratch.host, site.places().keys()) == ("bravo", {"web1", "web2", "app1"})
    assert list_settings(site.state) == settings


@on_site
async def test_cluster_in_maintenance_mode_forms_and_waits_for_the_operator(site):
    before = site.places()
    mode = "crm_attribute --type crm_config --name maintenance-mode"
    by_hand(site.world, f"{mode} --update true")
    await site.vmferry(ON_BATTERY)
    restore_power(site)
    assert "maintenance mode" in (await site.vmferry(AT_BOOT, 1)).last_line
    assert list_online(site) == {*site.state.hosts}
    assert "until someone runs" in (await site.vmferry(AT_BOOT)).last_line
    by_hand(site.world, f"{mode} --delete")
    await site.vmferry("start-cluster --yes")
    assert site.places() == before


@on_site
async def test_only_what_ran_returns_to_a_cluster_that_an_operator_had_shut_down(site):
    await site.vmferry("shutdown-cluster --until guests --yes")
    by_hand(site.world, "crm_resource -r web2 -m -d target-role")
    site.world.advance(60)
    await site.vmferry(ON_BATTERY)
    restore_power(site)
    await site.vmferry(AT_BOOT)
    assert site.places().keys() == {"web2"}
    await site.vmferry("start-cluster --yes")
    assert len(site.places()) == 4


@on_site
async def test_new_shutdown_forgets_only_the_vm_that_was_stopped_on_purpose(site):
    await site.vmferry("shutdown-cluster --until guests --yes")
    for vm in ("db", "web2"):
        by_hand(site.world, f"crm_resource -r {vm} -m -d target-role")
    by_hand(site.world, "crm_resource -r db -m -p target-role -v Stopped")
    site.world.advance(60)
    await site.vmferry("shutdown-cluster --yes", user="bob")
    assert "shut down by bob" in (await site.vmferry("start-cluster --yes")).output["stderr"]
    assert site.places().keys() == {"web1", "web2", "app1"}


@on_site
async def test_mark_of_a_later_release_is_left_alone_but_keeps_no_guest_running(site):
    by_hand(site.world, "crm_resource -r db -m -p vmferry-shutdown -v format=2")
    await site.vmferry(ON_BATTERY)
    assert not site.places()
    restore_power(site)
    assert "a newer version" in (await site.vmferry(AT_BOOT, 4)).last_line
    assert site.world.guest("db").shutdown_mark == "format=2"


@pytest.mark.parametrize("is_enabled", [True, False])
@on_site
async def test_battery_that_ends_early_leaves_nothing_behind(site, is_enabled):
    set_enabled(site, is_enabled)
    before = site.places(), list_settings(site.state)
    site.world.guest("db").shutdown_s = math.inf
    asyncio.get_running_loop().call_later(30, site.world.cut_power)
    await site.vmferry(ON_BATTERY, 1)
    restore_power(site)
    assert site.world.cluster().records
    await site.vmferry(AT_BOOT)
    assert (site.places(), list_settings(site.state)) == before
