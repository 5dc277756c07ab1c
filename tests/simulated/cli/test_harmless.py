"""What harms no guest needs no further option, whatever else is going on in the cluster."""

from __future__ import annotations

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.op_history import record_result
from support.cli.scene import calm
from support.operations.scene import boots, rebooted, typed
from support.workflow_helpers import written


def begin_copy(backend, vm, node):
    typed(backend, "crm_resource", "--move", "--resource", vm, "--node", node)
    backend.world.advance(3)
    assert backend.world.cluster().migration(vm)


def set_meta(backend, vm, name, value):
    typed(backend, "crm_resource", "--resource", vm, "--meta", "-p", name, "-v", value)


def remember_failure(backend, vm, node):
    record_result(backend.world.state, backend.world.guest(vm), node, "monitor", 1, 0, "it died")


@pytest.mark.parametrize("command", ["unstandby delta", "clear web1", "evacuate charlie"])
def test_a_colleagues_migration_is_waited_for(vmferry, command):
    backend = SimulatedBackend(4, 8, 1, 100.0, "calm")
    typed(backend, "crm_standby", "--node", "delta", "--update", "on")
    typed(backend, "crm_resource", "--ban", "--resource", "web1", "--node", "delta")
    backend.world.advance(900)
    begin_copy(backend, "web2", "charlie")
    before = boots(backend)
    ended = vmferry(*command.split(), "--yes", "--verbose", on=backend)
    assert ended.code == 0, ended.err
    assert "waiting" in ended.err
    assert written(backend) and not rebooted(backend, before)


def test_a_standby_is_not_ended_while_it_migrates_guests(vmferry):
    backend = calm()
    typed(backend, "crm_standby", "--node", "alpha", "--update", "on")
    backend.world.advance(3)
    assert vmferry("unstandby", "alpha", "--yes", on=backend).code == 4
    assert written(backend) == []


def test_a_failure_that_is_over_is_a_warning_for_a_rolling_reboot(vmferry):
    backend = calm()
    remember_failure(backend, "web1", "alpha")
    ended = vmferry("rolling-reboot", "charlie", "--yes", on=backend)
    assert ended.code == 0, ended.err
    assert "monitor of web1 failed earlier on alpha" in ended.err


def test_a_vm_that_cannot_start_can_be_told_to_stay_off(vmferry):
    backend = calm()
    backend.world.guest("staging").cannot_start_on = frozenset(backend.world.state.hosts)
    set_meta(backend, "staging", "target-role", "Started")
    backend.world.advance(60)
    ended = vmferry("stop", "staging", "--yes", on=backend)
    assert ended.code == 0, ended.err
    assert backend.world.guest("staging").target_role == "Stopped"


def test_a_vm_that_is_starting_can_be_stopped(vmferry):
    backend = calm()
    set_meta(backend, "staging", "target-role", "Started")
    backend.world.advance(1)
    assert backend.world.cluster().vm("staging").state.value == "starting"
    ended = vmferry("stop", "staging", "--yes", on=backend)
    assert ended.code == 0, ended.err
    assert backend.world.guest("staging").host is None


@pytest.mark.parametrize(
    ("command", "node", "code"),
    [("ban", "bravo", 0), ("prefer", "alpha", 0), ("ban", "alpha", 4), ("prefer", "bravo", 4)],
)
def test_a_vm_in_maintenance_takes_constraints_that_do_not_move_it(vmferry, command, node, code):
    backend = calm()
    set_meta(backend, "web1", "maintenance", "true")
    ended = vmferry(command, "web1", node, "--yes", on=backend)
    assert ended.code == code, ended.err


def constraints(backend, vm):
    return [(each.kind.value, each.node) for each in backend.world.cluster().vm(vm).constraints]


def test_a_failed_vm_can_be_stopped(vmferry):
    backend = calm()
    remember_failure(backend, "web1", "alpha")
    backend.world.guest("web1").failed = True
    assert backend.world.cluster().vm("web1").state.value == "failed"
    ended = vmferry("stop", "web1", "--yes", on=backend)
    assert ended.code == 0, ended.err
    assert backend.world.guest("web1").host is None


@pytest.mark.parametrize("earlier", [("prefer", "alpha"), ("ban", "bravo")])
def test_a_preference_replaces_a_constraint_and_undo_restores_it(vmferry, earlier):
    backend = calm()
    before = boots(backend)
    vmferry(earlier[0], "web1", earlier[1], "--for", "2d", "--yes", on=backend)
    ended = vmferry("prefer", "web1", "bravo", "--yes", on=backend)
    assert ended.code == 0, ended.err
    assert "replaces the constraint" in ended.err
    assert constraints(backend, "web1") == [("prefer", "bravo")]
    undone = vmferry("undo", "--yes", on=backend)
    assert undone.code == 0, undone.err
    assert constraints(backend, "web1") == [earlier]
    assert not rebooted(backend, before)


def test_a_ban_gets_another_lifetime(vmferry):
    backend, ends = calm(), []
    for lifetime in ([], ["--for", "1h"], ["--for", "2d"]):
        ended = vmferry("ban", "web1", "bravo", *lifetime, "--yes", on=backend)
        assert ended.code == 0, ended.err
        [ban] = backend.world.cluster().vm("web1").constraints
        ends.append(ban.expires)
    assert ends[0] is None and ends[1] < ends[2]


def test_the_dry_run_of_an_evacuation_waits_for_an_arriving_vm(vmferry):
    backend = calm()
    begin_copy(backend, "web2", "charlie")
    ended = vmferry("evacuate", "charlie", "--dry-run", on=backend)
    assert ended.code == 0, ended.err
    assert "web2" in ended.out and not written(backend)


def test_an_evacuation_follows_a_standby_that_is_still_emptying_the_node(vmferry):
    backend = calm()
    typed(backend, "crm_standby", "--node", "bravo", "--update", "on")
    ended = vmferry("evacuate", "bravo", "--yes", on=backend)
    assert ended.code == 0, ended.err
    assert all(vm.node != "bravo" for vm in backend.world.cluster().vms)


def test_an_evacuation_names_the_vm_that_a_standby_cannot_move(vmferry):
    backend = calm()
    set_meta(backend, "web1", "maintenance", "true")
    typed(backend, "crm_standby", "--node", "alpha", "--update", "on")
    ended = vmferry("evacuate", "alpha", "--yes", on=backend)
    assert ended.code == 4 and "has not moved web1:" in ended.err


def test_an_abort_during_a_standby_advises_what_works(vmferry):
    backend = calm()
    typed(backend, "crm_standby", "--node", "alpha", "--update", "on")
    backend.world.advance(3)
    ended = vmferry("abort", backend.world.cluster().migrations[0].vm, "--yes", on=backend)
    assert "then run `vmferry unstandby alpha`" in " ".join(ended.err.split())
    backend.world.advance(900)
    assert vmferry("unstandby", "alpha", "--yes", on=backend).code == 0


def test_maintenance_of_a_group_leaves_that_of_its_member(vmferry):
    backend = calm()
    set_meta(backend, "mail", "maintenance", "true")
    for command in (["maintenance", "mail-service"], ["undo"]):
        ended = vmferry(*command, "--yes", on=backend)
        assert ended.code == 0, ended.err
        assert backend.world.cluster().vm("mail").own_maintenance == "true"
    assert not any("crm_resource" in each for each in written(backend))


@pytest.mark.parametrize(("nodes", "code", "node_boots"), [(5, 0, 2), (4, 4, 1)])
def test_a_node_is_rebooted_beside_an_offline_one_if_quorum_holds(vmferry, nodes, code, node_boots):
    backend = SimulatedBackend(nodes, 3, 1, 100.0, "calm")
    backend.world.kill("delta")
    backend.world.advance(900)
    before = boots(backend)
    ended = vmferry("rolling-reboot", "bravo", "--yes", on=backend)
    assert ended.code == code, ended.err
    assert "delta is offline" in ended.err
    assert backend.world.state.hosts["bravo"].boots == node_boots
    assert not rebooted(backend, before)
