"""Runs workflows on the lab, and waits for the moments that the tests need."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

from backends.backend import Backend
from backends.journal.store import Journal
from backends.model import commands
from backends.model.cluster import Migration, VMState
from backends.model.errors import WorkflowFailed
from backends.operations.core.steps import Progress
from backends.operations.rescue.run import rescue
from backends.operations.rescue.steps import RescueMode
from backends.operations.resume import resume
from lab import Lab
from support.paths import ROOT
from support.waiting import PATIENCE_S, until
from support.workflow_helpers import Workflow, carry_out, found, interrupted, migrate


async def killed(lab: Lab, directory: Path, act: str, point: str, what: str = "web2") -> None:
    """Run a vmferry until it dies at that point."""
    words = (lab.ssh_config, directory, act, what, "bravo", point)
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "support.engine.killed_vmferry",
        *map(str, words),
        env={**os.environ, "PYTHONPATH": f"{ROOT}:{ROOT / 'tests'}"},
        stderr=asyncio.subprocess.PIPE,
    )
    _, said = await process.communicate()
    assert process.returncode == -signal.SIGKILL, said.decode()


async def move(
    backend: Backend, vm: str, node: str, journal: Journal, workflow: Workflow = migrate
) -> list[Progress]:
    """As an operator does it: preview, confirm, carry out. Where a node's libvirt is late, because
    the machine is busy, vmferry would refuse. `migrate` alone has no safeguards."""
    await until(lambda: not backend.cluster.stale, "all answer")
    return await carry_out(workflow, backend, await backend.plan([vm], node), journal)


@asynccontextmanager
async def moving(
    backend: Backend, vm: str, node: str, journal: Journal, workflow: Workflow = migrate
) -> AsyncIterator[asyncio.Task[list[Progress]]]:
    """A move that is carried out beside; it is awaited in the body, or ended with it."""
    task = asyncio.create_task(move(backend, vm, node, journal, workflow))
    try:
        yield task
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def is_warned(backend: Backend, vm: str, node: str) -> bool:
    """Whether the plan of this move says that a failure would restart the guest."""
    plan = await backend.plan([vm], node)
    return any("restarts the guest" in warning for warning in plan.warnings)


async def recover(backend: Backend, vm: str, journal: Journal) -> None:
    """As an operator does it whose VM is blocked after a failed migration; then finish its move."""
    await until(lambda: found(backend, vm).state is VMState.BLOCKED, f"{vm} blocked")
    await carry_out(rescue, backend, vm, RescueMode.RECOVER, journal)
    for act in interrupted(backend, journal):
        try:
            await carry_out(resume, backend, act)
        except WorkflowFailed as error:
            assert "called off" in str(error) or "history was cleaned" in str(error), error


def foreign_move(lab: Lab, vm: str, node: str) -> None:
    """A colleague moves a VM without vmferry."""
    lab.run("bravo", "crm_resource", "--move", "--resource", vm, "--node", node)


async def copied(backend: Backend, vm: str, percent: float = 0.0) -> Migration:
    """The migration as soon as so much is copied."""

    def reached() -> Migration | None:
        migration = backend.cluster.migration(vm)
        if migration is None or migration.percent is None or migration.percent < percent:
            return None
        return migration

    return await until(reached, f"{percent:.0f} % of {vm} copied")


def to_and_fro(lab: Lab, vms: Sequence[str], *nodes: str) -> None:
    """Move VMs together to each of these nodes as fast as it goes, and leave no constraint."""

    def arrived(node: str) -> bool:
        lab.hurry()
        placement = lab.cluster.placement()
        return all(placement.get(vm) == node for vm in vms) and lab.cluster.is_idle()

    for node in nodes:
        lab.run("bravo", *commands.moves(dict.fromkeys(vms, node)).argv)
        lab.wait(partial(arrived, node), PATIENCE_S, f"{' and '.join(vms)} on {node}")
    for vm in vms:
        lab.run("bravo", "crm_resource", "--clear", "--resource", vm)
    lab.wait(lab.cluster.is_idle, 30, "rest")


def modify(lab: Lab, xml: str) -> None:
    """Put an element into the CIB, or change the one of that id."""
    lab.cluster.ask("cibadmin", "--modify", "--allow-create", "--xml-text", xml)
    lab.wait(lab.cluster.is_idle, 60, "rest")
