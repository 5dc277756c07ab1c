"""Find out which job libvirt runs on a domain, and end or tune it if it is a migration.

A domain has one job at a time. `virsh domjobabort` ends that job, whatever it is. If a migration
waits for a backup, this ends the backup, and the migration begins (libvirt 9.0).
"""

from __future__ import annotations

import asyncio
import re
import time

from msgspec import Struct

from backends.analysis.moves.exclusions import is_lost
from backends.analysis.op_history import last_operation
from backends.backend import Backend
from backends.journal.intents import RescueIntent
from backends.journal.store import Journal
from backends.model.cluster import LOST, VM, Cluster
from backends.model.commands import guest_commands
from backends.model.errors import CommandFailed, Refused, TimedOut, Unreachable, WorkflowFailed
from backends.model.findings import Probe
from backends.model.plan import Command
from backends.model.text import with_reason
from backends.operations.progress import ProgressCallback, Stage
from backends.operations.sending.run import Run, start_run
from backends.operations.states import require_vm
from backends.operations.supervising.rescue.connections import (
    close_dead_connections,
    is_stuck,
)
from backends.operations.supervising.rescue.mode import RescueMode

MIGRATION_OUT = "Outgoing migration"
NO_JOB = "None"
NO_DOMAIN = "failed to get domain"
"""What virsh prints if the domain is not on that node."""
ASK_AGAIN_S = 1.0
ABORT_AGAIN_S = 3.0
"""How long a job may outlast an abort that libvirt has accepted, before it gets another."""
REPORT_EVERY_S = 15.0
OVERDUE_S = 300.0
"""How long Pacemaker may report `migrate_to` as pending beyond its timeout, as during a fencing."""
_LINE = re.compile(r"^(Job type|Operation|Data remaining):\s*(.*?)\s*$", re.MULTILINE)


class Job(Struct, frozen=True):
    """What libvirt is doing with a domain, according to `virsh domjobinfo`."""

    kind: str | None
    """The name of the operation, or `NO_JOB`. `None` if there was no answer."""
    error: str = ""
    """Why there was no answer."""
    remaining: str | None = None
    """The data that is still to be sent, such as `1.5 GiB`."""


async def ask_job(backend: Backend, node: str, domain: str) -> Job:
    """Return the domain's job on that node. The request takes the same path as an abort."""
    probe = Probe.of(f"job {domain}", *guest_commands.VIRSH, "domjobinfo", domain)
    facts = await backend.collect(node, [probe])
    if facts.error is not None:
        return Job(None, facts.error)
    output = facts.outputs.get(probe.name)
    if output is None or not output.answered:
        return Job(None, "virsh did not respond in time")
    found = dict(_LINE.findall(output.stdout))
    if not output.ok or "Job type" not in found:
        said = " ".join(output.stderr.split())
        return Job(None, said or f"virsh exited with {output.exit_status}")
    if found["Job type"] == NO_JOB:
        return Job(NO_JOB)
    return Job(found.get("Operation", MIGRATION_OUT), remaining=found.get("Data remaining"))


async def require_job_control(backend: Backend, vm: VM, source: str) -> None:
    """Raise `Refused` if libvirt on the source does not answer this login, unless that is because
    the migration is stuck in its connections."""
    job = await ask_job(backend, source, vm.domain or vm.id)
    if vm.domain is not None and NO_DOMAIN in job.error:
        raise Refused("the guest has already switched over: let the migration finish")
    if job.kind is None and not await is_stuck(backend, vm, source):
        raise Refused(
            (
                f"virsh on {source} does not show the migration of {vm.id}, so it could not be "
                f"cancelled there: {job.error}"
            ),
            fix="log in as root or use --sudo; nothing was changed",
        )


async def end_copy(run: Run, vm: VM, source: str) -> None:
    """Abort the migration out of `source` as soon as libvirt has begun it, and again until it has
    ended. If its target no longer answers, close its connections instead. Raises `WorkflowFailed`
    if the migration is still pending long after its timeout."""
    run = run.about(vm.id)
    migration = run.cluster.migration(vm.id)
    target = migration.target if migration else None
    said, said_at = "", 0.0
    end = time.monotonic() + (vm.migrate_to_timeout_s or 0) + run.backend.limit_s(OVERDUE_S)
    was_seen = was_accepted = False

    def has_ended(cluster: Cluster) -> bool:
        return not is_copying(require_vm(cluster, vm.id), source)

    while not has_ended(run.cluster):
        if time.monotonic() > end:
            raise WorkflowFailed(
                f"the migration of {vm.id} could not be aborted, "
                "and is still pending after its timeout",
                fix=f"check Pacemaker and libvirt on {source}, then run `vmferry abort {vm.id}`",
            )
        if await close_dead_connections(run, vm, source, target):
            was_accepted = True
            if await run.until(has_ended, within_s=ABORT_AGAIN_S):
                return
        job = await ask_job(run.backend, source, vm.domain or vm.id)
        if job.kind == MIGRATION_OUT:
            was_seen = True
            was_accepted = await abort_job(run, vm, source)
            if was_accepted and await run.until(has_ended, within_s=ABORT_AGAIN_S):
                return
        elif (was_accepted or was_seen) and job.kind is not None:
            return  # Pacemaker has yet to notice the end.
        elif was_accepted and not await is_stuck(run.backend, vm, source):
            return  # Likewise, though the domain is gone, or libvirt is silent.
        else:
            text, now = _explain_wait(vm, source, job), time.monotonic()
            if text != said or now > said_at + REPORT_EVERY_S:
                run.say(Stage.ABORTING, text)
                said, said_at = text, now
        await asyncio.sleep(ASK_AGAIN_S)
        await run.backend.refresh()


async def abort_forgotten_job(run: Run, intent: RescueIntent) -> None:
    """Abort a migration that Pacemaker has lost track of, if its target is lost or an abort was
    asked for.

    A new DC does not know the running `migrate_to`, and asks the source for a monitor. That stays
    pending until `migrate_to` has ended, which without a target takes its whole timeout (2.1.5).
    """
    cluster = run.cluster
    vm = require_vm(cluster, intent.vm)
    source = cluster.node(intent.source or "")
    if source is None or source.state in LOST:
        return
    pending = {op.task for op in vm.history if op.pending and op.node == source.name}
    if pending != {"monitor"}:
        return
    if not is_lost(cluster, intent.target) and intent.kind != RescueMode.ABORT:
        return  # The guest may still arrive.
    await close_dead_connections(run, vm, source.name, intent.target)
    job = await ask_job(run.backend, source.name, vm.domain or vm.id)
    if job.kind == MIGRATION_OUT:
        await abort_job(run.about(vm.id), vm, source.name)
        await asyncio.sleep(ABORT_AGAIN_S)


async def abort_job(run: Run, vm: VM, source: str) -> bool:
    """Abort the domain's job, which the caller has just seen to be an outgoing migration. Return
    whether libvirt has accepted that. If not, the job may have ended by itself, or still run."""
    try:
        await run.on_node(guest_commands.abort_job(vm.domain or vm.id, source), Stage.ABORTING)
    except (CommandFailed, TimedOut, Unreachable) as error:
        run.say(Stage.ABORTING, with_reason("libvirt has not confirmed the abort", error.what))
        return False
    run.say(Stage.FOLLOWING, "waiting for the migration to end")
    return True


def _explain_wait(vm: VM, source: str, job: Job) -> str:
    """Say why the migration cannot be aborted yet."""
    if job.kind is None:
        return f"libvirt on {source} is not responding; trying again: {job.error}"
    if job.kind == NO_JOB:
        return f"libvirt has not started the migration of {vm.id} yet"
    return (
        f"waiting for another libvirt job on {vm.id} ({job.kind}) to end on {source}; "
        "vmferry will not cancel it"
    )


def is_copying(vm: VM, source: str) -> bool:
    """Return whether Pacemaker waits for the end of a migration from that node."""
    last = last_operation(vm, source)
    return last is not None and last.task == "migrate_to" and last.pending


async def tune_migration(
    backend: Backend, journal: Journal, vm: str, command: Command, report: ProgressCallback
) -> None:
    """Change a limit of this VM's migration. Raises `Refused` and what `Writer.send` raises."""
    async with start_run(backend, journal, report) as run:
        await run.about(vm).on_node(command, Stage.PREPARING)
        run.about(vm).say(Stage.DONE, f"done: {command.purpose}")
