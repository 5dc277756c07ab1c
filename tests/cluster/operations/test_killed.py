"""vmferry is killed at any point of a workflow; its next start finishes the work."""

from __future__ import annotations

from pathlib import Path

import pytest

from backends.model.errors import WorkflowFailed
from backends.operations.resume import resume
from lab import Lab
from lab.pace import held, hurried
from support.engine.acting import foreign_move
from support.engine.aftermath import Aftermath
from support.engine.copies import is_copying
from support.engine.fixtures import Connect
from support.engine.interrupted_command import CommandLine, clears, journal_in, moves
from support.engine.operator import Operator
from support.waiting import PATIENCE_S
from support.workflow_helpers import carry_out, found, interrupted

MIGRATE, ABORT = ("migrate", "web2", "bravo", "--yes"), ("abort", "web2", "--yes")


async def test_a_copy_is_finished_by_the_next_start(
    connect: Connect, aftermath: Aftermath, lab: Lab, operator: Operator
) -> None:
    with held(lab, "web2"), operator.running(*MIGRATE) as move:
        move.until(lambda: is_copying(lab, "web2"), "the copy")
    await finish(connect, operator.home, "bravo")
    aftermath.check()


@pytest.mark.parametrize(
    ("point", "node"),
    [(f"before {moves('web2')}", "alpha"), (f"before {clears('web2')}", "bravo")],
    ids=["before it was sent", "after it arrived"],
)
async def test_a_move_is_finished_by_the_next_start(
    connect: Connect, aftermath: Aftermath, lab: Lab, vmferry: CommandLine, point: str, node: str
) -> None:
    with hurried(lab):
        vmferry.kill(*MIGRATE, at=point)
        await finish(connect, vmferry.home, node)
    aftermath.check()


async def test_an_abort_is_finished_by_the_next_start(
    connect: Connect, aftermath: Aftermath, lab: Lab, vmferry: CommandLine
) -> None:
    """Killed when Pacemaker had just forgotten the VM: the most delicate moment."""
    with held(lab, "web2"):
        foreign_move(lab, "web2", "bravo")
        lab.wait(lambda: is_copying(lab, "web2"), PATIENCE_S, "the copy")
        vmferry.kill(*ABORT, at="after --refresh")
    await finish(connect, vmferry.home, "alpha")
    aftermath.check()


@pytest.mark.variant
async def test_a_move_and_its_abort_are_both_finished_by_the_next_start(
    connect: Connect, aftermath: Aftermath, lab: Lab, vmferry: CommandLine
) -> None:
    """Killed as soon as the move was sent; then in mid-abort, the VM in maintenance."""
    with held(lab, "web2"):
        vmferry.kill(*MIGRATE, at=f"after {moves('web2')}")
        lab.wait(lambda: is_copying(lab, "web2"), PATIENCE_S, "the copy")
        vmferry.kill(*ABORT, at="before domjobabort")
        told = await finish(connect, vmferry.home, "alpha")
    assert "move was cancelled" in told
    aftermath.check()


async def finish(connect: Connect, home: Path, node: str) -> str:
    """What the next start does with what it finds. Only a move that does not arrive may fail."""
    journal, failures = journal_in(home), []
    async with connect() as backend:
        acts = interrupted(backend, journal)
        assert acts, "nothing is left to finish"
        for act in acts:
            try:
                await carry_out(resume, backend, act)
            except WorkflowFailed as error:
                assert "move was cancelled" in str(error) and node == "alpha", error
                failures.append(str(error))
        assert found(backend, "web2").node == node
        assert not list(interrupted(backend, journal))
    return "\n".join(failures)
