"""vmferry is killed at any point of a workflow; its next start finishes the work."""

from __future__ import annotations

from pathlib import Path

import pytest

from backends.journal.store import Journal
from backends.model.errors import WorkflowFailed
from backends.operations.resume import resume
from lab import Lab
from lab.pace import hurried, slowed
from support.engine.acting import foreign_move, killed
from support.engine.aftermath import Aftermath
from support.engine.fixtures import Connect
from support.workflow_helpers import carry_out, found, interrupted


@pytest.mark.parametrize(
    ("point", "node"),
    [
        pytest.param("before --move", "alpha", marks=pytest.mark.long),
        ("copying", "bravo"),
        pytest.param("before --clear", "bravo", marks=pytest.mark.long),
    ],
    ids=["before it was sent", "while it copies", "after it arrived"],
)
async def test_a_move_is_finished_by_the_next_start(
    connect: Connect, aftermath: Aftermath, lab: Lab, tmp_path: Path, point: str, node: str
) -> None:
    with slowed(lab, "web2") if point == "copying" else hurried(lab):
        await killed(lab, tmp_path, "move", point)
    with hurried(lab):
        await finish(connect, tmp_path, node)
    aftermath.check()


@pytest.mark.long
async def test_an_abort_is_finished_by_the_next_start(
    connect: Connect, aftermath: Aftermath, lab: Lab, tmp_path: Path
) -> None:
    """Killed when Pacemaker had just forgotten the VM: the most delicate moment."""
    with slowed(lab, "web2"):
        foreign_move(lab, "web2", "bravo")
        await killed(lab, tmp_path, "abort", "after --refresh")
    await finish(connect, tmp_path, "alpha")
    aftermath.check()


@pytest.mark.variant
async def test_a_move_and_its_abort_are_both_finished_by_the_next_start(
    connect: Connect, aftermath: Aftermath, lab: Lab, tmp_path: Path
) -> None:
    """Killed as soon as the move was sent; then in mid-abort, the VM in maintenance."""
    with slowed(lab, "web2"):
        await killed(lab, tmp_path, "move", "after --move")
        await killed(lab, tmp_path, "abort", "before domjobabort")
    with pytest.raises(WorkflowFailed, match="called off"):
        await finish(connect, tmp_path, "alpha")
    aftermath.check()


async def finish(connect: Connect, directory: Path, node: str) -> None:
    """What the next start does with what it finds."""
    journal = Journal(directory)
    async with connect() as backend:
        for act in interrupted(backend, journal):
            await carry_out(resume, backend, act)
        assert found(backend, "web2").node == node
        assert not list(interrupted(backend, journal))
