"""Commands in journals of earlier versions get the meaning that their builders give them today."""

from __future__ import annotations

import pytest

from backends.journal.format import Note, encode, read
from backends.journal.intents import ChangeIntent
from backends.journal.old_commands import parse_line
from backends.model import commands
from backends.model.change import Step
from backends.model.cluster import Constraint, ConstraintKind
from backends.model.meaning import Meaning
from backends.model.replace import replace

BAN = Constraint("cli-ban-web1-on-alpha", "web1", "alpha", ConstraintKind.BAN)
MOVE = commands.move("web1", "alpha")
MIGRATE_TO = (("id", "web1-to"), ("name", "migrate_to"), ("interval", "0"), ("timeout", "60s"))
COMMANDS = (
    commands.patch("<diff/>", "patch"),
    commands.moves({"web1": "bravo"}),
    commands.moves({"web1": "bravo", "web2": "alpha"}),
    replace(MOVE, argv=(*MOVE.argv, "--lifetime", "PT2H")),
    commands.ban("web1", "alpha", "PT2H"),
    commands.clear("web1"),
    commands.clear_move("web1", "alpha"),
    commands.add_constraint(BAN),
    commands.add_constraint(replace(BAN, node="bravo", expires="2030-01-01")),
    commands.delete_constraint(BAN.id),
    commands.take_turns({"web2": "web1"}),
    commands.reprobe("web1"),
    commands.clear_node_history("web1", "alpha"),
    commands.cleanup("web1", "alpha"),
    commands.hold("web1", "web2"),
    commands.set_maintenance("web1"),
    commands.release("web1", None),
    commands.set_option("maintenance-mode", "true"),
    commands.delete_option("maintenance-mode"),
    commands.set_node_maintenance("alpha"),
    commands.end_node_maintenance("alpha"),
    commands.standby("alpha", on=True),
    commands.standby("alpha", on=False),
    commands.delete_standby("alpha"),
    commands.confirm_fencing("alpha"),
    commands.set_parameter("web1", "migrate_options", "--live --unsafe"),
    commands.set_operation("web1", dict(MIGRATE_TO)),
    commands.block_failed_migrations("web1", [MIGRATE_TO]),
    commands.set_migration_parameter("web1", MIGRATE_TO, "migrate_options", "a & b"),
    commands.end_probes("web1"),
    commands.replace_element('<op id="web1-to"/>', "replace"),
    commands.abort_job("web 1", "alpha"),
    commands.power_off("web1", "alpha"),
    commands.set_autostart("web1", "alpha", on=True),
    commands.set_autostart("web1", "alpha", on=False),
    commands.set_autostart("web1", "bravo", on=False),
)


@pytest.mark.parametrize("command", COMMANDS, ids=lambda each: each.purpose)
def test_old_intents_and_notes_get_the_meaning_of_their_commands(command):
    step = Step(replace(command, meaning=Meaning()), "running")
    lines = (
        encode(ChangeIntent(kind="start", vm="web1", steps=(step,))).replace(b',"meaning":{}', b""),
        encode(Note(1.0, "changing", "", str(command), command.node, (str(command),))),
    )
    intent, note = read(b"\n".join(lines)).entries
    assert intent.steps[0].command == command
    assert note.sent == (command.meaning, command.meaning)


def test_different_commands_have_different_meanings():
    assert len({each.meaning for each in COMMANDS} - {Meaning()}) == len(COMMANDS)


@pytest.mark.parametrize("line", ["", "reboot", "crm_resource '", "cibadmin --modify --xml-text <"])
def test_unknown_or_damaged_command_has_no_meaning(line):
    assert parse_line(line, None) == Meaning()


def test_verb_of_a_later_version_does_not_make_the_journal_unreadable():
    note = b'{"type":"note","at":1,"stage":"","text":"","sent":[{"verb":"teleport"}]}'
    contents = read(encode(ChangeIntent(kind="start", vm="web1")) + b"\n" + note)
    assert contents.entries[1].sent == (Meaning(),)
