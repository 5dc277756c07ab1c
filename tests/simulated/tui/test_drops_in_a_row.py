"""A drop knows what is under way, and its last line is true."""

from __future__ import annotations

import pytest

from backends.analysis.moves.queue import ItemState
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import GiB
from backends.model.commands import constraint_commands
from backends.model.plan import VerdictKind
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from support.operations.scene import place
from support.recording_ui import Table, text
from support.waiting import until


@pytest.fixture
async def backend():
    async with SimulatedBackend(3, 16, 1, speed=20, scenario="calm") as backend:
        yield backend


@pytest.fixture
async def table(backend, journal):
    table = Table(backend, journal)
    yield table
    await table.ui.close()


async def drop(table, vms, node):
    table.moving.dropped(tuple(vms.split()), node)
    dialog = await table.proposal()
    dialog.enter.then()
    return text(dialog)


async def pick_up(table, vm):
    table.board.verdicts = {}
    table.moving.picked_up((vm,))
    await until(lambda: len(table.board.verdicts) == len(table.backend.cluster.nodes), "verdicts")
    return table.board.verdicts


async def finish(table):
    await until(lambda: not table.runner.under_way, "the end", within_s=3600)


async def colleague_moves(backend, vm, node):
    backend.world.execute(constraint_commands.move(vm, node).argv)
    await backend.refresh()
    await until(lambda: backend.cluster.migration(vm), "the migration")


async def leave_free(backend, node, free_bytes):
    used_bytes = backend.cluster.node(node).memory_used_bytes
    backend.world.state.hosts[node].memory_bytes = used_bytes + free_bytes
    await backend.refresh()


def size(backend, vm):
    return backend.cluster.vm(vm).memory_bytes


async def test_a_drop_that_is_stopped_while_it_waits_was_not_moved(table, backend):
    await colleague_moves(backend, "db-replica", "bravo")
    await drop(table, "web1", "bravo")
    await until(lambda: table.queue.has("web1", ItemState.RUNNING), "its turn")
    table.queue.stop()
    await finish(table)
    assert table.ui.said[-1] == "web1 was not moved: stopped by the operator"
    assert place(backend, "web1") == "alpha" and not table.ui.alarms


async def test_a_vm_that_a_colleague_takes_away_is_an_error_and_the_next_drop_goes_on(
    table, backend
):
    await drop(table, "web1", "bravo")
    table.queue.toggle_pause()
    await drop(table, "dns1", "bravo")
    await colleague_moves(backend, "web1", "charlie")
    table.queue.resume()
    await finish(table)
    assert "web1 was not moved: it is no longer on alpha, but on charlie" in table.ui.alarms[-1]
    assert place(backend, "dns1") == "bravo" and not table.ui.said


async def test_a_drop_can_be_put_between_the_moves_of_an_earlier_one(table, backend):
    await drop(table, "web1 dns1", "bravo")
    table.queue.toggle_pause()
    await drop(table, "build-7", "bravo")
    table.queue.move_up("build-7")
    table.queue.resume()
    await finish(table)
    ended = sorted(table.queue.state.items, key=lambda item: item.ended_at)
    assert [item.vm for item in ended] == ["web1", "build-7", "dns1"]
    assert "3 of 3 VMs moved live" in table.ui.said[-1] and not table.ui.alarms


@pytest.mark.parametrize("is_copying", [False, True])
async def test_memory_counts_an_earlier_drop_and_what_comes_along(table, backend, is_copying):
    arriving = sum(size(backend, vm) for vm in ("api", "cache", "web1"))
    await leave_free(backend, "bravo", arriving - GiB)
    assert (await pick_up(table, "web1"))["bravo"].kind is VerdictKind.LIVE
    await drop(table, "api", "bravo")
    if is_copying:
        await until(lambda: any(each.percent for each in backend.cluster.migrations), "a copy")
    verdict = (await pick_up(table, "web1"))["bravo"]
    assert verdict.kind is VerdictKind.NO_ROOM
    assert verdict.used_after_bytes == backend.cluster.node("bravo").memory_bytes + GiB
    table.moving.dropped(("web1",), "bravo")
    assert "DOES NOT FIT" in text(await table.proposal())


async def test_a_drop_may_use_the_memory_that_an_earlier_one_frees(table, backend):
    await leave_free(backend, "bravo", size(backend, "web1") - GiB)
    assert (await pick_up(table, "web1"))["bravo"].kind is VerdictKind.NO_ROOM
    await drop(table, "web2", "charlie")
    assert (await pick_up(table, "web1"))["bravo"].kind is VerdictKind.LIVE
    assert "GiB free" not in await drop(table, "web1", "bravo")
    await finish(table)
    assert place(backend, "web1") == "bravo" and not table.ui.alarms


@pytest.mark.parametrize("vm", ["api", "cache"])
async def test_a_vm_on_its_way_is_refused_when_it_is_picked_up(table, vm):
    await drop(table, "api", "bravo")
    verdict = (await pick_up(table, vm))["charlie"]
    assert verdict.kind is VerdictKind.REFUSED
    assert verdict.reasons == (f"{vm} is already on its way to bravo",)


async def test_an_evacuation_refuses_a_drag_at_once_and_an_open_plan_with_an_error(table, backend):
    table.moving.dropped(("web1",), "bravo")
    open_plan = await table.proposal()
    table.runner.start(await propose_evacuation(table.runner.context, "charlie"))
    open_plan.enter.then()
    assert "Move web1 to bravo: not done" in table.ui.alarms[-1]
    assert (await table.proposal()).enter is None
    verdicts = await pick_up(table, "web1")
    assert {each.kind for each in verdicts.values()} == {VerdictKind.REFUSED}


async def test_a_node_that_a_colleague_empties_is_not_green(table, backend, journal):
    colleague = Table(backend, journal)
    evacuation = await propose_evacuation(colleague.runner.context, "charlie")
    colleague.runner.start(evacuation.fallback or evacuation)
    await until(lambda: backend.cluster.migrations, "its first migration")
    verdicts = await pick_up(table, "web1")
    await colleague.ui.close()
    assert verdicts["bravo"].kind is VerdictKind.LIVE
    assert verdicts["charlie"].kind is VerdictKind.SIDE_EFFECTS
    assert "is emptying charlie" in verdicts["charlie"].reasons[-1]
