"""Others change the VM during its rescue, or before the rescue is resumed."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from backends.backend import CommandResult, Writer
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import State
from backends.journal.store import Journal
from backends.model.commands import constraint_commands, history_commands, resource_commands
from backends.model.errors import Unreachable
from backends.model.plan import Command
from backends.operations.progress import Progress, Stage
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.supervisor import start_operation
from backends.operations.workflows.evacuation.plan import Departure, EvacuationWay
from backends.operations.workflows.evacuation.prediction import plan_evacuation
from support.operations.acts import evacuate, next_start, rescue
from support.operations.scene import HookedWriter, boots, left_behind, place, rebooted
from support.waiting import until
from support.workflow_helpers import (
    at,
    carry_out,
    cut_short,
    found,
    is_clearing,
    unfinished,
    written,
)

VM = "web1"


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    """Slow enough to see a migration from its beginning to its end."""
    async with SimulatedBackend(3, 16, 1, speed=3, scenario="calm") as backend:
        yield backend


@pytest.fixture
def theirs(tmp_path: Path) -> Journal:
    """Of a colleague on another machine."""
    return Journal(tmp_path / "theirs")


async def sent_away(backend: SimulatedBackend) -> str:
    """A colleague moves the VM; the node where it is, as soon as it is being copied."""
    home = place(backend, VM) or ""
    target = next(node.name for node in backend.cluster.nodes if node.name != home)
    backend.world.execute(constraint_commands.move(VM, target).argv)
    await until(lambda: (m := backend.cluster.migration(VM)) and m.percent, "being copied")
    return home


async def test_an_abort_leaves_the_rest_to_the_colleague_who_guards_it(
    backend: SimulatedBackend, journal: Journal, theirs: Journal
) -> None:
    """Who wiped its history once it is given back would have it restarted."""
    home, before = await sent_away(backend), boots(backend)
    guard = asyncio.create_task(carry_out(rescue, backend, VM, RescueMode.GUARD, theirs))
    await until(lambda: found(backend, VM).maintenance, "guarded")
    told = (await carry_out(rescue, backend, VM, RescueMode.ABORT, journal))[-1].text
    await guard
    assert told == f"Aborted. {VM} is still running on {home}."
    assert place(backend, VM) == home
    assert [sent for sent in written(backend) if "--refresh" in sent] == [
        str(history_commands.reprobe(VM))
    ]
    assert rebooted(backend, before) == set()
    assert left_behind(backend) == []


async def test_rescue_leaves_vm_alone_once_its_maintenance_has_ended(
    backend: SimulatedBackend, journal: Journal
) -> None:
    home, before = await sent_away(backend), boots(backend)

    async def colleague_recovers(command: Command) -> None:
        if is_clearing(command) and found(backend, VM).maintenance:
            backend.world.execute(constraint_commands.clear(VM).argv)
            backend.world.execute(history_commands.reprobe(VM).argv)
            await backend.refresh()
            await until(lambda: len(found(backend, VM).nodes) == 1, "found by the colleague")
            backend.world.execute(resource_commands.restore_maintenance(VM, "false").argv)

    backend.writer = HookedWriter(backend.writer, colleague_recovers)
    reports = await carry_out(rescue, backend, VM, RescueMode.ABORT, journal)
    assert "somebody else took" in reports[-1].text
    assert str(history_commands.reprobe(VM)) not in written(backend)
    assert place(backend, VM) == home
    assert rebooted(backend, before) == set()


async def test_maintenance_that_nobody_takes_back_stays_as_it_was_set(
    backend: SimulatedBackend, journal: Journal
) -> None:
    home, before = await sent_away(backend), boots(backend)
    backend.world.execute(resource_commands.set_meta(VM, "maintenance", "true").argv)
    await until(lambda: found(backend, VM).maintenance, "maintenance")
    await carry_out(rescue, backend, VM, RescueMode.ABORT, journal)
    vm = found(backend, VM)
    assert (vm.node, vm.own_maintenance, vm.constraints) == (home, "true", ())
    assert rebooted(backend, before) == set()


async def test_rescue_is_not_resumed_for_a_stable_vm(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """Killed before its first command; the colleague's migration has arrived since."""
    await sent_away(backend)
    target = backend.cluster.migration(VM).target
    await cut_short(at(Stage.GUARDING), rescue, backend, VM, RescueMode.ABORT, journal)
    assert unfinished(journal) and written(backend) == []
    await until(lambda: place(backend, VM) == target and not backend.cluster.migrations, "there")
    assert "nothing is left to do" in (await next_start(backend, journal))[-1]
    assert written(backend) == []
    assert [c.node for c in found(backend, VM).constraints] == [target]


class Failing(Writer):
    """Loses its node, once, before or after a command has got there."""

    def __init__(self, writer: Writer, word: str, *, before: bool) -> None:
        self._writer = writer
        self._word = word
        self._before = before
        self.has_failed = False

    async def send(self, command: Command) -> CommandResult:
        lost = not self.has_failed and self._word in f"{command} {command.purpose}"
        self.has_failed |= lost
        if not lost or not self._before:
            answer = await self._writer.send(command)
        if lost:
            raise Unreachable("the connection was lost", where="alpha")
        return answer


@pytest.mark.parametrize("before", [True, False], ids=["before", "after"])
@pytest.mark.parametrize(
    "word", ["into maintenance", "cli-prefer", "--refresh", "out of maintenance"], ids=str
)
async def test_an_abort_goes_on_when_a_node_is_lost_at_any_command_of_it(
    backend: SimulatedBackend, journal: Journal, word: str, before: bool
) -> None:
    home, known = await sent_away(backend), boots(backend)
    assert backend.writer is not None
    backend.writer = Failing(backend.writer, word, before=before)
    await carry_out(rescue, backend, VM, RescueMode.ABORT, journal)
    assert backend.writer.has_failed
    assert place(backend, VM) == home
    assert rebooted(backend, known) == set()
    assert left_behind(backend) == []
    assert unfinished(journal) == []


async def test_migrations_of_a_standby_are_guarded_when_the_dc_changes(
    journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The new DC does not know of the copies, and would begin them once more."""
    async with SimulatedBackend(3, 16, 1, speed=4, scenario="calm") as backend:
        await emptied_under_two_dcs(backend, journal, monkeypatch)


async def emptied_under_two_dcs(
    backend: SimulatedBackend, journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    plan = await plan_evacuation(backend, "bravo")
    before = boots(backend)
    live = plan.having(EvacuationWay.STANDBY, Departure.LIVE)
    assert live and any("if the DC" in risk for risk in plan.standby_risks)
    guarded: set[str] = set()

    def change_dc(progress: Progress) -> None:
        if progress.migration is not None and (progress.migration.percent or 0) > 10:
            monkeypatch.setattr(State, "dc", property(lambda _: "charlie"))
        if progress.stage is Stage.GUARDING:
            guarded.add(progress.vm)

    way = EvacuationWay.STANDBY
    await evacuate(backend, "bravo", way, journal, change_dc, allow_reboot=True)
    assert guarded and guarded <= set(live)
    confirmed = set(plan.interrupted(EvacuationWay.STANDBY))
    assert rebooted(backend, before) <= confirmed
    assert left_behind(backend) == []
    assert unfinished(journal) == []


async def test_a_copy_that_another_part_has_aborted_is_not_guarded_afterwards(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """The supervision may see a copy before its move begins to follow it."""
    reports = []
    await sent_away(backend)
    async with start_operation(backend, journal, reports.append) as run:
        run.supervisor.watch([VM])
        await carry_out(rescue, backend, VM, RescueMode.ABORT, journal)
        assert not await run.supervisor.wait_for_rescues()
    assert reports == []
