"""If the login may not send one of a workflow's commands, it changes nothing."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from backends.backend import CommandResult, Writer
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.change import ChangeKind
from backends.model.commands import constraint_commands, node_commands
from backends.model.errors import NotPermitted
from backends.model.plan import Command
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.evacuation.plan import EvacuationWay
from support.operations.acts import end_standby, evacuate, make_change, move, rescue
from support.operations.scene import configured
from support.workflow_helpers import carry_out, failure_of, found, unfinished, written


class Forbidding(Writer):
    """A login that may do everything but this."""

    def __init__(self, writer: Writer | None, word: str) -> None:
        assert writer is not None
        self._writer, self._word = writer, word

    async def require_permission(self, commands: Sequence[Command]) -> str | None:
        if any(self._word in each.argv for each in commands):
            raise NotPermitted(f"no {self._word}", fix="log in as root")
        return None

    async def send(self, command: Command) -> CommandResult:
        if self._word in command.argv:
            raise NotPermitted(f"no {self._word}", fix="log in as root")
        return await self._writer.send(command)


async def migrate(backend, journal):
    await carry_out(move, backend, "web1", "bravo", journal)


async def empty(backend, journal):
    await carry_out(evacuate, backend, "alpha", EvacuationWay.VM_BY_VM, journal, allow_reboot=True)


async def abort(backend, journal):
    backend.world.execute(constraint_commands.move("web1", "bravo").argv)
    while not (migration := backend.cluster.migration("web1")) or migration.phase != "copying":
        await backend.advance(0.5)
    await carry_out(rescue, backend, "web1", RescueMode.ABORT, journal)


async def restart(backend, journal):
    change = plan_change(backend.cluster, ChangeKind.RESTART, found(backend, "web1").id)
    await carry_out(make_change, backend, change, journal)


async def unstandby(backend, journal):
    backend.world.execute(node_commands.standby("alpha", on=True).argv)
    await backend.advance(1)
    while backend.cluster.migrations:
        await backend.advance(1)
    await carry_out(end_standby, backend, "alpha", journal)


@pytest.mark.parametrize(
    ("workflow", "word"),
    [
        (migrate, "--clear"),
        (empty, "crm_standby"),
        (abort, "--refresh"),
        (abort, "--delete-parameter"),
        (restart, "--delete-parameter"),
        (unstandby, "crm_standby"),
    ],
)
async def test_nothing_changes_if_a_later_command_is_forbidden(
    backend: SimulatedBackend, journal: Journal, workflow, word: str
) -> None:
    guest = backend.world.guest("db-primary")
    guest.on_fail = guest.migrate_from_on_fail = None
    backend.writer = Forbidding(backend.writer, word)
    error = await failure_of(workflow(backend, journal))
    assert isinstance(error, NotPermitted)
    assert [each for each in written(backend) if "<op " not in each] == []
    assert 'on-fail="block"' not in await configured(backend)
    assert not unfinished(journal)
