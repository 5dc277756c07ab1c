"""Runs workflows in tests, and finds what they have sent and left, on any backend."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from itertools import groupby
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from backends.backend import Backend
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal, JournalEntry
from backends.model.cluster import VM, Phase
from backends.model.errors import VmferryError
from backends.model.migration import MigrationPolicy
from backends.model.plan import Plan
from backends.operations.execution import run_proposal
from backends.operations.planning.proposal import AnyProposal, Context
from backends.operations.progress import Progress, Stage
from backends.operations.resume import find_interrupted
from backends.operations.workflows.move.proposal import plan_of, propose_move

Workflow = Callable[..., Awaitable[None]]


async def carry_out(workflow: Workflow, *args: Any, **options: Any) -> list[Progress]:
    """Run a workflow to its end, and return its reports."""
    reports: list[Progress] = []
    await workflow(*args, report=reports.append, **options)
    return reports


async def failure_of(run: Awaitable[object]) -> VmferryError:
    """The error in which a workflow ends."""
    try:
        result = await run
    except VmferryError as error:
        return error
    raise AssertionError(f"it did not fail: {result}")


async def cut_short(
    when: Callable[[Progress], bool], workflow: Workflow, *args: Any, **options: Any
) -> None:
    """Run a workflow, and cancel it at the first such report, before anything else happens."""

    def report(progress: Progress) -> None:
        if not task.cancelling() and when(progress):
            if asyncio.current_task() is task:
                raise asyncio.CancelledError
            task.cancel()  # a queue reports from tasks of its own

    task = asyncio.ensure_future(workflow(*args, report=report, **options))
    with suppress(asyncio.CancelledError):
        await task
    assert task.cancelled(), "it came to its end before"


def at(stage: Stage, vm: str | None = None) -> Callable[[Progress], bool]:
    """Whether a report is of this stage, and of this VM."""
    return lambda progress: progress.stage is stage and vm in (None, progress.vm)


def is_copying(progress: Progress) -> bool:
    return progress.migration is not None and progress.migration.phase is Phase.COPYING


def found(backend: Backend, vm: str) -> VM:
    known = backend.cluster.vm(vm)
    assert known is not None
    return known


def written(backend: Backend) -> list[str]:
    """The commands that changed the cluster, without sudo."""
    writes = (sent for sent in backend.commands.sent if sent.writes)
    return [sent.command.removeprefix("sudo -n -- ") for sent in writes]


def written_as_planned(backend: Backend) -> list[str]:
    """Without the steps of the pause, which a plan can only announce, and with the words that a
    plan has for what is only known later."""
    commands = (each for each in written(backend) if "migrate-setmaxdowntime" not in each)
    return [_AtAnyTime(as_planned(each)) for each in commands]


class _AtAnyTime(str):
    """A command that equals the same one with other end dates, which count from when it is made."""

    __slots__ = ()
    __hash__ = None

    def __eq__(self, other: object) -> bool:
        own, others = (re.sub(r'end="[-\d]+T[\d:]+Z"', "", str(each)) for each in (self, other))
        return own == others


def as_planned(command: str) -> str:
    command = re.sub(r'(vmferry-since" value=")[^"]*', r"\1TIME", command)
    return re.sub(
        r'(vmferry-[^"&]*?-|vmferry-(?:run|temporary)" value=")[0-9a-f]{8}\b', r"\1RUN", command
    )


def outline(commands: Iterable[object]) -> list[str]:
    """Edits and writes in the same words: which constraints come and go, and the other commands."""
    steps = []
    for command in map(str, commands):
        if command.startswith(("cibadmin", "crm_resource --move", "crm_resource --clear")):
            gone = r"delete\" path=\"[^\"]*cli-prefer-([^&]*)|--clear --resource (\S+)"
            new = (
                r'rsc="([^"]*)" role="Started" node="([^"]*)"|--move --resource (\S+) --node (\S+)'
            )
            steps += sorted(f"clear {''.join(each)}" for each in re.findall(gone, command))
            steps += sorted(
                " ".join(("move", *filter(None, each))) for each in re.findall(new, command)
            )
        elif "migrate-setmaxdowntime" not in command:
            steps.append(command)
    runs = groupby(steps, lambda step: step.startswith("clear") or step)
    return [step for _, run in runs for step in sorted(run)]


def moved(backend: Backend) -> list[dict[str, str]]:
    """For each write that has moved VMs, their targets."""
    pattern = r'<rsc_location id="cli-prefer-[^"]*" rsc="([^"]*)" role="Started" node="([^"]*)"'
    return [dict(pairs) for each in written(backend) if (pairs := re.findall(pattern, each))]


def is_clearing(command: object, vm: str = "") -> bool:
    """Whether it removes the constraint of a move."""
    return (
        f'"delete" path="/cib/configuration/constraints/rsc_location[@id=&apos;cli-prefer-{vm}'
        in str(command)
    )


def unfinished(journal: Journal) -> list[str]:
    """The kinds of the workflows that the next start would find."""
    entries = list(journal.interrupted())
    for entry in entries:
        entry.release()
    return [entry.intent.kind for entry in entries]


async def confirm_and_run(proposal: AnyProposal) -> list[Progress]:
    return await carry_out(run_proposal, proposal, proposal.stakes.full_consent)


async def preview_plan(backend: Backend, vm: str, node: str) -> Plan:
    """What `vmferry preview --no-protect` says."""
    with TemporaryDirectory() as directory:
        context = Context(backend, Journal(Path(directory)), policy=MigrationPolicy(protect=False))
        return plan_of(await propose_move(context, [vm], node))


def interrupted(backend: Backend, journal: Journal) -> tuple[JournalEntry, ...]:
    """The unfinished workflows that can be finished here."""
    return find_interrupted(backend, journal).entries


def crowd_bravo(backend: SimulatedBackend, **free_gib: int) -> None:
    """Of 3 nodes with 6 VMs, leave bravo too little for db-replica. If charlie's db-primary goes to
    alpha, db-replica has to make way there."""
    for guest in backend.world.state.guests.values():
        guest.dirty_rate_bytes_per_s, guest.memory_bytes = 0.0, 1 << 30
    backend.world.guest("db-replica").memory_bytes = 8 << 30
    backend.world.advance(2)
    room = {"alpha": 30, "bravo": 1, "charlie": 30} | free_gib
    leave_room(backend, **{node: gib << 30 for node, gib in room.items()})


def leave_room(backend: SimulatedBackend, **free_bytes: int) -> None:
    """Shrink these nodes, so that they have this much free memory."""
    for node in backend.world.cluster().nodes:
        if node.name in free_bytes:
            total = (node.memory_used_bytes or 0) + free_bytes[node.name]
            backend.world.state.hosts[node.name].memory_bytes = total
    backend.world.advance(2)
