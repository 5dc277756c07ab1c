"""Migrations that run at once never get the same port, however the operation starts them."""

import pytest

from backends.clusters.simulated.state import MiB
from backends.model.cluster import Phase
from backends.model.errors import NotPermitted
from backends.model.migration import MigrationPolicy
from backends.operations.planning.proposal import Context
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from support.operations.acts import backlog_of, confirm, planned_move
from support.operations.scene import boots, calm, configured, left_behind, rebooted, running_on
from support.workflow_helpers import written_as_planned

NETWORK = {"migration_network_suffix": "-mig"}
FIXED = NETWORK | {"migrateport": "49200"}
SEVERAL = ("web1", "web2", "dns1")
ONE_BY_ONE = "because two could get the same port"


@pytest.fixture
async def backend():
    async with calm() as cluster:
        before = boots(cluster)
        yield cluster
        assert (rebooted(cluster, before), left_behind(cluster)) == (set(), [])


async def watch_copies(backend, parameters):
    """Set the parameters. Return a report callback, and the URIs of the copies at each report."""
    state, seen = backend.world.state, []
    state.migration_limit = 4
    for guest in state.guests.values():
        guest.migration_parameters = guest.migration_parameters | parameters
        guest.migration_speed_bytes_per_s = guest.memory_bytes // (40 * MiB) * MiB
        guest.dirty_rate_bytes_per_s = 0
        state.touch(guest)
    await backend.refresh()

    def look(_):
        copying = (m.vm for m in backend.cluster.migrations if m.phase is Phase.COPYING)
        routes = (dict(backend.cluster.vm(vm).settings.route) for vm in copying)
        seen.append([route.get("migrateuri") for route in routes])

    return look, seen


async def test_libvirt_picks_the_ports_for_as_long_as_the_moves_last(backend, journal):
    look, seen = await watch_copies(backend, NETWORK)
    before = await configured(backend)
    proposal = await planned_move(backend, SEVERAL, "delta", journal)
    await confirm(proposal, look)
    assert max(map(len, seen)) > 1
    assert {uri for uris in seen for uri in uris} == {"tcp://%n"}
    assert ONE_BY_ONE not in str(proposal.briefing)
    assert await configured(backend) == before


@pytest.mark.parametrize(("parameters", "tune"), [(FIXED, True), (NETWORK, False)])
async def test_moves_that_could_share_a_port_run_one_by_one(backend, journal, parameters, tune):
    look, seen = await watch_copies(backend, parameters)
    proposal = await planned_move(backend, SEVERAL, "delta", journal, MigrationPolicy(tune=tune))
    await backlog_of(proposal).run(look)
    assert max(seen, key=len) == [None]
    assert ONE_BY_ONE in str(proposal.briefing)
    assert written_as_planned(backend) == [*map(str, proposal.work.commands)]


async def test_several_drops_with_one_port_run_one_by_one(backend, journal):
    look, seen = await watch_copies(backend, FIXED)
    drops = [await planned_move(backend, vm, "delta", journal) for vm in SEVERAL]
    await backlog_of(*drops).run(look)
    assert max(map(len, seen)) == 1


@pytest.mark.parametrize("way", list(EvacuationWay))
async def test_an_evacuation_with_one_port_runs_one_by_one(backend, journal, way):
    look, seen = await watch_copies(backend, FIXED)
    proposal = await propose_evacuation(Context(backend, journal), "delta", way, at_once=4)
    await confirm(proposal, look)
    assert max(map(len, seen)) == 1
    assert not running_on(backend, "delta")


async def test_a_standby_warns_if_the_login_may_not_make_the_vms_wait(
    backend, journal, monkeypatch
):
    async def forbid_orders(commands):
        if "Serialize" in str(commands):
            raise NotPermitted("no constraints", fix="log in as root")

    await watch_copies(backend, FIXED)
    monkeypatch.setattr(backend, "require_permission", forbid_orders)
    proposal = await propose_evacuation(Context(backend, journal), "delta", EvacuationWay.STANDBY)
    assert "fail if both get the same port" in str(proposal.briefing.warnings)
    assert ONE_BY_ONE not in str(proposal.briefing)
