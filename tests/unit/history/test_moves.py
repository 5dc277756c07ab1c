"""A recorded move, and whose it was."""

from backends.history.timeline.moves import fold_moves
from backends.journal.authorship import credit
from backends.journal.format import Note
from backends.model import commands
from backends.model.timeline import Entry, Severity


def test_a_recorded_move_is_one_event_once_its_constraint_is_gone():
    migrated = Entry(11, "migrated", Severity.GOOD, "", "web1", "alpha", "bravo", took_s=5)
    move = Entry(10, "prefer", Severity.NEUTRAL, "", "web1", who="ann", effects=(migrated,))
    cleared = Entry(17, "cleared", Severity.NEUTRAL, "", "web1", "bravo")
    assert [(each.kind, each.who) for each in fold_moves([move, cleared])] == [("migrated", "ann")]
    assert fold_moves([move]) == (move,)


def test_only_what_vmferry_has_sent_is_its_own():
    sent = [Note(100, "moving", "", str(commands.move("web1", "bravo")))]
    who = "root with crm_resource on alpha"
    assert credit(who, 101, "prefer", "web1", "bravo", sent) == "root with vmferry on alpha"
    for at, vm, node in ((200, "web1", "bravo"), (101, "web", "bravo"), (101, "web1", "alpha")):
        assert credit(who, at, "prefer", vm, node, sent) == who
