"""Protection for good, and the tuning of a copy."""

from __future__ import annotations

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.commands import constraint_commands, guest_commands
from backends.operations.supervising.rescue.jobs import tune_migration
from support.operations.acts import move, planned_move
from support.operations.scene import boots, rebooted
from support.workflow_helpers import carry_out, found


async def test_a_protected_vm_is_blocked_and_not_restarted_by_a_failure(
    backend: SimulatedBackend, journal: Journal
) -> None:
    await carry_out(move, backend, "web1", "charlie", journal, protect=True)
    assert found(backend, "web1").migrate_to_on_fail == "block"
    before = boots(backend)
    backend.world.fail_next_migration("web1")
    backend.world.execute(constraint_commands.move("web1", "bravo").argv)
    await backend.advance(60)
    assert found(backend, "web1").state.value == "blocked"
    assert not rebooted(backend, before)


async def test_protected_vm_is_not_protected_again(
    backend: SimulatedBackend, journal: Journal
) -> None:
    await carry_out(move, backend, "web1", "charlie", journal, protect=True)
    again = await planned_move(backend, "web1", "bravo", journal, protect=True)
    assert (
        again.work.commands == (await planned_move(backend, "web1", "bravo", journal)).work.commands
    )


async def test_the_allowed_downtime_reaches_the_copy(
    backend: SimulatedBackend, journal: Journal
) -> None:
    vm = found(backend, "web1")
    command = guest_commands.set_downtime(vm.domain or "", vm.node or "", 900)
    reports = await carry_out(tune_migration, backend, journal, "web1", command)
    assert reports[-1].stage.value == "done"
    assert backend.world.guest("web1").downtime_limit_s == 0.9
