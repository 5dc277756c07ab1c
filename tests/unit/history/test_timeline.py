"""The timeline: events in order, each under its cause."""

from __future__ import annotations

from collections.abc import Iterable

from backends.history.timeline.builder import worst_first
from backends.model.commands import resource_commands
from backends.model.event_kind import EventKind
from backends.model.timeline import Entry, Severity
from backends.operations.sending.marks import new_owner
from backends.pacemaker.cib.editor import Editor
from support.history.cibs import cib, operation, taken
from support.history.timeline import build_timeline
from support.pacemaker.records import after


def kinds(entries: Iterable[Entry]) -> list[str]:
    return [entry.kind for entry in entries]


RUNS = {("web", "alpha"): [operation("start", 900)]}


def test_a_hold_with_an_end_date_is_one_entry() -> None:
    before, hold = cib(990, RUNS, epoch=999), resource_commands.hold("web", "db")
    text = cib(1000, RUNS)
    held = after(text, Editor(text, new_owner("run"), 1000).write([hold]))
    (entry,) = build_timeline([taken(before, 990), taken(held, 1000, "pe-input-2.bz2")])
    assert (entry.kind, entry.is_temporary, entry.effects) == ("vm-maintenance", True, ())


def test_a_migration_is_one_entry_with_its_way_and_its_length() -> None:
    ban = '<rsc_location id="cli-ban-web-on-alpha" rsc="web" node="alpha" score="-INFINITY"/>'
    there = {
        ("web", "alpha"): [
            operation("migrate_to", 1000, 12, call=20, to="bravo"),
            operation("stop", 1013, 1, call=21),
        ],
        ("web", "bravo"): [operation("migrate_from", 1012, 1, call=9, to="bravo")],
    }
    inputs = [
        taken(cib(990, RUNS, epoch=999), 990),
        taken(cib(1000, RUNS, constraints=ban), 1000, "pe-input-2.bz2"),
        taken(cib(1020, there, constraints=ban), 1020, "pe-input-3.bz2"),
    ]
    (banned,) = build_timeline(inputs)
    assert (banned.kind, banned.vm, banned.node) == ("ban", "web", "alpha")
    assert banned.who == "root with crm_resource on alpha"
    (moved,) = banned.effects
    assert (moved.kind, moved.node, moved.target, moved.took_s) == (
        "migrated",
        "alpha",
        "bravo",
        13.0,
    )


def test_a_lost_node_is_one_entry_with_its_vms_under_it() -> None:
    started = {("web", "bravo"): [operation("start", 1015, 3, call=4)]}
    inputs = [
        taken(cib(990, RUNS), 990),
        taken(cib(1010, RUNS, down=["alpha"]), 1010, "pe-warn-1.bz2"),
        taken(cib(1030, started, fenced=["alpha"]), 1030, "pe-input-3.bz2"),
        taken(cib(1090, started), 1090, "pe-input-4.bz2"),
    ]
    lost, back = build_timeline(inputs)
    assert (lost.kind, lost.node, lost.severity, lost.who) == (
        "node-lost",
        "alpha",
        Severity.BAD,
        None,
    )
    assert sorted(kinds(lost.effects)) == ["node-fenced", "started"]
    assert (back.kind, back.node) == ("node-back", "alpha")


def test_a_copy_that_timed_out_explains_the_restart_behind_it() -> None:
    failed = {
        ("web", "alpha"): [
            operation(
                "migrate_to", 1000, 30, rc=1, status=2, call=20, to="bravo", reason="timed out"
            ),
        ]
    }
    again = {
        ("web", "alpha"): [*failed["web", "alpha"], operation("start", 1035, 2, call=22)],
    }
    inputs = [
        taken(cib(990, RUNS), 990),
        taken(cib(1031, failed), 1031, "pe-input-2.bz2"),
        taken(cib(1050, again), 1050, "pe-input-3.bz2"),
    ]
    (failure,) = build_timeline(inputs)
    assert failure.kind == "migrate_to-timed-out"
    assert failure.worst is Severity.BAD
    assert failure.reason == "timed out"
    assert kinds(failure.effects) == ["started"]


def test_a_standby_names_who_set_it_and_a_colleagues_tool() -> None:
    inputs = [
        taken(cib(990, RUNS, epoch=999), 990),
        taken(
            cib(1000, RUNS, standby=["alpha"], who="ann", client="crm_attribute"),
            1000,
            "pe-input-2.bz2",
        ),
        taken(cib(1060, RUNS, who="bob", epoch=1001), 1060, "pe-input-3.bz2"),
    ]
    on, off = build_timeline(inputs)
    assert (on.kind, on.node, on.who) == (
        "standby",
        "alpha",
        "ann with crm_attribute on alpha",
    )
    assert (off.kind, off.who) == ("standby-over", "bob with crm_resource on alpha")


def test_change_written_by_the_cluster_has_no_author() -> None:
    constraint = '<rsc_location id="cli-prefer-web" rsc="web" node="bravo" score="INFINITY"/>'
    inputs = [
        taken(cib(990, RUNS), 990),
        taken(
            cib(1000, RUNS, constraints=constraint, client="pacemaker-controld"),
            1000,
            "pe-input-2.bz2",
        ),
    ]
    (set_,) = build_timeline(inputs)
    assert set_.who is None


def test_the_digest_begins_with_the_gravest() -> None:
    entries = [
        Entry(1, EventKind.STARTED, Severity.NEUTRAL, "a"),
        Entry(
            2,
            EventKind.BAN,
            Severity.WARNING,
            "b",
            effects=(Entry(3, EventKind.FAILURE, Severity.BAD, "c"),),
        ),
        Entry(4, EventKind.MIGRATED, Severity.GOOD, "d"),
    ]
    assert kinds(worst_first(entries)) == ["ban", "started", "migrated"]


def test_a_tool_that_is_not_told_is_not_made_up() -> None:
    """Pacemaker 3.0 writes the user where 2.1 wrote the tool."""
    ban = '<rsc_location id="cli-ban-web-on-alpha" rsc="web" node="alpha" score="-INFINITY"/>'
    inputs = [
        taken(cib(990, RUNS, epoch=999), 990),
        taken(cib(1000, RUNS, constraints=ban, client="root"), 1000, "pe-input-2.bz2"),
    ]
    assert [entry.who for entry in build_timeline(inputs)] == ["root on alpha"]


def test_a_node_lost_without_fencing_is_told_as_the_danger_that_it_is() -> None:
    """Its VMs are started elsewhere at once: nobody waits for a fencing that never comes."""
    unfenced = (
        b'<crm_config><cluster_property_set id="o"><nvpair id="o1" '
        b'name="stonith-enabled" value="false"/></cluster_property_set></crm_config>'
    )
    before, after = (
        each.replace(b"<crm_config/>", unfenced)
        for each in (cib(990, RUNS), cib(1010, RUNS, down=["alpha"]))
    )
    (lost,) = build_timeline([taken(before, 990), taken(after, 1010, "pe-input-2.bz2")])
    assert (lost.kind, lost.node, lost.severity) == ("node-lost", "alpha", Severity.BAD)
    assert "will not be fenced" in lost.text and "must be fenced" not in lost.text
