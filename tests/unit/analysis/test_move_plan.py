"""The plan of a move: its steps, warnings and commands, as the operator confirms them."""

from __future__ import annotations

import pytest

from backends.model.cluster import VM, Constraint, ConstraintKind, Operation
from backends.model.commands import (
    constraint_commands,
    edit_marks,
    history_commands,
    resource_commands,
)
from backends.model.plan import ActionKind
from backends.model.replace import replace
from support.core.clusters import GiB, make_cluster, vm
from support.core.predicted_moves import MIGRATES, action, plan
from tui.cli.formats.cluster import plan_document


def test_a_live_plan_says_its_steps_its_commands_and_its_deadline() -> None:
    found = plan(MIGRATES)
    assert [str(command) for command in found.commands] == [
        "crm_resource --move --resource web1 --node bravo",
        "crm_resource --clear --resource web1 --node bravo",
    ]
    assert "Pacemaker migrates web1 live from alpha to bravo" in found.steps
    assert (found.deadline_s, found.reboots) == (120.0, False)


def test_a_plan_that_reboots_says_so_in_its_steps() -> None:
    found = plan(action(ActionKind.MOVE, "db1"), vms=("db1",))
    assert "Pacemaker shuts db1 down on alpha and starts it on bravo" in found.steps
    assert (found.reboots, found.deadline_s) == (True, None)


def test_a_reboot_beside_the_move_needs_the_same_consent() -> None:
    assert plan(MIGRATES, action(ActionKind.MOVE, "db1")).reboots
    assert not plan(MIGRATES, action(ActionKind.MIGRATE, "web2")).reboots


def test_a_refused_plan_would_send_nothing() -> None:
    found = plan()
    assert (found.commands, found.steps, found.warnings) == ((), (), ())


@pytest.mark.parametrize(
    ("limit_s", "words"),
    [
        (15.0, "db1 has 15 s to shut down before the power is cut"),
        (0.0, "db1 has no time to shut down; the power is cut immediately"),
        (None, "it is not known how much time db1 has to shut down"),
    ],
)
def test_a_plan_that_stops_a_guest_says_when_its_power_is_cut(
    limit_s: float | None, words: str
) -> None:
    stopped = replace(vm("db1", live=False), shutdown_limit_s=limit_s)
    found = plan(
        action(ActionKind.MOVE, "db1"), vms=("db1",), cluster=make_cluster(stopped, vm("web1"))
    )
    assert found.warnings[0] == words
    assert plan_document(found)["shutdown_limits_s"] == {"db1": limit_s}
    assert plan_document(plan(MIGRATES))["shutdown_limits_s"] == {}


def block(name: str) -> VM:
    return replace(vm(name), migrate_to_on_fail="block", migrate_from_on_fail="block")


def test_what_failing_would_mean_is_said_unless_on_fail_blocks() -> None:
    assert any("restarts the guest" in w for w in plan(MIGRATES).warnings)
    half = make_cluster(replace(vm("web1"), migrate_to_on_fail="block"))
    [arrival] = [w for w in plan(MIGRATES, cluster=half).warnings if "restarts the guest" in w]
    assert "on-fail of migrate_from" in arrival
    whole = make_cluster(block("web1"))
    assert not any("restarts the guest" in w for w in plan(MIGRATES, cluster=whole).warnings)


def test_a_vm_that_migrates_beside_runs_the_same_risk() -> None:
    found = plan(MIGRATES, action(ActionKind.MIGRATE, "web2"))
    [risk] = [warning for warning in found.warnings if "restarts the guest" in warning]
    assert "web1 or web2" in risk
    [own] = [warning for warning in found.warnings if "into maintenance mode" in warning]
    assert "web2" not in own, "vmferry protects only what it moves"


def test_what_vmferry_would_do_by_itself_stands_in_the_plan_word_by_word() -> None:
    [warning] = [w for w in plan(MIGRATES).warnings if "into maintenance mode" in w]
    assert warning.endswith(str(resource_commands.set_maintenance("web1")))


def test_a_copy_that_cannot_make_its_deadline_is_said_before() -> None:
    slow = replace(
        vm("web1"),
        memory_bytes=4 * GiB,
        migration_speed_bytes_per_s=16 << 20,
        migrate_to_on_fail="block",
    )
    told = "web1 needs 256 s at its migration speed, but the migrate_to timeout is 120 s"
    assert told in plan(MIGRATES, cluster=make_cluster(slow)).warnings


def test_a_timeout_that_is_not_known_is_no_deadline() -> None:
    unknown = make_cluster(replace(vm("web1"), migrate_to_timeout_s=None))
    found = plan(MIGRATES, cluster=unknown)
    assert found.deadline_s is None
    assert any("its timeout (which is unknown)" in warning for warning in found.warnings)


def test_constraints_that_go_as_well_are_named() -> None:
    left = Constraint("cli-ban-web1-on-bravo", "web1", "bravo", ConstraintKind.BAN)
    found = plan(MIGRATES, cluster=make_cluster(replace(vm("web1"), constraints=(left,))))
    assert any("cli-ban-web1-on-bravo" in warning for warning in found.warnings)


def test_an_earlier_stay_on_the_target_is_forgotten_before_the_move() -> None:
    """What it left there could have the guest restarted when anything changes during the copy."""
    stay = (Operation("bravo", "migrate_from", 3, 0, 0, 100.0),)
    found = plan(MIGRATES, cluster=make_cluster(replace(vm("web1"), history=stay)))
    forget = history_commands.clear_node_history("web1", "bravo")
    assert found.commands[0] == forget and found.steps[0] == forget.purpose


def test_those_that_no_failure_restarts_are_told_in_one_write() -> None:
    both = (MIGRATES, action(ActionKind.MIGRATE, "web2"))
    blocking = make_cluster(block("web1"), block("web2"))
    found = plan(*both, vms=("web1", "web2"), cluster=blocking)
    together = constraint_commands.moves({"web1": "bravo", "web2": "bravo"})
    rest = (constraint_commands.clear_move(vm, "bravo") for vm in ("web1", "web2"))
    assert found.commands == (together, *map(edit_marks.permanent, rest))
    half = replace(vm("web2"), migrate_to_on_fail="block")
    for other in (vm("web2"), half):
        one = make_cluster(block("web1"), other)
        assert together not in plan(*both, vms=("web1", "web2"), cluster=one).commands
