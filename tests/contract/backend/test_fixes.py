"""Every backend applies the doctor's fixes."""

from __future__ import annotations

import asyncio
from contextlib import aclosing
from pathlib import Path

from backends.doctor.examine import examine
from backends.journal.store import Journal, JournalEntry
from backends.model.cluster import Cluster, VMState
from backends.model.commands import resource_commands
from backends.model.plan import ActionKind
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.progress import Stage as Step
from backends.operations.resume import resume
from backends.operations.workflows.fixes.catalog import VmFix, When, guests_stopped, vm_fixes
from backends.operations.workflows.fixes.deferred import due_fixes, waiting
from support.operations.acts import apply_fix
from support.stages.stage import Stage
from support.workflow_helpers import carry_out, interrupted, written


async def diagnosis(stage: Stage, vm: str) -> tuple[VmFix, ...]:
    return vm_fixes(await examine(stage.backend), vm)


async def boots(stage: Stage) -> dict[str, int]:
    return {vm.id: await stage.boots(vm.id) for vm in stage.cluster.vms}


async def set_role(stage: Stage, vm: str, role: str) -> None:
    """Somebody else stops or starts it, and waits for that."""
    words = ("--meta", "--set-parameter", "target-role", "--parameter-value", role)
    node = stage.cluster.nodes[0].name
    await stage.outside(node, "crm_resource", "--resource", vm, *words)
    wanted = VMState.STOPPED if role == "Stopped" else VMState.RUNNING

    def there(cluster: Cluster) -> bool:
        found = cluster.vm(vm)
        return found is not None and found.state is wanted and not found.maintenance

    await stage.wait(there, f"{vm} {wanted.value}")


async def test_what_restarts_nothing_is_fixed_in_one_go(stage: Stage, tmp_path: Path) -> None:
    journal = Journal(tmp_path)
    vm, cold = stage.migratable, stage.rebooting
    home, away = stage.home(vm), stage.elsewhere(vm)
    short = f'<op id="{stage.vm(vm).migrate_to_op_id}" timeout="1s"/>'
    await stage.outside(home, "cibadmin", "--modify", "--xml-text", short)
    await stage.outside(home, "crm_resource", "--ban", "--resource", vm, "--node", away)
    await stage.wait(lambda _: stage.vm(vm).constraints, "the ban")
    before = await boots(stage)

    (warm,) = await diagnosis(stage, vm)
    assert {"timeout of migrate_to", "on-fail", "leftover constraints"} <= set(warm.checks)
    assert (warm.restarts, warm.when) == (False, When.NOW)
    (missing,) = await diagnosis(stage, cold)
    assert "allow-migrate" in missing.checks
    for fix in (warm, missing):
        assert await predict_side_effects(stage.backend, fix.commands) == ()
        reports = await carry_out(apply_fix, stage.backend, fix, journal)
        assert reports[-1].stage is Step.DONE
        assert "nothing was restarted" in reports[-1].text

    assert await diagnosis(stage, vm) == ()
    assert stage.vm(vm).constraints == ()
    assert stage.vm(vm).migrate_to_on_fail == "block"
    assert stage.vm(cold).live_migration.possible is True
    # Now that it may migrate, there is more to be said of how.
    for fix in await diagnosis(stage, cold):
        await carry_out(apply_fix, stage.backend, fix, journal)
    assert await diagnosis(stage, cold) == ()
    assert await boots(stage) == before
    assert list(journal.unfinished(stage.cluster)) == []


async def test_a_parameter_waits_for_the_next_stop(stage: Stage, tmp_path: Path) -> None:
    journal, vm = Journal(tmp_path), stage.migratable
    await set_role(stage, vm, "Stopped")
    words = ("--set-parameter", "shutdown_mode", "--parameter-value", "acpi")
    await stage.outside(stage.cluster.nodes[0].name, "crm_resource", "--resource", vm, *words)
    await set_role(stage, vm, "Started")
    before = await boots(stage)

    fix = next(each for each in await diagnosis(stage, vm) if each.restarts)
    assert (fix.checks, fix.when) == (("shutdown_mode",), When.AT_NEXT_STOP)
    predicted = await predict_side_effects(stage.backend, fix.commands)
    assert [(action.kind, action.resource) for action in predicted] == [(ActionKind.RESTART, vm)]
    assert guests_stopped(stage.cluster, fix, predicted) == (vm,)

    for _ in range(2):
        *_, report = await carry_out(apply_fix, stage.backend, fix, journal)
        assert report.text.endswith("at its next stop")
    (waits,) = waiting(journal, stage.cluster)
    assert str(waits) == f"CRM_shutdown_mode=acpi on {vm}: at its next stop"
    assert list(interrupted(stage.backend, journal)) == []
    assert await boots(stage) == before
    assert written(stage.backend) == []

    async with asyncio.TaskGroup() as tasks:
        taking = tasks.create_task(next_of(stage, journal))
        await set_role(stage, vm, "Stopped")
        act = await taking
    reports = await carry_out(resume, stage.backend, act)
    assert "while it was stopped" in reports[-1].text
    assert written(stage.backend) == [str(command) for command in fix.commands]
    assert stage.vm(vm).state is VMState.STOPPED
    assert waiting(journal, stage.cluster) == ()
    assert list(journal.unfinished(stage.cluster)) == []

    await set_role(stage, vm, "Started")
    assert not [each for each in await diagnosis(stage, vm) if each.restarts]
    assert await boots(stage) == {**before, vm: before[vm] + 1}


async def next_of(stage: Stage, journal: Journal) -> JournalEntry:
    async with aclosing(due_fixes(stage.backend, journal)) as acts:
        return await anext(acts)


async def test_a_restart_that_was_confirmed_is_carried_to_its_end(
    stage: Stage, tmp_path: Path
) -> None:
    journal, vm = Journal(tmp_path), stage.rebooting
    before = await boots(stage)
    command = resource_commands.set_parameter(vm, "migration_transport", "libssh2")
    fix = VmFix(vm, (command,), True, ("migration_transport",))
    reports = await carry_out(apply_fix, stage.backend, fix, journal, allow_reboot=True)
    assert "restarted, as confirmed" in reports[-1].text
    assert stage.vm(vm).state is VMState.RUNNING
    assert await boots(stage) == {**before, vm: before[vm] + 1}
    assert list(journal.unfinished(stage.cluster)) == []
