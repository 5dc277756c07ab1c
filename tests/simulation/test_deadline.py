"""Shuts a simulated cluster down with a deadline, whatever is in the way."""

from __future__ import annotations

import asyncio
import math

import pytest

from backends.backend import CommandResult
from backends.clusters.simulated import commands
from backends.clusters.simulated.domains import start_by_hand
from backends.doctor.checks.storage.sanlock import STATUS
from backends.model.errors import CommandFailed
from backends.operations.workflows.power.deadline import leases
from simulation.clusters import by_hand
from simulation.test_power import Connection, on_site
from simulation.witness import list_settings

WITHIN_S, FORCE_S = 180, 120
SHUT_DOWN = f"shutdown-cluster --within {WITHIN_S}s --yes --json"


async def shut_down(site, code=0):
    """Return the process, and the guests that did not shut down cleanly."""
    began = site.state.now
    running = [each for each in site.state.all_guests.values() if each.runs_on]
    boots = [each.boots for each in running]
    ended = await site.vmferry(SHUT_DOWN, code)
    assert site.state.now - began < WITHIN_S
    assert not any(host.alive for host in site.state.hosts.values())
    assert [each.boots for each in running] == boots
    assert "a bug" not in ended.output["stdout"]
    return ended, [each.id for each in running if each.clean_boot != each.boots]


def typing(line):
    return lambda site: by_hand(site.world, line)


def begin_endless_copy(site):
    guest = site.state.guests["db"]
    guest.migration_speed_bytes_per_s, guest.migrate_to_timeout_s = 1000, 3600
    by_hand(site.world, "crm_resource --ban -r db")
    site.world.advance(5)
    assert site.world.cluster().migrations


def miss_first_press(site):
    site.state.guests["db"].booted_at = site.state.now + 30


def outlast_stop_timeout(site):
    guest = site.state.guests["db"]
    guest.stop_timeout_s, guest.shutdown_s = 20, 100


def lengthen_chain(site):
    site.state.guests["app1"].shutdown_s = 100
    site.state.guests["web1"].shutdown_s = 50


OBSTACLES = {
    "maintenance mode": typing("crm_attribute -n maintenance-mode -v true"),
    "unmanaged": typing("crm_resource -r db -m -p is-managed -v false"),
    "held dependent": typing("crm_resource -r app1 -m -p maintenance -v true"),
    "paused": typing("virsh suspend db"),
    "no resource": lambda site: start_by_hand(site.state, "scratch", "bravo"),
    "libvirt down": lambda site: site.world.stop_libvirt(site.places()["db"]),
    "Ceph": lambda site: site.state.hosts["bravo"].tells.update(processes="7 ceph-osd ceph-osd\n"),
    "copy": begin_endless_copy,
    "booting": miss_first_press,
    "short stop timeout": outlast_stop_timeout,
    "long chain": lengthen_chain,
}


@pytest.mark.parametrize("obstacle", OBSTACLES)
@on_site
async def test_every_guest_shuts_down_cleanly_despite(site, obstacle):
    OBSTACLES[obstacle](site)
    ended, unclean = await shut_down(site)
    assert unclean == ended.events("done")[0]["forced"] == []
    assert not site.state.fencing
    assert not site.world.cluster().records


@on_site
async def test_healthy_cluster_does_not_use_up_its_time_and_starts_as_it_was(site):
    began, before = site.state.now, (site.places(), list_settings(site.state))
    await shut_down(site)
    assert site.state.now - began < 30
    for node in site.state.hosts:
        site.world.boot(node)
    await site.vmferry("start-cluster --yes")
    assert (site.places(), list_settings(site.state)) == before


@on_site
async def test_guest_is_forced_only_when_its_time_is_up_and_is_named(site):
    began, site.state.guests["app1"].shutdown_s = site.state.now, math.inf
    ended, unclean = await shut_down(site)
    assert site.state.now - began > FORCE_S
    assert unclean == ended.events("done")[0]["forced"] == ["app1"]
    assert "app1 had to be forced off" in ended.events("progress")[-1]["text"]


@on_site
async def test_guest_that_its_agent_destroys_is_named_too(site):
    guest = site.state.guests["db"]
    guest.parameters = guest.started_with = {"force_stop": "true"}
    ended, unclean = await shut_down(site)
    assert unclean == ended.events("done")[0]["forced"] == ["db"]


async def hang(*_):
    await asyncio.Event().wait()


async def fail(*_):
    raise CommandFailed("crm_simulate has crashed")


@pytest.mark.parametrize(
    ("method", "fault"), [("simulate", hang), ("simulate", fail), ("with_domains", hang)]
)
@on_site
async def test_shutdown_does_without_its_plan(site, monkeypatch, method, fault):
    monkeypatch.setattr(Connection, method, fault)
    assert (await shut_down(site))[1] == []


@on_site
async def test_connection_that_hangs_is_given_up_in_time(site, monkeypatch):
    monkeypatch.setattr(Connection, "open", hang)
    began = site.state.now
    await site.vmferry(SHUT_DOWN, 3)
    assert site.state.now - began < WITHIN_S


@on_site
async def test_dead_node_is_named_and_holds_nothing_up(site):
    site.world.stop_pacemaker("bravo")
    site.world.advance(60)
    site.world.kill("bravo")
    ended, unclean = await shut_down(site)
    assert (unclean, ended.events("done")[0]["silent_nodes"]) == ([], ["bravo"])


@on_site
async def test_guest_that_cannot_be_ended_keeps_its_storage(site, monkeypatch):
    start_by_hand(site.state, "scratch", "bravo")
    monkeypatch.setitem(commands._COMMANDS, "virsh", lambda *_: CommandResult(1))
    ended = await site.vmferry(f"{SHUT_DOWN} --until pacemaker", 1)
    assert ended.events("failed")[0]["still_running"] == ["scratch"]
    assert site.has_storage()


@on_site
async def test_pacemaker_stays_enabled_if_no_mark_can_be_written(site, monkeypatch):
    for host in site.state.hosts.values():
        host.cluster_enabled = True
    monkeypatch.setitem(commands._COMMANDS, "crm_attribute", lambda *_: CommandResult(1))
    assert (await shut_down(site))[1] == []
    assert all(host.cluster_enabled for host in site.state.hosts.values())


@on_site
async def test_sanlock_leaves_its_lockspace_between_guests_and_storage(site, monkeypatch):
    seen = []

    def leave(_state, words, node):
        seen.append((node, words[-1], site.places(), site.has_storage()))
        return CommandResult(0)

    lockspace = "disks:1:/srv/images/leases:0"
    site.state.hosts["bravo"].tells[STATUS.name] = f"s {lockspace}\n"
    monkeypatch.setattr(leases, "list_mounts_without_sanlock", lambda _: {"fs": "/srv/images"})
    monkeypatch.setitem(commands._COMMANDS, "sanlock", leave)
    await shut_down(site)
    assert seen == [("bravo", lockspace, {}, True)]


@on_site
async def test_guest_shuts_down_although_pacemaker_runs_nowhere(site):
    for node in site.state.hosts:
        site.world.stop_pacemaker(node)
    site.world.advance(120)
    start_by_hand(site.state, "scratch", "bravo")
    ended, unclean = await shut_down(site)
    assert unclean == []
    assert "not recorded in the CIB" in ended.events("progress")[-1]["text"]
