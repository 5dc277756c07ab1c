"""What vmferry has done is listed, and taken back with the values that were there before."""

from __future__ import annotations

import pytest

from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.change import ChangeKind
from backends.model.cluster import VMState
from backends.operations.planning.proposal import Context
from backends.operations.undo import past_actions, propose_undo
from simulated.operations.test_changes import make
from support.operations.acts import move
from support.operations.scene import boots, calm, configured, rebooted
from support.workflow_helpers import carry_out, confirm_and_run, found


async def undo(backend: Backend, journal: Journal) -> None:
    past = past_actions(journal, backend.cluster)[0]
    await confirm_and_run(await propose_undo(Context(backend, journal), past))


@pytest.mark.parametrize(
    ("kind", "name"),
    [
        (ChangeKind.STOP, "web1"),
        (ChangeKind.START, "staging"),
        (ChangeKind.MAINTENANCE, "web1"),
        (ChangeKind.UNMANAGE, "web1"),
        (ChangeKind.NODE_MAINTENANCE, "alpha"),
        (ChangeKind.CLUSTER_MAINTENANCE, ""),
        (ChangeKind.BAN, "legacy-erp"),
        (ChangeKind.PREFER, "web1"),
        (ChangeKind.STOP, "shared-storage"),
    ],
)
async def test_the_values_from_before_are_restored(
    kind: ChangeKind, name: str, journal: Journal
) -> None:
    async with calm() as backend:
        before, homes = await configured(backend), places(backend)
        await make(backend, kind, name, journal)
        await undo(backend, journal)
        assert await configured(backend) == before
        if places(backend) != homes:
            await undo(backend, journal)
        assert places(backend) == homes
        assert past_actions(journal, backend.cluster) == ()


def places(backend: Backend) -> dict[str, str | None]:
    return {vm.id: vm.node for vm in backend.cluster.vms}


async def test_vms_that_were_moved_together_move_back_together(journal: Journal) -> None:
    async with calm() as backend:
        before, homes = boots(backend), places(backend)
        assert len({homes["web1"], homes["web2"], "charlie"}) == 3
        await carry_out(move, backend, ["web1", "web2"], "charlie", journal)
        [past] = past_actions(journal, backend.cluster)
        assert past.what == "moving web1 and web2 to charlie"
        await undo(backend, journal)
        assert (places(backend), rebooted(backend, before)) == (homes, set())
        assert past_actions(journal, backend.cluster) == ()


async def test_actions_of_the_same_second_are_listed_in_their_order(journal: Journal) -> None:
    async with calm() as backend:
        names = [vm.id for vm in backend.cluster.vms if vm.managed][:6]
        for name in names:
            await make(backend, ChangeKind.UNMANAGE, name, journal)
        assert [each.change.vm for each in past_actions(journal, backend.cluster)] == names[::-1]


async def test_a_reboot_cannot_be_undone_and_says_why(journal: Journal) -> None:
    async with calm() as backend:
        await make(backend, ChangeKind.RESTART, "web1", journal)
        [past] = past_actions(journal, backend.cluster)
        assert (past.what, past.change) == ("restarting web1", None)
        assert "memory" in past.why_not


async def test_move_is_undone_by_a_move_back(journal: Journal) -> None:
    async with calm() as backend:
        before = boots(backend)
        await carry_out(move, backend, "web1", "bravo", journal)
        [past] = past_actions(journal, backend.cluster)
        assert (*past.moves, past.command) == (("web1", "alpha"), "vmferry migrate web1 alpha")
        assert rebooted(backend, before) == set()


async def test_action_that_a_colleague_reverted_is_not_undone_again(journal: Journal) -> None:
    async with calm() as backend:
        await make(backend, ChangeKind.STOP, "web1", journal)
        role = ("--meta", "--delete-parameter", "target-role")
        backend.world.execute(("crm_resource", "--resource", "web1", *role))
        async for cluster in backend.states():
            if found(backend, "web1").state is VMState.RUNNING and not cluster.busy_resources:
                break
        [past] = past_actions(journal, backend.cluster)
        assert past.change is None and past.why_not


async def test_a_ban_that_a_move_has_removed_is_set_again(journal: Journal) -> None:
    async with calm() as backend:
        await make(backend, ChangeKind.BAN, "web1", journal, node="charlie", lifetime_s=86400)
        before = found(backend, "web1").constraints
        await carry_out(move, backend, "web1", "charlie", journal)
        assert not found(backend, "web1").constraints
        await undo(backend, journal)
        await undo(backend, journal)
        assert found(backend, "web1").constraints == before
        await undo(backend, journal)
        assert past_actions(journal, backend.cluster) == ()
