"""A failed or aborted migration ends with a true sentence that says where the guest runs."""

import pytest

from backends.analysis.moves.ending import BrokenMove, describe_ending
from backends.model.cluster import NodeState, VMState
from backends.model.commands import resource_commands
from backends.model.migration import MigrationPolicy
from backends.model.replace import replace
from support.cli.scene import calm as calm_cluster
from support.operations.acts import planned_move
from support.operations.scene import calm
from support.workflow_helpers import confirm_and_run, failure_of
from widgets.base.marks import GUARDED, state_mark

FAILED = BrokenMove("web1", "alpha", has_failed=True, was_unharmed=True)


def with_web1(**facts):
    cluster = calm_cluster().world.cluster()
    vms = tuple(replace(vm, **facts) if vm.id == "web1" else vm for vm in cluster.vms)
    return replace(cluster, vms=vms)


@pytest.mark.parametrize(
    ("facts", "sentence"),
    [
        ({}, "web1 is still running on alpha."),
        ({"node": "bravo", "nodes": ("bravo",)}, "web1 is running on bravo."),
        ({"maintenance": True}, "web1 is still running on alpha, in maintenance mode."),
        ({"state": VMState.PAUSED}, "web1 is paused on alpha."),
        ({"state": VMState.STOPPED, "node": None, "nodes": ()}, "web1 is not running."),
        ({"missing": True}, "It is not known whether web1 is running."),
        ({"state": VMState.FAILED}, "It is not known whether web1 is running."),
        ({"found_on": ("alpha", "bravo")}, "web1 is active on both alpha and bravo."),
    ],
)
def test_a_guest_is_called_running_only_if_it_is(facts, sentence):
    assert describe_ending(with_web1(**facts), [FAILED]) == f"Migration failed. {sentence}"


def test_a_guest_on_a_silent_node_is_not_called_running():
    cluster = with_web1()
    nodes = tuple(replace(each, state=NodeState.UNCLEAN) for each in cluster.nodes)
    assert "running" not in describe_ending(replace(cluster, nodes=nodes), [FAILED])


def test_only_a_vm_that_vmferry_holds_is_shown_as_guarded_instead_of_blocked():
    blocked = with_web1(state=VMState.BLOCKED).vm("web1")
    held = replace(blocked, own_maintenance=resource_commands.HELD)
    assert state_mark(held) == GUARDED
    assert state_mark(replace(blocked, own_maintenance="true")).word == "blocked"
    assert state_mark(replace(held, missing=True)).word == "blocked"


async def test_an_unprotected_guest_is_said_to_be_restarted(journal):
    async with calm() as backend:
        policy = MigrationPolicy(protect=False)
        proposal = await planned_move(backend, "web1", "bravo", journal, policy)
        backend.world.fail_next_migration("web1")
        backend.world.guest("web1").on_fail = None
        error = await failure_of(confirm_and_run(proposal))
        node = backend.cluster.vm("web1").node
        assert error.ending.endswith(f"web1 was restarted, and is now running on {node}.")


async def test_a_copy_that_is_given_up_ends_as_aborted(journal):
    async with calm() as backend:
        proposal = await planned_move(backend, "web1", "bravo", journal)
        backend.world.guest("web1").dirty_rate_bytes_per_s = 64e12
        error = await failure_of(confirm_and_run(proposal))
        assert "was aborted after" in error.what
        assert error.ending == "Aborted. web1 is still running on alpha."
