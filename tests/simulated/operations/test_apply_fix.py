"""Fixes are refused, interrupted, resumed, or wait for a stop."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal, JournalEntry
from backends.model.cluster import VMState
from backends.model.commands import constraint_commands, op_commands, resource_commands
from backends.model.errors import CommandFailed, Refused, WorkflowFailed
from backends.model.findings import Finding, Fix, Report, State, Topic
from backends.model.plan import Command
from backends.model.replace import replace
from backends.operations.execution import run_proposal
from backends.operations.planning.proposal import Consent, Context
from backends.operations.progress import Stage
from backends.operations.resume import describe, resume
from backends.operations.workflows.fixes.catalog import VmFix, When, vm_fixes
from backends.operations.workflows.fixes.deferred import cancel, due_fixes, waiting
from backends.operations.workflows.fixes.proposal import propose_fixes
from support.operations.acts import apply_fix
from support.operations.scene import boots, typed
from support.waiting import until
from support.workflow_helpers import (
    at,
    carry_out,
    confirm_and_run,
    cut_short,
    failure_of,
    found,
    interrupted,
    unfinished,
    written,
)
from tui.cli.runner.progress import ProgressPrinter
from tui.cli.runner.resume import finish_interrupted

ON_FAIL = {"id": "web1-migrate_to", "name": "migrate_to", "interval": "0s", "on-fail": "block"}
HARMLESS = VmFix(
    "web1",
    (
        op_commands.set_operation("web1", {**ON_FAIL, "timeout": "333s"}),
        op_commands.set_operation(
            "web1",
            {"id": "web1-migrate_from", "name": "migrate_from", "interval": "0s", "timeout": "99s"},
        ),
    ),
    False,
    ("on-fail", "timeout of migrate_from"),
)
TRANSPORT = VmFix(
    "web1",
    (resource_commands.set_parameter("web1", "migration_transport", "tcp"),),
    True,
    ("migration_transport",),
)


@pytest.fixture
async def still() -> AsyncIterator[SimulatedBackend]:
    """Nothing happens but what the test lets happen."""
    async with SimulatedBackend(3, 16, 1, speed=0, scenario="calm") as backend:
        yield backend


def set_role(backend: SimulatedBackend, role: str) -> None:
    typed(backend, *resource_commands.set_meta("web1", "target-role", role).argv)


async def stop(backend: SimulatedBackend) -> None:
    set_role(backend, "Stopped")
    await until(lambda: found(backend, "web1").state is VMState.STOPPED, "web1 stopped")


async def killed(backend: SimulatedBackend, fix: VmFix, journal: Journal) -> None:
    """Killed when its first command had been announced: whether it was sent is not known."""
    await cut_short(at(Stage.FIXING), apply_fix, backend, fix, journal, allow_reboot=True)


def left(backend: SimulatedBackend, journal: Journal) -> JournalEntry:
    (act,) = interrupted(backend, journal)
    return act


def finding(check: str, *told: Command, vm: str = "web1", restarts: bool = False) -> Finding:
    fixes = Fix.of(*told, restarts=restarts)
    return Finding(Topic.RESOURCE, check, State.WARNING, "", vm=vm, fixes=fixes, impact=HARMLESS)


def test_fixes_that_restart_a_vm_are_separate_from_harmless_fixes() -> None:
    allow = resource_commands.set_meta("web1", "allow-migrate", "true")
    report = Report(
        (
            finding("transport", *TRANSPORT.commands, restarts=True),
            finding("leftover constraints", constraint_commands.clear("web1")),
            finding("allow-migrate", allow),
            finding(
                "allow-migrate",
                resource_commands.set_meta("db1", "allow-migrate", "true"),
                vm="db1",
            ),
            Finding(
                Topic.LIBVIRT,
                "sockets",
                State.WRONG,
                "",
                fixes=(Fix(("systemctl …",)),),
                impact=HARMLESS,
            ),
        )
    )
    harmless, restarting = vm_fixes(report, "web1")
    # Once it may move live, what makes it move no longer reboots it.
    assert harmless.commands == (allow, constraint_commands.clear("web1"))
    assert harmless.checks == ("leftover constraints", "allow-migrate")
    assert (restarting.restarts, restarting.when) == (True, When.AT_NEXT_STOP)
    assert [fix.vm for fix in vm_fixes(report)] == ["web1", "web1", "db1"]


async def test_a_read_only_backend_fixes_nothing(journal: Journal) -> None:
    async with SimulatedBackend(3, 16, 1, 60, "calm", read_only=True) as backend:
        assert isinstance(
            await failure_of(carry_out(apply_fix, backend, HARMLESS, journal)), Refused
        )


async def test_a_fix_waits_for_the_migration_of_another_vm(
    backend: SimulatedBackend, journal: Journal
) -> None:
    away = next(n.name for n in backend.cluster.nodes if n.name != found(backend, "web2").node)
    typed(backend, *constraint_commands.move("web2", away).argv)
    await backend.advance(3)
    assert backend.cluster.migrations

    def check(progress) -> None:
        assert not (progress.is_command and backend.cluster.migrations)

    await apply_fix(backend, HARMLESS, journal, report=check)
    assert written(backend)


async def test_fix_that_would_reboot_another_guest_is_refused(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """Without the ban that holds it there the VM falls back cold."""
    legacy = found(backend, "legacy-erp")
    backend.world.guest("legacy-erp").preferences[legacy.node or ""] = 500
    typed(backend, "crm_resource", "--ban", "-r", "legacy-erp", "-N", legacy.node or "")
    moved = until(
        lambda: (
            found(backend, "legacy-erp").node not in (None, legacy.node)
            and found(backend, "legacy-erp").state is VMState.RUNNING
        ),
        "it elsewhere",
    )
    await moved
    fix = VmFix("legacy-erp", (constraint_commands.clear("legacy-erp"),), False, ("constraints",))
    proposal, before = await propose_fixes(Context(backend, journal), [fix]), boots(backend)
    assert proposal.stakes.stopped == ("legacy-erp",)
    assert "legacy-erp" in str(await failure_of(carry_out(run_proposal, proposal, Consent())))
    assert written(backend) == []
    reports = await confirm_and_run(proposal)
    assert "restarted, as confirmed" in reports[-1].text
    assert found(backend, "legacy-erp").node == legacy.node
    assert boots(backend) == {**before, "legacy-erp": before["legacy-erp"] + 1}


async def test_a_preview_that_is_no_longer_true_is_refused(
    backend: SimulatedBackend, journal: Journal
) -> None:
    await stop(backend)
    proposal = await propose_fixes(Context(backend, journal), [TRANSPORT])
    assert proposal.stakes.stopped == ()
    set_role(backend, "Started")
    await until(lambda: found(backend, "web1").state is VMState.RUNNING, "web1 running")
    assert isinstance(await failure_of(confirm_and_run(proposal)), Refused)
    assert written(backend) == [] == unfinished(journal)


async def test_fix_already_in_place_is_not_sent_again(
    backend: SimulatedBackend, journal: Journal
) -> None:
    await carry_out(apply_fix, backend, HARMLESS, journal)
    sent = written(backend)
    assert sent == [str(command) for command in HARMLESS.commands]
    (report,) = await carry_out(apply_fix, backend, HARMLESS, journal)
    assert "already" in report.text
    assert written(backend) == sent


async def test_rejected_fix_closes_its_journal_entry(
    backend: SimulatedBackend, journal: Journal
) -> None:
    start = {"id": "web1-start", "name": "start", "interval": "0s", "timeout": "99s"}
    wrong = VmFix("web1", (op_commands.set_operation("web1", start),), False, ("timeout",))
    assert isinstance(
        await failure_of(carry_out(apply_fix, backend, wrong, journal)), CommandFailed
    )
    assert unfinished(journal) == []


async def test_interrupted_fix_is_resumed(backend: SimulatedBackend, journal: Journal) -> None:
    before = boots(backend)
    await killed(backend, HARMLESS, journal)
    typed(backend, *HARMLESS.commands[0].argv)  # so far it had come
    act = left(backend, journal)
    assert describe(act.intent).startswith("fixing web1 (set on-fail=block timeout=333s")
    await carry_out(resume, backend, act)
    assert written(backend) == [str(HARMLESS.commands[1])]
    vm = found(backend, "web1")
    told = (vm.migrate_to_on_fail, vm.migrate_to_timeout_s, vm.migrate_from_timeout_s)
    assert told == ("block", 333.0, 99.0)
    assert boots(backend) == before
    assert unfinished(journal) == []


async def test_unconfirmed_restart_is_reported(backend: SimulatedBackend, journal: Journal) -> None:
    await killed(backend, HARMLESS, journal)
    await stop(backend)
    set_role(backend, "Started")
    await until(lambda: found(backend, "web1").state is VMState.RUNNING, "web1 running")
    error = await failure_of(carry_out(resume, backend, left(backend, journal)))
    assert isinstance(error, WorkflowFailed) and "web1 was restarted" in str(error)
    assert unfinished(journal) == []


async def test_a_confirmed_restart_is_not_begun_by_a_later_run(
    backend: SimulatedBackend, journal: Journal
) -> None:
    await killed(backend, TRANSPORT, journal)
    error = await failure_of(carry_out(resume, backend, left(backend, journal)))
    assert isinstance(error, WorkflowFailed) and "web1 is running on alpha" in str(error)
    assert written(backend) == [] == unfinished(journal)


async def test_a_confirmed_restart_that_began_is_followed_by_a_later_run(
    backend: SimulatedBackend, journal: Journal
) -> None:
    before = boots(backend)
    await killed(backend, TRANSPORT, journal)
    typed(backend, *TRANSPORT.commands[0].argv)
    reports = await carry_out(resume, backend, left(backend, journal))
    assert "restarted, as confirmed" in reports[-1].text
    assert found(backend, "web1").state is VMState.RUNNING
    assert boots(backend) == {**before, "web1": before["web1"] + 1}
    assert unfinished(journal) == []


async def test_later_run_applies_deferred_fix_to_stopped_vm(
    backend: SimulatedBackend, journal: Journal, capsys: pytest.CaptureFixture[str]
) -> None:
    await carry_out(apply_fix, backend, TRANSPORT, journal)
    await finish_interrupted(backend, journal, ProgressPrinter(as_json=False), yes=True)
    assert capsys.readouterr().err == "migration_transport=tcp on web1: at its next stop\n"
    assert written(backend) == []
    await stop(backend)
    await finish_interrupted(backend, journal, ProgressPrinter(as_json=False), yes=True)
    assert "an earlier run was fixing web1 at its next stop" in capsys.readouterr().err
    assert written(backend) == [str(TRANSPORT.commands[0])]
    assert waiting(journal, backend.cluster) == ()
    assert unfinished(journal) == []


async def test_a_vm_between_a_stop_and_a_start_is_not_at_rest(
    still: SimulatedBackend, journal: Journal
) -> None:
    """What was written now would reach the cluster when the guest has just been started."""
    await carry_out(apply_fix, still, TRANSPORT, journal)
    set_role(still, "Stopped")
    await still.advance(30)
    set_role(still, "Started")
    assert found(still, "web1").state is VMState.STOPPED
    (act,) = interrupted(still, journal)
    (report,) = await carry_out(resume, still, act)
    assert report.text.endswith("at its next stop")
    error = await failure_of(carry_out(apply_fix, still, TRANSPORT, journal))
    assert "restarts web1" in str(error)
    assert written(still) == []
    assert len(waiting(journal, still.cluster)) == 1


async def test_deferred_fix_can_be_cancelled(backend: SimulatedBackend, journal: Journal) -> None:
    await carry_out(apply_fix, backend, TRANSPORT, journal)
    (each,) = waiting(journal, backend.cluster)
    assert waiting(journal, replace(backend.cluster, name="another")) == ()
    assert cancel(journal, each)
    assert not cancel(journal, each)
    await stop(backend)
    assert list(interrupted(backend, journal)) == []
    assert written(backend) == [] == unfinished(journal)


async def test_only_one_of_two_processes_applies_a_deferred_fix(
    backend: SimulatedBackend, journal: Journal, tmp_path: Path
) -> None:
    await carry_out(apply_fix, backend, TRANSPORT, journal)
    await stop(backend)
    async with aclosing(due_fixes(backend, journal)) as acts:
        act = await anext(acts)
        assert not cancel(journal, waiting(journal, backend.cluster)[0])
        assert list(interrupted(backend, Journal(tmp_path / "acts"))) == []
        await carry_out(resume, backend, act)
    assert len(written(backend)) == 1
