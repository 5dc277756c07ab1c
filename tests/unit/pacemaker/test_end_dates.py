"""Which temporary settings get an end date, where it lies, and what becomes of it."""

from __future__ import annotations

import pytest
from lxml import etree

from backends.model.commands import edit_marks, op_commands, resource_commands
from backends.model.record import format_date
from backends.operations.sending.marks import new_owner
from backends.pacemaker.cib.editor import Editor
from backends.pacemaker.cib.parser import parse_cib
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.dates import Clock
from backends.pacemaker.scheduler.excerpt import excerpt
from support.pacemaker import large_clusters
from support.pacemaker.cibs import cib, vm
from support.pacemaker.records import CIB, LIVE, MIGRATE_TO, after, begin_move, end_move, meaning

NOW = 4_000_000_000.0
"""Far from this machine's clock, like that of a cluster which is wrong."""
HOLD = resource_commands.hold("held", "moving")


def write(text, *edits, at=NOW, run="run", **options):
    return after(text, Editor(text, new_owner(run), at).write(edits, **options))


def protect(text, timeout_s=None):
    own = read(text)["moving"].settings
    return op_commands.override_migration(
        "moving", own.migrate_to, own.migrate_from, block=True, timeout_s=timeout_s, parameters={}
    )


def read(text, at=NOW):
    return {each.id: each for each in parse_cib(text, clock=Clock(at)).vms}


def list_ends(text):
    return [*map(str, etree.fromstring(text).xpath("//meta_attributes/rule/*/@end"))]


def test_the_usual_move_has_no_date():
    text = write(CIB, protect(CIB))
    assert list_ends(text) == []
    assert read(text, NOW + 1e6)["moving"].migrate_to_on_fail == "block"


def test_a_hold_and_the_block_end_together_after_the_timeout_of_the_copy():
    text = write(CIB, protect(CIB, 1000), HOLD)
    assert list_ends(text) == 3 * [format_date(NOW + 1180)]
    for at, in_force in ((NOW + 1179, True), (NOW + 1181, False)):
        vms = read(text, at)
        assert vms["held"].maintenance is in_force
        assert (vms["moving"].migrate_to_on_fail == "block") is in_force
        assert (vms["moving"].migrate_from_on_fail == "block") is in_force
        records = parse_cib(text, clock=Clock(at)).records
        assert [each.has_expired for each in records] == 2 * [not in_force]


def test_the_block_gets_its_date_from_a_later_hold_and_loses_it_with_that():
    text = write(write(CIB, protect(CIB)), HOLD, run="colleague")
    assert len(list_ends(text)) == 3
    assert list_ends(write(text, resource_commands.release("held", None))) == []


def test_a_write_moves_the_date_on_only_when_that_is_near():
    text = write(CIB, protect(CIB), HOLD)
    assert write(text, at=NOW + 200) == write(text, HOLD, at=NOW + 200) == text
    assert list_ends(write(text, at=NOW + 220)) == 3 * [format_date(NOW + 520)]


def test_a_date_is_set_and_renewed_by_the_clock_that_is_furthest_ahead():
    def write_with_lead(text, *edits):
        return after(text, Editor(text, new_owner("run"), NOW, lead_s=3600).write(edits))

    expected = 3 * [format_date(NOW + 3900)]
    assert list_ends(write_with_lead(CIB, protect(CIB), HOLD)) == expected
    # For that clock it has passed, but the DC still honours it.
    assert list_ends(write_with_lead(write(CIB, protect(CIB), HOLD))) == expected


def test_nobody_moves_the_date_of_another_operation_or_one_that_has_passed():
    text = write(CIB, protect(CIB), HOLD)
    assert write(text, at=NOW + 220, run="colleague") == write(text, at=NOW + 301) == text


def test_a_guard_without_a_date_takes_it_from_all_that_is_set_for_its_vm():
    guard = resource_commands.hold("moving", "moving", expires=False)
    text = write(write(CIB, protect(CIB), HOLD), guard)
    again = write(text, resource_commands.hold("moving", "moving"), HOLD)
    assert list_ends(text) == list_ends(again) == []
    assert all(read(again, NOW + 1e6)[name].maintenance for name in ("moving", "held"))
    releases = (resource_commands.release(name, None) for name in ("moving", "held"))
    ended = write(again, *releases)
    assert meaning(after(ended, end_move(ended))) == meaning(CIB)


def test_what_the_operator_keeps_has_no_date():
    kept = edit_marks.permanent(protect(CIB))
    text = write(write(CIB, protect(CIB), HOLD), kept)
    assert read(text, NOW + 1e6)["moving"].migrate_to_on_fail == "block"


@pytest.mark.parametrize(
    ("name", "before", "value"),
    [("maintenance", "false", "TRUE"), ("target-role", "Started", "Stopped")],
)
def test_the_sites_own_value_makes_room_and_comes_back(name, before, value):
    site = cib(vm("moving", {**LIVE, name: before}, MIGRATE_TO.format("op")))
    edit = resource_commands.set_meta("moving", name, value)
    text = write(site, edit_marks.for_now(edit, "moving", expires=True))
    assert text.count(f'name="{name}"'.encode()) == len(list_ends(text)) == 1
    swept = after(text, Editor(text, new_owner("next"), NOW + 1e6).remove_expired())
    assert meaning(swept) == meaning(site)


def test_a_holder_does_not_make_a_move_need_the_whole_cib():
    site = large_clusters.balanced(4, 24)
    root = etree.fromstring(write(site, resource_commands.hold("vm0005", "vm0000")))
    assert excerpt(root, ["vm0001"], large_clusters.nodes(4)[2:]) is not None


def test_a_holder_is_no_utilization_and_leaves_nothing_behind():
    text = write(CIB, HOLD)
    held = next(p for p in ResolvedConfig(etree.fromstring(text)).primitives() if p.id == "held")
    assert not held.utilization()
    assert meaning(write(text, resource_commands.release("held", None))) == meaning(CIB)


@pytest.mark.parametrize("rival", ["template", "second set"])
def test_a_date_outranks_a_value_that_cannot_make_room(rival):
    started = '<meta_attributes id="{0}"><nvpair id="{0}-role" name="target-role" value="Started"/>'
    one, two = (started.format(name) + "</meta_attributes>" for name in ("one", "two"))
    agent = 'class="ocf" provider="heartbeat" type="VirtualDomain"'
    site = cib(
        f'<template id="t" {agent}>{one}</template><primitive id="moving" template="t"/>'
        if rival == "template"
        else f'<primitive id="moving" {agent}>{one}{two}</primitive>'
    )
    stop = resource_commands.set_meta("moving", "target-role", "Stopped")
    text = write(site, edit_marks.for_now(stop, "moving", expires=True))
    for each in (text, write(text, resource_commands.hold("moving", "moving"))):
        [moving] = ResolvedConfig(etree.fromstring(each), Clock(NOW)).primitives()
        assert moving.meta()["target-role"] == "Stopped"


def test_a_command_that_deletes_a_dated_value_finds_it():
    command = resource_commands.delete_meta("held", "maintenance")
    text = write(write(CIB, HOLD), run="colleague", followed_by=[command])
    assert etree.fromstring(text).xpath("//meta_attributes/nvpair[@name='maintenance']")
    assert not read(after(write(CIB, HOLD), command))["held"].maintenance


def test_tuning_ends_after_its_migration_and_is_not_revived():
    own = read(CIB)["moving"].settings
    tuning = {"migrate_options": "--auto-converge"}
    tune = op_commands.override_migration(
        "moving", own.migrate_to, own.migrate_from, block=True, timeout_s=600, parameters=tuning
    )
    text = write(CIB, tune)
    taken_over = write(text, protect(text), at=NOW + 5000, run="colleague")
    for each in (text, taken_over):
        ends = etree.fromstring(each).xpath("//op/instance_attributes/rule/*/@end")
        assert ends == [format_date(NOW + 780)]
    assert read(text, NOW + 1e6)["moving"].migrate_to_on_fail == "block"


def test_a_value_that_would_be_missed_gets_no_date():
    site = cib(vm("held", {"maintenance": "on"}))
    assert read(write(site, HOLD), NOW + 1e6)["held"].maintenance


def test_only_what_has_expired_is_removed():
    text = after(CIB, begin_move(CIB))
    assert Editor(text, new_owner("next")).remove_expired() is None
    swept = after(text, Editor(text, new_owner("next"), NOW).remove_expired())
    [record] = parse_cib(swept).records
    assert (list_ends(swept), record.prefers) == ([], "bravo")
    assert meaning(after(swept, end_move(swept))) == meaning(CIB)


@pytest.mark.parametrize("at", [NOW + 1, NOW + 1e6], ids=["in force", "expired"])
def test_a_command_for_the_same_attribute_does_not_write_under_the_date(at):
    command = resource_commands.set_maintenance("held")
    text = write(write(CIB, HOLD), at=at, run="colleague", followed_by=[command])
    assert list_ends(text) == []
    assert read(after(text, command), NOW + 1e7)["held"].maintenance
