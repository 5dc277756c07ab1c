"""A small cluster, and the writes by which a move begins and ends in its CIB."""

from __future__ import annotations

from lxml import etree

from backends.model.commands import constraint_commands, edit_marks, op_commands, resource_commands
from backends.model.plan import Command
from backends.operations.checks.safeguards import list_releases
from backends.operations.sending.marks import new_owner
from backends.pacemaker.cib.editor import Editor
from backends.pacemaker.cib.edits import apply_commands
from backends.pacemaker.cib.parser import parse_cib
from support.pacemaker.cibs import cib, vm

LIVE = {"allow-migrate": "true"}
MIGRATE_TO = '<op id="{}" name="migrate_to" interval="0s" timeout="120s"/>'
CIB = cib(
    vm("moving", LIVE, MIGRATE_TO.format("op-1"), {"config": "/a"})
    + vm("held", LIVE, MIGRATE_TO.format("op-2"), {"config": "/b"})
    + vm("bare", None, MIGRATE_TO.format("op-3"), {"config": "/c"})
)
"""`bare` is held too. It has no meta attributes, so the record is its first set."""


def begin_move(text: bytes, run: str = "3fa9c2d1", now: float | None = None) -> Command:
    """Return the write that moves a VM with every kind of safeguard."""
    own = next(each.settings for each in parse_cib(text).vms if each.id == "moving")
    tuning = {"migrate_options": "--auto-converge"}
    edits = (
        constraint_commands.moves({"moving": "bravo"}),
        op_commands.override_migration(
            "moving", own.migrate_to, own.migrate_from, block=True, timeout_s=600, parameters=tuning
        ),
        edit_marks.for_now(resource_commands.set_meta("moving", "failure-timeout", "0")),
        constraint_commands.serialize({"moving": "held"}),
        resource_commands.hold("held", "moving"),
        resource_commands.hold("bare", "moving"),
    )
    return Editor(text, new_owner(run), now).write(edits)


def end_move(text: bytes) -> Command | None:
    """Return the write that reverts all records, by somebody who has only the CIB."""
    editor = Editor(text, new_owner("colleague"))
    records = editor.list_records()
    clears = (constraint_commands.clear_move(r.resource, r.prefers) for r in records if r.prefers)
    return editor.write((*list_releases(records), *map(edit_marks.permanent, clears)), records)


def after(text: bytes, *written: Command | None) -> bytes:
    root = etree.fromstring(text)
    apply_commands(root, [*filter(None, written)])
    return etree.tostring(root)


def meaning(text: bytes) -> list[str]:
    """List the resources and constraints without their order, empty sets and generated ids."""

    def describe(element: etree._Element) -> str:
        is_named = element.tag in ("primitive", "group")
        words = (f"{k}={v}" for k, v in sorted(element.items()) if k != "id" or is_named)
        return " ".join((element.tag, *words))

    elements = etree.fromstring(text).xpath("//resources//* | //constraints//*")
    return sorted(
        "/".join(map(describe, each.xpath("ancestor-or-self::*")[3:]))
        for each in elements
        if describe(each) != each.tag
    )
