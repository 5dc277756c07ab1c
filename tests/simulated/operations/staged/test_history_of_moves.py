"""The default timeline has what vmferry's moves have done, and what they have changed for good."""

from backends.history.timeline.moves import fold_moves
from backends.history.why.attribution import explain_timeline
from support.operations.acts import planned_move
from support.operations.scene import calm
from support.workflow_helpers import confirm_and_run, failure_of


async def list_kinds(backend, journal, since):
    await backend.advance(30)
    record = backend.record
    await record.ready()
    whole = await explain_timeline(record, await record.span(since), (), journal=journal)
    shown = [each for entry in fold_moves(whole.entries) for each in entry.all()]
    return [each.kind for each in shown if each.at >= since]


async def test_temporary_settings_are_left_out_and_lasting_ones_are_not(journal):
    async with calm() as backend:
        began = backend.cluster.taken_at
        await confirm_and_run(await planned_move(backend, "web1", "bravo", journal))
        assert await list_kinds(backend, journal, began) == ["migrated"]

        began = backend.cluster.taken_at
        proposal = await planned_move(backend, "web1", "charlie", journal)
        backend.world.fail_next_migration("web1")
        await failure_of(confirm_and_run(proposal))
        assert await list_kinds(backend, journal, began) == ["migrate_to-failed"]

        began = backend.cluster.taken_at
        await confirm_and_run(await planned_move(backend, "web1", "alpha", journal, protect=True))
        assert await list_kinds(backend, journal, began) == ["configuration", "migrated"]
