"""The start of a cluster leaves a VM stopped if starting it could do harm."""

from contextlib import nullcontext, suppress
from functools import partial

import pytest

from backends.clusters.simulated.domains import start_by_hand
from backends.clusters.simulated.probes import config_file
from backends.clusters.simulated.state import GiB
from backends.model.cluster import Constraint, ConstraintKind, VMState
from backends.model.commands import node_commands, resource_commands
from backends.model.errors import Unknown, WorkflowFailed
from backends.model.findings import NO_ANSWER, ProbeResult
from backends.model.record import Life
from backends.model.replace import replace
from backends.model.shutdown import SHUTDOWN, NodeMark, ResourceMark, Stamp
from backends.operations.checks.census import DOMAINS
from backends.operations.workflows.power.edits import list_homes
from backends.operations.workflows.power.shutdown.options import Depth, ShutdownOptions
from backends.operations.workflows.power.shutdown.proposal import propose_shutdown
from backends.operations.workflows.power.start import leftovers
from backends.operations.workflows.power.start.plan import StartOptions
from backends.operations.workflows.power.start.proposal import propose_start
from support.operations.scene import typed
from support.operations.states import NO_LIBVIRT, hold, record, with_node, with_records, with_vm
from support.storage.guest_state import add_local_nvram, show_config_file
from support.storage.replicas import on_drbd, split
from support.workflow_helpers import confirm_and_run, written

ABANDONED = {"cause": "web1", "life": Life.ABANDONED}


@pytest.fixture(autouse=True)
async def shut_down(context):
    await confirm_and_run(await propose_shutdown(context, ShutdownOptions(Depth.GUESTS)))


async def propose(context, **options):
    return await propose_start(context, StartOptions(wait_s=10, **options))


async def start(context, **options):
    await confirm_and_run(await propose(context, **options))


def list_down(backend):
    return {guest.id for guest in backend.world.state.guests.values() if guest.host is None}


async def test_guest_that_already_runs_is_not_started_again_nor_is_its_dependent(backend, context):
    backend.world.guest("web2").after = ("web1",)
    backend.answers["bravo", DOMAINS.name] = ProbeResult(0, "web1\n")
    with pytest.raises(WorkflowFailed, match=r"did not start web1.*web1 has to start first"):
        await start(context)
    assert list_down(backend) == {"web1", "web2"}


async def test_vm_does_not_start_elsewhere_on_a_replica_that_may_be_stale(backend, context):
    on_drbd(backend, "web1", split("alpha"))
    typed(backend, *node_commands.standby("alpha", on=True).argv)
    await backend.advance(5)
    with pytest.raises(WorkflowFailed, match="did not start web1"):
        await start(context)
    assert list_down(backend) == {"web1"}


async def test_vm_does_not_start_where_libvirt_is_down(backend, context):
    backend.show(lambda now: with_node(now, "alpha", **NO_LIBVIRT))
    with pytest.raises(WorkflowFailed, match=r"did not start web1.*libvirt is down"):
        await start(context, without=("alpha",))
    assert list_down(backend) == {"web1"}


async def test_vm_does_not_start_on_storage_that_hangs(backend, context):
    backend.answers["alpha", "missing files"] = NO_ANSWER
    with pytest.raises(WorkflowFailed, match="alpha or its storage is not responding"):
        await start(context)
    assert list_down(backend) == {"web1"}


async def test_vm_starts_once_its_storage_answers(backend, context):
    backend.answers["alpha", "missing files"] = NO_ANSWER
    backend.before_sending("web2", backend.answers.clear)
    await start(context)
    assert not list_down(backend)


async def test_cluster_in_maintenance_mode_is_refused(backend, context):
    backend.show(partial(replace, maintenance=True))
    assert "maintenance mode" in (await propose(context)).refusal


async def test_misspelt_name_is_not_taken_for_a_node_to_do_without(context):
    with pytest.raises(Unknown):
        await propose(context, without=("alpah",))


async def test_vms_that_the_plan_did_not_show_are_not_started(backend, context):
    proposal = await propose(context)
    older = replace(proposal, plan=replace(proposal.plan, homes={"web1": "alpha"}))
    with pytest.raises(WorkflowFailed, match="more VMs than the plan"):
        await confirm_and_run(older)
    assert len(list_down(backend)) == 3


@pytest.mark.parametrize(("at_once", "started"), [(1, 1), (3, 3)])
async def test_start_gives_way_to_a_new_shutdown(backend, context, at_once, started):
    def disable_all(cluster):
        vms = (replace(vm, own_target_role="stopped") for vm in cluster.vms)
        return replace(cluster, vms=tuple(vms))

    backend.show(disable_all)
    with pytest.raises(WorkflowFailed, match="stopped the VMs again"):
        await start(context, at_once=at_once)
    assert len(list_down(backend)) == 3 - started
    assert len(list_homes(backend.cluster)) == 3


async def test_vm_that_does_not_come_up_is_no_success(backend, context):
    backend.world.guest("web1").cannot_start_on = frozenset(backend.world.state.hosts)
    with pytest.raises(WorkflowFailed, match="web1 is not running"):
        await start(context)


async def test_start_ends_at_a_shutdown_that_is_newer_than_its_plan(backend, context):
    proposal = await propose(context)
    newer = ResourceMark("web1", ("alpha",), stamp=Stamp(since="2999-01-01T00:00:00Z"))
    typed(backend, *resource_commands.set_meta("web1", SHUTDOWN, newer.text).argv)
    with pytest.raises(WorkflowFailed, match="a newer shutdown"):
        await confirm_and_run(proposal)
    assert len(list_down(backend)) == 3


async def test_vm_does_not_start_without_its_definition_nor_does_its_dependent(backend, context):
    backend.world.guest("web2").after = ("web1",)
    path = config_file(backend.world.guest("web1"))
    backend.answers["alpha", "missing files"] = ProbeResult(0, path)
    with pytest.raises(WorkflowFailed, match=r"is missing on alpha.*web1 has to start first"):
        await start(context)
    assert list_down(backend) == {"web1", "web2"}


async def test_vm_does_not_overfill_a_node_that_the_plan_did_not_foresee(backend, context):
    proposal = await propose(context)
    for host in backend.world.state.hosts.values():
        host.memory_bytes = 1 << 20
    backend.world.state.hosts["alpha"].standby = True
    await backend.advance(5)
    with pytest.raises(WorkflowFailed, match="too little free memory"):
        await confirm_and_run(proposal)
    assert list_down(backend) == {"web1"}


@pytest.mark.parametrize(
    ("domain", "event", "is_started"),
    [
        ("shop", lambda _: None, True),
        ("shop", lambda backend: start_by_hand(backend.world.state, "shop", "bravo"), False),
        ("shop", lambda backend: backend.cut_off("bravo"), False),
        (
            "web1",
            lambda backend: backend.answers.update({("alpha", "missing files"): NO_ANSWER}),
            False,
        ),
    ],
    ids=["off", "runs elsewhere", "may run elsewhere", "has a resource by now"],
)
async def test_guest_without_a_resource_is_never_started_twice(
    backend, context, domain, event, is_started
):
    typed(backend, *node_commands.mark_for_shutdown(NodeMark("alpha", guests=(domain,))).argv)
    await backend.refresh()
    event(backend)
    with suppress(WorkflowFailed):
        await start(context)
    assert any(each.startswith("virsh") for each in written(backend)) is is_started


@pytest.mark.parametrize(
    ("owner", "vm", "is_reverted"),
    [
        (ABANDONED, {}, True),
        ({**ABANDONED, "life": Life.RUNNING}, {}, False),
        ({**ABANDONED, "cause": "web2"}, {}, False),
        (ABANDONED, {"nodes": ("alpha",)}, False),
        (ABANDONED, {"own_target_role": None}, False),
    ],
)
async def test_only_abandoned_settings_of_stopped_vms_are_reverted(backend, owner, vm, is_reverted):
    cluster = with_records(with_vm(backend.cluster, **vm), hold("web1", **owner))
    assert bool(leftovers._list_edits(cluster)) is is_reverted


async def test_marks_of_a_later_release_start_nothing(backend, context):
    proposal = await propose(context)
    backend.show(lambda now: replace(now, shutdown=replace(now.shutdown, unreadable=("fs",))))
    assert "newer version" in (await propose(context)).refusal
    with pytest.raises(WorkflowFailed, match="newer version"):
        await confirm_and_run(proposal)
    assert len(list_down(backend)) == 3


async def test_boot_starts_no_vm_of_a_planned_shutdown(backend, context):
    await start(context, is_at_boot=True)
    assert len(list_down(backend)) == len(list_homes(backend.cluster)) == 3


async def test_no_vm_starts_while_an_unprobed_node_is_too_busy_to_answer(backend, context):
    backend.show(partial(replace, startup_probes=False))
    backend.cut_off("bravo", timed_out=True)
    with pytest.raises(WorkflowFailed, match="did not start"):
        await start(context)
    assert len(list_down(backend)) == 3


@pytest.mark.parametrize("has_history", [True, False])
@pytest.mark.parametrize(("is_displaced", "down"), [(False, set()), (True, {"web1"})])
async def test_vm_starts_only_on_the_node_that_has_its_uefi_variables(
    backend, context, monkeypatch, is_displaced, down, has_history
):
    if not has_history:  # as after a boot of all nodes
        backend.show(lambda now: with_vm(now, "web1", history=()))
    add_local_nvram(monkeypatch, backend.world, "web1")
    show_config_file(backend.world, "web1")
    proposal = await propose(context)
    backend.world.state.hosts["alpha"].standby = is_displaced
    await backend.advance(5)
    with pytest.raises(WorkflowFailed, match="web1 loses") if down else nullcontext():
        await confirm_and_run(proposal)
    assert list_down(backend) == down


async def test_displaced_vm_does_not_take_the_memory_of_one_that_starts_later(backend, context):
    state = backend.world.state
    for guest in state.guests.values():
        guest.memory_bytes = 20 * GiB
    for host in state.hosts.values():
        host.memory_bytes = 32 * GiB
    proposal = await propose(context, at_once=1)
    state.hosts["alpha"].standby = True
    await backend.advance(5)
    with pytest.raises(WorkflowFailed, match="too little free memory"):
        await confirm_and_run(proposal)
    assert list_down(backend) == {"web1"}


async def test_next_vm_starts_once_the_last_one_runs(backend, context):
    states = []
    backend.before_sending("start web2", lambda: states.append(backend.cluster.vm("web1").state))
    await start(context, at_once=1)
    assert states == [VMState.RUNNING]


async def test_start_gives_way_to_a_shutdown_that_only_renews_the_marks(backend, context):
    marks = backend.cluster.shutdown
    backend.before_sending("start web1", lambda: backend.show(partial(replace, shutdown=marks)))
    with pytest.raises(WorkflowFailed, match="a newer shutdown"):
        await start(context, at_once=1)
    assert list_down(backend) == {"web2", "db-primary"}


async def test_constraint_of_an_abandoned_move_does_not_displace_its_vm(backend):
    moved = Constraint("cli-prefer-web1", "web1", "bravo", ConstraintKind.PREFER)
    move = record("web1", prefers="bravo", life=Life.ABANDONED)
    cluster = with_records(with_vm(backend.cluster, constraints=(moved,)), move)
    assert leftovers._list_edits(cluster)


async def test_vm_does_not_start_on_a_replica_without_data(backend, context):
    on_drbd(backend, "web1", split("alpha").replace("UpToDate", "Inconsistent"))
    alpha = backend.world.state.hosts["alpha"]
    alpha.tells["domains"] = alpha.files[config_file(backend.world.guest("web1"))]
    with pytest.raises(WorkflowFailed, match="did not start web1"):
        await start(context)
    assert list_down(backend) == {"web1"}


async def test_guard_that_the_power_cut_has_ended_does_not_keep_its_vm_down(backend, context):
    guest, guard = backend.world.guest("web1"), hold("web1", **ABANDONED)
    typed(backend, *resource_commands.hold("web1", "web1").argv)
    backend.show(lambda now: with_records(now, guard) if guest.maintenance else now)
    await start(context)
    assert not list_down(backend)
