"""The cluster changes while a plan is open. The write protects what is true then, or is refused."""

import asyncio

import pytest

from backends.aio.race import cancel
from backends.clusters.simulated import probes
from backends.model.change import ChangeKind
from backends.model.commands import cib_commands, resource_commands
from backends.model.errors import Refused
from backends.operations.planning.proposal import Context
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.proposal import propose_change
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.evacuation.run import read_last_evacuees
from support.operations.acts import confirm, next_start, planned_move
from support.operations.scene import boots, calm, left_behind, place, rebooted, running_on, typed
from support.waiting import until
from support.workflow_helpers import (
    confirm_and_run,
    failure_of,
    is_copying,
    unfinished,
    written,
)


@pytest.fixture
async def backend():
    async with calm() as cluster:
        before = boots(cluster)
        yield cluster
        await cluster.advance(120)
        assert (rebooted(cluster, before), left_behind(cluster)) == (set(), [])


async def move_by_hand(backend, vm, node):
    typed(backend, "crm_resource", "--move", "-r", vm, "-N", node)
    await backend.advance(90)
    typed(backend, "crm_resource", "--clear", "-r", vm)
    await backend.advance(5)
    assert place(backend, vm) == node


async def stop_by_hand(backend, vms):
    for name in vms:
        typed(backend, *resource_commands.set_meta(name, "target-role", "Stopped").argv)
    await backend.advance(60)


def order_after(backend, first, then):
    backend.world.guest(then).after = (first,)
    backend.world.state.configured()


@pytest.mark.parametrize("way", EvacuationWay)
@pytest.mark.parametrize("planned", [set(), {"web1"}], ids=["empty", "occupied"])
async def test_a_latecomer_survives_its_failed_copy(backend, journal, way, planned):
    await stop_by_hand(backend, running_on(backend, "alpha") - planned)
    proposal = await propose_evacuation(Context(backend, journal), "alpha", way)
    await move_by_hand(backend, "web2", "alpha")
    backend.world.fail_next_migration("web2")
    assert "the migration of web2" in str(await failure_of(confirm_and_run(proposal)))
    assert not backend.cluster.records and not unfinished(journal)


async def test_a_latecomer_leaves_before_the_standby_stops_its_storage(backend, journal):
    await stop_by_hand(backend, running_on(backend, "alpha") - {"web1"})
    proposal = await propose_evacuation(Context(backend, journal), "alpha")
    await move_by_hand(backend, "web2", "alpha")
    evacuation = asyncio.create_task(confirm_and_run(proposal))
    await until(lambda: backend.cluster.node("alpha").standby, "the standby")
    assert not running_on(backend, "alpha") and not backend.cluster.migrations
    assert "2 VMs moved live" in (await evacuation)[-1].text
    evacuees = read_last_evacuees(journal, backend.cluster, "alpha")
    assert {each.vm for each in evacuees} == {"web1", "web2"}


async def test_the_next_start_recovers_a_vm_of_a_later_write(backend, journal):
    await stop_by_hand(backend, running_on(backend, "alpha") - {"web1"})
    proposal = await propose_evacuation(Context(backend, journal), "alpha")
    await move_by_hand(backend, "web2", "alpha")
    backend.world.fail_next_migration("web2")
    evacuation = asyncio.create_task(confirm_and_run(proposal))
    await until(lambda: backend.cluster.migration("web2"), "the migration of web2")
    await cancel(evacuation)
    await backend.advance(120)
    await next_start(backend, journal)
    assert not backend.cluster.records and not unfinished(journal)


@pytest.mark.parametrize("is_during_copy", [False, True])
async def test_a_new_dependent_survives_a_failed_copy(backend, journal, is_during_copy):
    def add_order(progress):
        is_due = is_copying(progress) or not is_during_copy
        if is_due and not backend.world.guest("dns1").after:
            order_after(backend, "web1", "dns1")

    proposal = await planned_move(backend, "web1", "bravo", journal)
    backend.world.fail_next_migration("web1")
    moving = asyncio.create_task(failure_of(confirm(proposal, add_order)))
    await until(lambda: backend.cluster.vm("dns1").maintenance, "the hold of dns1")
    assert not backend.cluster.failures
    await moving
    assert (place(backend, "web1"), place(backend, "dns1")) == ("alpha", "alpha")


async def test_a_new_order_between_vms_that_migrate_together_is_refused(backend, journal):
    await stop_by_hand(backend, running_on(backend, "alpha") - {"web1", "dns1"})
    context = Context(backend, journal)
    proposal = await propose_evacuation(context, "alpha", EvacuationWay.STANDBY)
    order_after(backend, "web1", "dns1")
    assert "web1 would stop dns1" in str(await failure_of(confirm_and_run(proposal)))
    assert not written(backend)
    await confirm_and_run(await propose_evacuation(context, "alpha", EvacuationWay.STANDBY))
    assert not running_on(backend, "alpha")


async def test_a_move_that_can_no_longer_be_protected_is_refused(backend, journal):
    proposal = await planned_move(backend, "web1", "bravo", journal)
    typed(backend, *cib_commands.set_option("enable-startup-probes", "false").argv)
    error = await failure_of(confirm_and_run(proposal))
    assert isinstance(error, Refused) and "enable-startup-probes" in str(error)
    assert not written(backend)


def let_file_name_another_disk(backend, vm):
    state, path = backend.world.state, f"/etc/libvirt/vm/{vm}.xml"
    for host in state.hosts.values():
        xml = probes.list_files(state, host, [path])[path]
        host.files = {path: xml.replace(f"vms/{vm}", "vms/base")}


@pytest.mark.parametrize("kind", [ChangeKind.RESTART, ChangeKind.STOP])
async def test_a_loss_that_arises_just_after_the_plan_is_refused(backend, journal, kind):
    change = plan_change(backend.cluster, kind, "web1")
    proposal = await propose_change(Context(backend, journal), change)
    let_file_name_another_disk(backend, "web1")
    error = await failure_of(confirm_and_run(proposal))
    assert isinstance(error, Refused) and "web1 loses" in str(error)
    assert not written(backend)
