"""A constraint that has to stay keeps its record, so that it never passes for the site's own."""

from __future__ import annotations

import pytest

from backends.model.commands import constraint_commands
from backends.model.errors import NotPermitted
from backends.model.meaning import Verb
from backends.model.replace import replace
from backends.writer import Writer
from support.cli.scene import calm, end_of


class ConstraintsOnly(Writer):
    """A login that ACLs restrict to constraints."""

    def __init__(self, writer):
        self._writer = writer

    async def require_permission(self, commands):
        if any(each.meaning.verb not in (Verb.MOVE, Verb.CLEAR) for each in commands):
            raise NotPermitted("permission denied")

    async def send(self, command):
        if "configuration/resources" in str(command):
            raise NotPermitted("permission denied")
        return await self._writer.send(command)


def list_left(backend):
    """Return where web1 runs, its constraints, and the nodes that records name."""
    cluster = end_of(backend)
    vm = cluster.vm("web1")
    return vm.node, [each.id for each in vm.constraints], [r.prefers for r in cluster.records]


PINNED = ("alpha", ["cli-prefer-web1"], ["alpha"])


@pytest.fixture
def backend(vmferry):
    """web1 prefers bravo. Its migration there has failed, and the recovery keeps it on alpha."""
    backend = calm()
    assert vmferry("ban", "web1", "bravo", "--yes", on=backend).code == 0
    backend.world.guest("web1").preferences["bravo"] = 5000
    backend.world.fail_next_migration("web1")
    assert vmferry("ban", "web1", "bravo", "--lift", "--yes", on=backend).code == 1
    assert list_left(backend) == PINNED
    return backend


@pytest.mark.parametrize("line", ["check --quick", "status"])
def test_the_pin_of_a_recovery_is_named_with_advice_that_works(vmferry, backend, line):
    said = " ".join(vmferry(*line.split(), on=backend).out.split())
    assert "web1 has the constraint for alpha" in said and "vmferry clear web1" in said
    assert vmferry("clear", "web1", "--yes", on=backend).code == 0
    assert list_left(backend) == ("bravo", [], [])


def test_clear_removes_the_pin_but_no_ban_of_the_site(vmferry, backend):
    backend.world.execute(constraint_commands.ban("web1", "charlie").argv)
    assert vmferry("clear", "web1", "--yes", on=backend).code == 0
    assert list_left(backend) == ("bravo", ["cli-ban-web1-on-charlie"], [])


@pytest.mark.parametrize(
    "line", ["abort web1", "refresh web1", "fix web1", "restart web1 --allow-reboot"]
)
def test_another_operation_does_not_begin_the_migration_again(vmferry, backend, line):
    assert vmferry(*line.split(), "--yes", on=backend).code == 0
    assert list_left(backend) == PINNED


@pytest.mark.parametrize("line", ["abort web1", "refresh web1", "restart web1 --allow-reboot"])
def test_the_next_operation_removes_a_pin_that_has_no_effect(vmferry, backend, line):
    del backend.world.guest("web1").preferences["bravo"]
    assert vmferry(*line.split(), "--yes", on=backend).code == 0
    assert list_left(backend) == ("alpha", [], [])


@pytest.mark.parametrize("line", ["maintenance web1", "stop web1 --allow-reboot"])
def test_a_pin_stays_while_the_scheduler_cannot_show_its_effect(vmferry, backend, line):
    assert vmferry(*line.split(), "--yes", on=backend).code == 0
    assert list_left(backend)[1:] == PINNED[1:]


@pytest.mark.parametrize("is_cleared_by_hand", [False, True])
@pytest.mark.parametrize("line", ["prefer web1 alpha", "move web1 alpha --keep"])
def test_a_preference_that_is_asked_for_has_no_record(vmferry, backend, line, is_cleared_by_hand):
    del backend.world.guest("web1").preferences["bravo"]
    if is_cleared_by_hand:
        backend.world.execute(constraint_commands.clear("web1").argv)
    assert vmferry(*line.split(), "--yes", on=backend).code == 0
    assert list_left(backend) == ("alpha", ["cli-prefer-web1"], [])


def test_a_colleagues_preference_with_a_lifetime_is_not_the_pin(vmferry, backend):
    own = replace(end_of(backend).vm("web1").constraints[0], expires="2099-01-01 00:00:00Z")
    backend.world.execute(constraint_commands.clear("web1").argv)
    backend.world.execute(constraint_commands.add_constraint(own).argv)
    assert vmferry("clear", "web1", "--yes", on=backend).code == 0
    assert list_left(backend) == ("alpha", ["cli-prefer-web1"], [])


@pytest.mark.parametrize("line", ["check --quick", "status"])
def test_a_pin_that_was_removed_by_hand_is_not_said_to_be_there(vmferry, backend, line):
    del backend.world.guest("web1").preferences["bravo"]
    backend.world.execute(constraint_commands.clear("web1").argv)
    said = " ".join(vmferry(*line.split(), on=backend).out.split())
    assert "web1 has its record" in said and "vmferry clear web1" in said
    assert vmferry("clear", "web1", "--yes", on=backend).code == 0
    assert list_left(backend) == ("alpha", [], [])


@pytest.mark.parametrize("line", ["move web1 bravo", "clear web1"])
def test_a_pin_does_not_fail_a_login_that_may_write_no_record(vmferry, backend, line):
    backend.writer = ConstraintsOnly(backend.writer)
    ended = vmferry(*line.split(), "--yes", on=backend)
    assert (ended.code, list_left(backend)[:2]) == (0, ("bravo", [])), ended.err
