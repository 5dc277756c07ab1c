"""Find out which job libvirt runs on a domain, and end or tune it if it is a migration.

A domain has one job at a time. `virsh domjobabort` ends that job, whatever it is. If a migration
waits for a backup, this ends the backup, and the migration begins (libvirt 9.0).
"""

from __future__ import annotations

import asyncio
import re

from msgspec import Struct

from backends.analysis.op_history import last_operation
from backends.backend import Backend
from backends.journal.store import Journal
from backends.model import commands
from backends.model.cluster import VM
from backends.model.errors import CommandFailed, Refused
from backends.model.findings import Probe
from backends.model.plan import Command
from backends.model.replace import replace
from backends.operations.core.run import Run, start_run
from backends.operations.core.steps import (
    Progress,
    ProgressCallback,
    Stage,
    require_vm,
)

MIGRATION_OUT = "Outgoing migration"
NONE = "None"
NO_DOMAIN = "failed to get domain"
"""What virsh prints if the domain is not on that node."""
ASK_AGAIN_S = 1.0
_LINE = re.compile(r"^(Job type|Operation):\s*(.*?)\s*$", re.MULTILINE)


class Job(Struct, frozen=True):
    """`kind`: the name that `virsh domjobinfo` gives it; `None` if there was no answer, and `error`
    says why."""

    kind: str | None
    error: str = ""


async def ask_job(backend: Backend, node: str, domain: str) -> Job:
    """The job of the domain on that node. The request takes the same path as an abort would."""
    probe = Probe.of(f"job {domain}", *commands.VIRSH, "domjobinfo", domain)
    facts = await backend.collect(node, [probe])
    if facts.error is not None:
        return Job(None, facts.error)
    output = facts.outputs.get(probe.name)
    if output is None or not output.answered:
        return Job(None, "virsh gave no answer in time")
    found = dict(_LINE.findall(output.stdout))
    if not output.ok or "Job type" not in found:
        said = " ".join(output.stderr.split())
        return Job(None, said or f"virsh exited with {output.exit_status}")
    if found["Job type"] == NONE:
        return Job(NONE)
    return Job(found.get("Operation", MIGRATION_OUT))


async def require_job_control(backend: Backend, vm: VM, source: str) -> None:
    """Raises `Refused` if libvirt on the source does not answer this login."""
    job = await ask_job(backend, source, vm.domain or vm.id)
    if vm.domain is not None and NO_DOMAIN in job.error:
        raise Refused("the guest has already switched over: let the migration finish")
    if job.kind is None:
        raise Refused(
            (
                f"virsh on {source} does not show the migration of {vm.id}, so it could not be "
                f"cancelled there: {job.error}"
            ),
            fix="log in as root or use --sudo; nothing was changed",
        )


async def end_copy(run: Run, vm: VM, source: str) -> None:
    """End the migration out of `source` as soon as libvirt has begun it."""
    said = ""

    def report_news(progress: Progress) -> None:
        nonlocal said
        if progress.text != said:
            run.report(progress)
        said = progress.text

    while is_copying(require_vm(run.cluster, vm.id), source):
        if await end_job(replace(run, report=report_news), vm, source):
            return
        await asyncio.sleep(ASK_AGAIN_S)
        await run.backend.refresh()


async def end_job(run: Run, vm: VM, source: str) -> bool:
    """End the domain's job if it is an outgoing migration, and return whether it is one."""
    run, job = run.about(vm.id), await ask_job(run.backend, source, vm.domain or vm.id)
    if job.kind != MIGRATION_OUT:
        run.say(Stage.ABORTING, _waiting(vm, source, job))
        return False
    try:
        await run.on_node(commands.abort_job(vm.domain or vm.id, source), Stage.ABORTING)
    except CommandFailed as error:
        # The job may have ended by itself just before. How it ended is seen next.
        run.say(Stage.ABORTING, f"there was no job to stop: {error.what}")
    run.say(Stage.FOLLOWING, "waiting until the migration has ended")
    return True


def _waiting(vm: VM, source: str, job: Job) -> str:
    if job.kind is None:
        return f"libvirt on {source} does not answer; trying again: {job.error}"
    if job.kind == NONE:
        return f"libvirt has not started the migration of {vm.id} yet"
    return (
        f"{source} has another job on {vm.id} ({job.kind}), which vmferry does not touch: waiting"
    )


def is_copying(vm: VM, source: str) -> bool:
    """Whether Pacemaker waits for the end of a migration from that node."""
    last = last_operation(vm, source)
    return last is not None and last.task == "migrate_to" and last.pending


async def tune_migration(
    backend: Backend, journal: Journal, vm: str, command: Command, report: ProgressCallback
) -> None:
    """Change a limit of this VM's migration. Raises `Refused` and what `Writer.send` raises."""
    async with start_run(backend, journal, report) as run:
        await run.about(vm).on_node(command, Stage.PREPARING)
        run.about(vm).say(Stage.DONE, f"done: {command.purpose}")
