"""The start of a cluster gets no node fenced that is about to join, and no guest stopped."""

import asyncio
import time

import pytest

from backends.model.errors import CommandFailed, VmferryError, WorkflowFailed
from backends.model.findings import NO_ANSWER, ProbeResult
from backends.model.power import SHUTDOWN_RUN
from backends.model.replace import replace
from backends.model.shutdown import NodeMark, Shutdown, Stamp
from backends.operations.checks.census import DOMAINS
from backends.operations.workflows.power.deadline.outcome import ShutdownResult
from backends.operations.workflows.power.deadline.proposal import propose_in_time
from backends.operations.workflows.power.shutdown.options import Depth, ShutdownOptions
from backends.operations.workflows.power.start import at_boot
from backends.operations.workflows.power.start.plan import StartOptions
from backends.operations.workflows.power.start.proposal import propose_start
from backends.pacemaker.quorum import QUORUM
from support.operations.states import UNCLEAN, with_node
from support.workflow_helpers import confirm_and_run, written

COROSYNC, PACEMAKER = "systemctl start corosync", "systemctl start pacemaker"
TWO_MEMBERS = ProbeResult(0, "Quorum: 2\n  1  1 alpha (local)\n  2  1 bravo\n")
both_ways = pytest.mark.parametrize("is_at_boot", [False, True])


@pytest.fixture(autouse=True)
async def shut_down(backend, context):
    options = ShutdownOptions(Depth.PACEMAKER, within_s=120)
    await confirm_and_run(await propose_in_time(context, options, ShutdownResult()))
    await backend.advance(5)


async def start(context, is_at_boot=False):
    options = StartOptions(wait_s=15, is_at_boot=is_at_boot)
    return await confirm_and_run(await propose_start(context, options))


def count_running(backend):
    return sum(guest.host is not None for guest in backend.world.state.guests.values())


async def time_until_pacemaker(context, is_at_boot):
    """Run a start until it comes to Pacemaker, and return the seconds on the virtual clock."""
    began = time.monotonic()
    starting = asyncio.create_task(start(context, is_at_boot))
    context.backend.before_sending(PACEMAKER, starting.cancel)
    with pytest.raises(asyncio.CancelledError):
        await starting
    return time.monotonic() - began


@both_ways
@pytest.mark.parametrize("answer", [TWO_MEMBERS, NO_ANSWER])
async def test_pacemaker_starts_once_corosync_has_all_nodes(backend, context, answer, is_at_boot):
    backend.answers["alpha", QUORUM.name] = answer
    asyncio.get_running_loop().call_later(11, backend.answers.clear)
    assert 10 < await time_until_pacemaker(context, is_at_boot) < 20


async def test_pacemaker_waits_for_corosync_on_a_busy_node(backend, context):
    backend.before_sending(COROSYNC, lambda: backend.cut_off("alpha", timed_out=True))
    asyncio.get_running_loop().call_later(11, backend.failures.clear)
    assert 10 < await time_until_pacemaker(context, is_at_boot=True) < 20


async def test_start_at_boot_does_not_wait_for_corosync_on_a_lost_node(backend, context):
    backend.before_sending(COROSYNC, lambda: backend.cut_off("alpha"))
    assert await time_until_pacemaker(context, is_at_boot=True) < 10


@pytest.mark.parametrize(("answer", "is_at_boot"), [(TWO_MEMBERS, True), (NO_ANSWER, False)])
async def test_wait_for_corosync_ends(backend, context, answer, is_at_boot):
    backend.answers["alpha", QUORUM.name] = answer
    await start(context, is_at_boot)
    assert count_running(backend) == 3
    assert all(host.cluster_enabled for host in backend.world.state.hosts.values())


@pytest.mark.parametrize("is_silent", [False, True])
async def test_start_says_if_corosync_could_not_be_checked(backend, context, is_silent):
    if is_silent:
        backend.answers["alpha", QUORUM.name] = NO_ANSWER
    notes = [each.text for each in await start(context) if each.is_note]
    assert any("whether corosync connects" in text for text in notes) is is_silent


async def test_operator_decides_about_a_node_that_corosync_does_not_reach(backend, context):
    backend.answers["alpha", QUORUM.name] = TWO_MEMBERS
    with pytest.raises(WorkflowFailed, match="could fence"):
        await start(context)
    assert PACEMAKER not in written(backend)


async def test_pacemaker_does_not_start_if_a_node_has_gone_away_again(backend, context):
    backend.before_sending(COROSYNC, lambda: backend.cut_off("bravo"))
    with pytest.raises(WorkflowFailed, match="waiting for bravo"):
        await start(context)
    assert PACEMAKER not in written(backend)


async def test_pacemaker_does_not_start_if_corosync_fails_on_a_node(backend, context):
    def fail():
        raise CommandFailed("the job has failed")

    backend.before_sending(COROSYNC, fail)
    with pytest.raises(VmferryError, match="the job has failed"):
        await start(context)
    assert PACEMAKER not in written(backend)


async def test_start_at_boot_waits_for_a_late_node(backend, context):
    backend.cut_off("bravo")
    asyncio.get_running_loop().call_later(11, backend.failures.clear)
    assert await time_until_pacemaker(context, is_at_boot=True) > 10


@pytest.mark.parametrize(("silent", "is_at_boot"), [(["bravo"], False), (["alpha", "bravo"], True)])
async def test_nothing_starts_with_too_few_nodes(backend, context, silent, is_at_boot):
    for node in silent:
        backend.cut_off(node)
    with pytest.raises(WorkflowFailed, match="bravo"):
        await start(context, is_at_boot)
    assert COROSYNC not in written(backend)


@both_ways
async def test_nothing_starts_while_vms_run_under_an_older_cib(backend, context, is_at_boot):
    async def find_missed_shutdown():
        return "bravo"

    backend.find_missed_shutdown = find_missed_shutdown
    with pytest.raises(VmferryError, match="missed the shutdown"):
        await start(context, is_at_boot)
    assert COROSYNC not in written(backend)


async def test_start_at_boot_gives_way_to_a_running_shutdown(backend, context):
    def begin_shutdown():
        backend.show(lambda now: replace(now, power_runs=(SHUTDOWN_RUN,)))

    backend.before_sending(COROSYNC, begin_shutdown)
    with pytest.raises(WorkflowFailed, match="still running"):
        await start(context, is_at_boot=True)
    assert PACEMAKER not in written(backend)


@both_ways
@pytest.mark.parametrize("step", [PACEMAKER, "start storage"])
async def test_no_vm_starts_while_a_node_is_unclean(backend, context, step, is_at_boot):
    backend.before_sending(step, lambda: backend.show(lambda c: with_node(c, "bravo", **UNCLEAN)))
    with pytest.raises(WorkflowFailed, match="bravo"):
        await start(context, is_at_boot)
    assert count_running(backend) == 0
    assert backend.cluster.shutdown.stamp.is_resumed is (step != PACEMAKER)


async def test_start_at_boot_enables_no_vm_in_maintenance_mode(backend, context):
    backend.show(lambda now: replace(now, maintenance=True))
    with pytest.raises(WorkflowFailed, match="maintenance mode"):
        await start(context, is_at_boot=True)
    assert all(vm.is_disabled for vm in backend.cluster.vms)
    assert not backend.cluster.shutdown.starts_by_itself


def hide_storage(backend):
    """Show the storage as inactive, whatever Pacemaker does."""

    def hide(cluster):
        resources = (replace(each, roles=()) for each in cluster.resources)
        return replace(cluster, resources=tuple(resources))

    backend.show(hide)


async def test_no_vm_starts_without_the_storage_even_if_no_order_says_so(backend, context):
    hide_storage(backend)
    with pytest.raises(WorkflowFailed, match="waiting for"):
        await start(context)
    assert count_running(backend) == 0


async def test_boot_waits_for_the_storage_and_then_starts_only_vms_that_need_none(backend, context):
    backend.configure("constraints", '<rsc_order id="o" first="shared-storage-mount" then="web2"/>')
    hide_storage(backend)
    moments = []
    for step in ("start storage", "start web1"):
        backend.before_sending(step, lambda: moments.append(time.monotonic()))
    with pytest.raises(WorkflowFailed, match="has to start first"):
        await start(context, is_at_boot=True)
    assert count_running(backend) == 2 and moments[1] - moments[0] >= 15


async def test_next_boot_tries_a_vm_that_has_waited_but_none_that_was_refused(backend, context):
    backend.answers["bravo", DOMAINS.name] = ProbeResult(0, "web1\n")
    backend.answers["charlie", "missing files"] = NO_ANSWER
    with pytest.raises(WorkflowFailed, match=r"did not start web1.*did not start db-primary"):
        await start(context, is_at_boot=True)
    assert at_boot.list_reserved(backend.cluster) == ["web1"]


async def test_boot_leaves_a_node_outside_that_may_not_join(backend, context, monkeypatch):
    monkeypatch.setattr(at_boot, "may_join", lambda _cluster, name, _boot_ids: name != "bravo")
    await time_until_pacemaker(context, is_at_boot=True)
    assert written(backend).count(COROSYNC) == 2


@both_ways
async def test_nothing_starts_if_a_late_node_knows_of_a_newer_shutdown(
    backend, context, is_at_boot
):
    async def read_newer_cib():
        marks = Shutdown(nodes=(NodeMark("bravo", stamp=Stamp(since="2999-01-01T00:00:00Z")),))
        backend.show(lambda now: replace(now, shutdown=marks))

    backend.refresh_saved = read_newer_cib
    with pytest.raises(WorkflowFailed, match="a newer shutdown"):
        await start(context, is_at_boot)
    assert COROSYNC not in written(backend)
