"""A drop knows what is under way, and its last line is true."""

from __future__ import annotations

import pytest

from backends.analysis.health.problems import Assessment
from backends.analysis.moves.queue import ItemState
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import GiB
from backends.model.commands import constraint_commands
from backends.model.errors import Refused
from backends.model.plan import VerdictKind
from backends.model.replace import replace
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.move.proposal import propose_move
from backends.operations.workflows.move.start import send_moves
from backends.operations.workflows.rescue import abort_or_recover
from support.operations.scene import place
from support.recording_ui import Table, text
from support.waiting import until
from tui.actions.rescue import RescueAction
from tui.session.reboot import RebootService
from tui.session.tasks import TaskList
from widgets.base.selection import Selection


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


async def test_one_refused_vm_of_a_marked_pair_does_not_cancel_a_later_drop(table, backend):
    await drop(table, "web1 dns1", "bravo")
    table.queue.toggle_pause()
    await drop(table, "build-7", "bravo")
    await colleague_moves(backend, "dns1", "charlie")
    table.queue.resume()
    await finish(table)
    assert place(backend, "web1") == place(backend, "build-7") == "bravo"
    [alarm] = table.ui.alarms
    assert "dns1 was not moved" in alarm and "2 of 3 VMs moved live" in alarm
    assert "stopped" not in alarm and not table.ui.said


async def test_a_drop_that_is_refused_for_its_storage_does_not_cancel_a_later_one(
    table, backend, monkeypatch
):
    async def refuse_web1(run, plans, *more, **options):
        if "web1" in plans[0].vms:
            raise Refused("its replica on bravo is outdated")
        await send_moves(run, plans, *more, **options)

    monkeypatch.setattr("backends.operations.workflows.move.queue.send_moves", refuse_web1)
    await drop(table, "web1", "bravo")
    table.queue.toggle_pause()
    await drop(table, "dns1", "bravo")
    table.queue.resume()
    await finish(table)
    assert (place(backend, "web1"), place(backend, "dns1")) == ("alpha", "bravo")
    assert "outdated" in table.ui.alarms[-1]


async def test_z_stops_every_waiting_move_after_an_abort(table, backend):
    backend.world.guest("web1").migration_speed_bytes_per_s = size(backend, "web1") / 100
    await drop(table, "web1", "bravo")
    await drop(table, "dns1", "bravo")
    await until(lambda: any(each.percent for each in backend.cluster.migrations), "a copy")
    table.queue.toggle_pause()
    RescueAction(table.runner, table.queue, abort_or_recover).begin(Selection(vm="web1"))
    (await table.proposal()).enter.then()
    await until(lambda: table.queue.has("web1", ItemState.SKIPPED), "the abort")
    await drop(table, "vpn", "bravo")
    assert table.queue.has("dns1", ItemState.QUEUED)
    table.queue.stop()
    await finish(table)
    assert {place(backend, vm) for vm in ("web1", "dns1", "vpn")} == {"alpha"}


async def test_a_plan_says_what_it_waits_for(table):
    assert "Starts" not in await drop(table, "web1", "bravo")
    assert "Starts after 1 move (web1)." in await drop(table, "dns1", "bravo")
    table.queue.toggle_pause()
    assert "Starts after 2 moves (web1 and dns1). The queue is paused." in await drop(
        table, "vpn", "bravo"
    )


async def test_behind_a_queue_enter_leaves_the_new_plan_to_the_moves_turn(table, backend):
    await drop(table, "web1", "bravo")
    table.queue.toggle_pause()
    table.moving.dropped(("dns1",), "bravo")
    dialog = await table.proposal()
    edit = "crm_resource --resource dns1 --meta -p allow-migrate -v false"
    backend.world.execute(tuple(edit.split()))
    await backend.refresh()
    assert dialog.version != backend.cluster.version
    assert not dialog.needs_new_plan(backend.cluster.version)
    dialog.enter.then()
    table.queue.resume()
    await finish(table)
    assert place(backend, "dns1") == "alpha" and "is now REBOOT" in table.ui.alarms[-1]
    assert dialog.needs_new_plan(backend.cluster.version), "no queue would plan it again"


async def test_behind_a_queue_enter_plans_again_if_the_vm_has_moved(table, backend):
    await drop(table, "web1", "bravo")
    table.queue.toggle_pause()
    table.moving.dropped(("dns1",), "bravo")
    dialog = await table.proposal()
    await colleague_moves(backend, "dns1", "charlie")
    await until(lambda: backend.cluster.vm("dns1").node == "charlie", "its arrival")
    assert dialog.needs_new_plan(backend.cluster.version)


@pytest.mark.parametrize("has_changed", [False, True])
async def test_a_drop_uses_the_plan_of_the_resting_card_unless_the_cib_has_changed(
    table, backend, monkeypatch, has_changed
):
    made = []

    async def note_plan(*arguments):
        made.append(await propose_move(*arguments))
        return made[-1]

    monkeypatch.setattr("tui.actions.early_plan.propose_move", note_plan)
    await pick_up(table, "web1")
    table.moving.aimed("bravo")
    await until(lambda: made, "the early plan")
    if has_changed:
        edit = "crm_resource --resource web1 --meta -p allow-migrate -v false"
        backend.world.execute(tuple(edit.split()))
        await backend.refresh()
    table.moving.dropped(("web1",), "bravo")
    dialog = await table.proposal()
    if has_changed:
        assert dialog.enter is None and "REBOOT" in text(dialog)
    else:
        assert dialog.enter.then.args[-1] is made[0]
        assert (await table.proposal()).enter.then.args[-1] is not made[0], "only once"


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
    assert "is evacuating charlie" in verdicts["charlie"].reasons[-1]


@pytest.mark.parametrize("state_lags", [False, True])
async def test_a_move_that_ends_while_a_drop_is_planned_is_no_side_effect_and_is_counted(
    table, backend, monkeypatch, state_lags
):
    predict = backend.predict

    async def predict_slowly(vms, nodes):
        """Like Pacemaker, it lists the migration under way."""
        if vms != ("build-7",):
            return await predict(vms, nodes)
        under_way = backend.world.simulate(())
        own = (await predict(vms, nodes))["bravo"]
        if state_lags:
            backend.world.advance(60)
        else:
            await until(lambda: table.queue.has("web1", ItemState.DONE), "the first arrival")
        return {"bravo": replace(own, moved=(*own.moved, *under_way))}

    await drop(table, "web1", "bravo")
    await drop(table, "dns1", "bravo")
    await until(lambda: any(each.percent for each in backend.cluster.migrations), "a copy")
    monkeypatch.setattr(backend, "predict", predict_slowly)
    table.moving.dropped(("build-7",), "bravo")
    dialog = await table.proposal()
    assert [each.resource for each in dialog.enter.then.args[-1].work.actions] == ["build-7"]
    dialog.enter.then()
    await finish(table)
    assert "3 of 3 VMs moved live" in table.ui.said[-1]


async def test_finished_moves_do_not_return_to_the_panel(table, backend, monkeypatch):
    tasks, titles = TaskList(table.runner, RebootService(table.runner), None), set()

    def draw():
        lines = tasks.current(backend.cluster, Assessment(), table.queue.state, 9)
        titles.update(line.title[0] for line in lines)

    for vm in ("web1", "dns1", "build-7"):
        await drop(table, vm, "bravo")
    monkeypatch.setattr(table.ui, "redraw", draw)
    await finish(table)
    assert "◷ Queue" in titles and not [title for title in titles if "Moving" in title]
