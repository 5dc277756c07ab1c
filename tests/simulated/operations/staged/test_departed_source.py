"""A VM is recovered while its history shows it on a node where Pacemaker has stopped."""

import pytest

from backends.clusters.simulated import operations
from backends.model.commands import constraint_commands
from backends.model.errors import NotPermitted, WorkflowFailed
from backends.model.findings import NO_ANSWER
from backends.operations.checks.census import PROCESSES
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.rescue import propose_rescue
from support.operations.scene import typed
from support.operations.states import with_vm
from support.waiting import until
from support.workflow_helpers import confirm_and_run, found, written


@pytest.fixture
async def guest(backend):
    """Block web1 by a failed migration, and let alpha leave once the recovery has begun."""
    world, guest = backend.world, backend.world.guest("web1")
    guest.on_fail, guest.migration_speed_bytes_per_s = "block", guest.memory_bytes // 10
    world.fail_next_migration("web1")
    typed(backend, *constraint_commands.move("web1", "bravo").argv)
    await until(lambda: found(backend, "web1").failed, "the failure")
    backend.before_sending(
        "remove the constraint that moved", lambda: world.stop_pacemaker("alpha")
    )
    return guest


@pytest.fixture
def dead_guest(backend, guest):
    operations.end_domain(backend.world.state, guest, "alpha")
    return guest


async def recover(context):
    await confirm_and_run(await propose_rescue(context, "web1", RescueMode.RECOVER))


def is_held_on_alpha(backend):
    vm = found(backend, "web1")
    return vm.maintenance and vm.nodes == ("alpha",) and not backend.world.state.fencing


async def test_dead_guest_starts_elsewhere_without_a_fencing(backend, context, dead_guest):
    await recover(context)
    assert dead_guest.runs_on in (("bravo",), ("charlie",))
    assert not backend.world.state.fencing


async def test_history_of_a_running_guest_stays(backend, context, guest):
    with pytest.raises(WorkflowFailed, match="may still be running on alpha"):
        await recover(context)
    assert is_held_on_alpha(backend)


async def test_history_stays_if_the_node_lists_no_processes(backend, context, dead_guest):
    backend.answers["alpha", PROCESSES.name] = NO_ANSWER
    with pytest.raises(WorkflowFailed, match="may still be running on alpha"):
        await recover(context)
    assert is_held_on_alpha(backend)


async def test_history_stays_if_the_guest_is_back_just_before_the_deletion(
    backend, context, guest, monkeypatch
):
    async def have_no_doubt(*_):
        return ()

    location = "backends.operations.supervising.rescue.location"
    monkeypatch.setattr(f"{location}.nodes_in_doubt", have_no_doubt)
    with pytest.raises(WorkflowFailed, match="fence alpha"):
        await recover(context)
    assert is_held_on_alpha(backend)


async def test_history_stays_if_the_name_of_the_domain_is_not_known(backend, context, guest):
    guest.domain = "shop"
    backend.show(lambda now: with_vm(now, domain=None))
    with pytest.raises(WorkflowFailed, match="may still be running on alpha"):
        await recover(context)
    assert is_held_on_alpha(backend)


async def test_denied_deletion_ends_the_recovery_after_two_probes(backend, context, dead_guest):
    def deny():
        raise NotPermitted("this login may not change the cluster")

    backend.before_sending("--delete-all", deny)
    with pytest.raises(WorkflowFailed, match="web1 was last seen on alpha and stays"):
        await recover(context)
    assert is_held_on_alpha(backend)
    assert sum("--refresh" in command for command in written(backend)) == 2
