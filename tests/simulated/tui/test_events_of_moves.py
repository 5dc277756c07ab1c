"""The events that a move leaves on the board."""

from backends.model.commands import constraint_commands
from support.app_operator import at_the_app
from widgets.tables.timeline import Timeline


async def test_on_the_board_a_move_is_one_event_and_a_failure_has_its_error(backend, journal):
    async with at_the_app(backend, journal, size=(160, 40)) as operator:
        await operator.open("timeline")
        table = operator.main.query_one(Timeline)
        backend.world.execute(constraint_commands.move("web1", "bravo").argv)
        await operator.until_sees("web1 is now running on bravo; the migration took")
        assert not any("web1 is migrating" in line for line in operator.lines()[:-4])
        assert "web1 is migrating" in table.whole(table.selected_event).plain
        backend.world.guest("web1").fails_next = "migrate_to"
        backend.world.execute(constraint_commands.move("web1", "alpha").argv)
        await operator.until_sees("Broken pipe")


async def test_our_own_move_is_one_event_of_ours(backend, journal):
    async with at_the_app(backend, journal, size=(160, 40)) as operator:
        await operator.drag("web1", "bravo")
        await operator.until_sees("d Details")
        await operator.press("enter")
        await operator.open("timeline")
        await operator.until_sees("(by vmferry)")
        assert operator.main.query_one(Timeline).row_count == 1, operator.screen_text()
