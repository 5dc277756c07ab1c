"""The journal knows when vmferry's own moves set a constraint; Pacemaker does not."""

from __future__ import annotations

from backends.journal.store import Journal, constraint_times
from backends.model.commands import constraint_commands
from backends.model.text import moment_text
from support.app_operator import at_the_app
from support.operations.acts import move
from support.operations.scene import calm, place
from support.workflow_helpers import carry_out, found


async def test_a_constraint_that_a_move_of_ours_has_left_is_dated(journal: Journal) -> None:
    async with calm() as backend:
        away = next(n.name for n in backend.cluster.nodes if n.name != place(backend, "web1"))
        assert constraint_times(journal, backend.cluster) == {}
        await carry_out(move, backend, "web1", away, journal, keep=True)
        other = next(n.name for n in backend.cluster.nodes if n.name != place(backend, "build-7"))
        backend.world.execute(constraint_commands.move("build-7", other).argv)
        await backend.refresh()
        assert found(backend, "web1").constraints and found(backend, "build-7").constraints
        (act,) = (each for each in journal.finished(backend.cluster) if each.kind == "move")
        assert constraint_times(journal, backend.cluster) == {"cli-prefer-web1": act.at}


async def test_details_date_a_constraint_that_existed_at_startup(journal: Journal) -> None:
    async with calm() as backend:
        away = next(n.name for n in backend.cluster.nodes if n.name != place(backend, "web1"))
        await carry_out(move, backend, "web1", away, journal, keep=True)
        (act,) = (each for each in journal.finished(backend.cluster) if each.kind == "move")
        async with at_the_app(backend, journal) as operator:
            operator.board.select("web1")
            await operator.press("i")
            await operator.until(
                lambda: operator.sees(f"set at {moment_text(act.at, backend.cluster.taken_at)}"),
                "its time",
            )
