"""What the commands do about records that they cannot read, and about a colleague's maintenance."""

from __future__ import annotations

import json
import math

import pytest

from backends.model.commands import resource_commands
from backends.model.effects import probed_by
from support.cli.scene import calm, end_of
from support.operations.scene import HookedWriter
from support.workflow_helpers import written

OWNER = {"vmferry-run": "3fa9c2d1", "vmferry-by": "anna@jump1", "vmferry-since": "yesterday"}
LATER = {"vmferry-format": "6", "vmferry-set-1": "on-fail=block op=web1-migrate_to"}
DAMAGED = {"vmferry-set-1": "priority=100"}


def with_record(pairs):
    backend = calm()
    backend.world.guest("web1").on_fail = "block"
    backend.world.state.records = {"web1": {"vmferry-web1-3fa9c2d1": OWNER | pairs}}
    backend.world.state.touch(backend.world.guest("web1"))
    return backend


@pytest.mark.parametrize(
    ("pairs", "kind", "advice"),
    [
        (LATER, "a newer version of vmferry", "upgrade vmferry"),
        (DAMAGED, "damaged record", "by hand"),
    ],
    ids=["later", "damaged"],
)
@pytest.mark.parametrize("line", ["status", "doctor", "clear web1 --yes", "release web1 --yes"])
def test_unreadable_record_is_named_with_its_remedy(vmferry, line, pairs, kind, advice):
    backend = with_record(pairs)
    ended = vmferry(*line.split(), on=backend)
    said = " ".join((ended.out + ended.err).split())
    assert kind in said and advice in said and "vmferry clear web1" not in said
    assert (ended.code == 4, written(backend)) == ("--yes" in line, [])


def test_monitoring_sees_an_unreadable_record(vmferry):
    ended = vmferry("check", "--quick", on=with_record(LATER))
    assert ended.code == 1 and "a newer version of vmferry" in ended.out
    [record] = json.loads(vmferry("status", "--json", on=with_record(LATER)).out)["records"]
    assert "format 6" in record["unreadable"]


def test_move_leaves_an_unreadable_record_as_it_is(vmferry):
    backend = with_record(LATER)
    records = backend.world.state.records
    assert vmferry("migrate", "web1", "bravo", "--yes", on=backend).code == 0
    assert (backend.world.state.records, backend.world.guest("web1").on_fail) == (records, "block")


def test_clear_does_not_overlook_the_record_of_a_vmferry_that_was_just_killed(vmferry):
    backend = with_record(LATER | {"vmferry-format": "1"})
    backend.world.state.signs[OWNER["vmferry-run"]] = math.inf
    ended = vmferry("clear", "web1", "--yes", on=backend)
    assert (ended.code, written(backend)) == (4, [])
    assert "web1 has on-fail=block" in ended.err and "try again in 20 s" in ended.err


def test_colleagues_maintenance_outlasts_a_refresh(vmferry):
    backend = calm()

    async def maintain(command):
        if probed_by([command]):
            backend.world.execute(resource_commands.set_maintenance("web1").argv)

    backend.writer = HookedWriter(backend.writer, maintain)
    ended = vmferry("refresh", "web1", "--yes", on=backend)
    assert ended.code == 0, ended.err
    assert (end_of(backend).vm("web1").own_maintenance, end_of(backend).records) == ("true", ())
