"""The mains fail at night while something is not in order, and later they return.

Each test has a lab of its own, whose power is cut when the battery is empty.
"""

from __future__ import annotations

import re

import pytest

from backends.model.replace import replace
from lab import VM, power
from lab.cib import domain_xml
from lab.network import address
from lab.program import ON_NODE
from support.engine.battery import FAILED, SHUTDOWN_S, Ups, behind_ups
from support.engine.guest_witness import list_qemus
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.lab


def make_vm(name: str, node: str) -> VM:
    return VM(name, node, memory_mib=32, buffer_mib=4, after_clone=True, shutdown_s=SHUTDOWN_S)


WEB, DB, APP = VMS = make_vm("web1", "alpha"), make_vm("db1", "bravo"), make_vm("app1", "charlie")


def set_meta(ups: Ups, resource: str, name: str, value: str) -> None:
    ups.lab.cluster.ask("crm_resource", "-r", resource, "--meta", "-p", name, "-v", value)


def start_without_resource(ups: Ups, vm: VM) -> None:
    ups.sh(vm.node, f"truncate -s 1M /srv/lab/images/{vm.name}.img")
    ups.lab.run(vm.node, "virsh", "define", "/dev/stdin", stdin=domain_xml(vm))
    ups.lab.run(vm.node, "virsh", "start", vm.name)
    ups.lab.wait_guest(vm.name)


def wait_for_output(ups: Ups, node: str, script: str, text: str) -> None:
    ups.lab.wait(lambda: text in ups.sh(node, f"{script} || :"), PATIENCE_S, f"{script}: {text}")


def test_paused_hot_plugged_and_unknown_guests_shut_down_and_come_back() -> None:
    with behind_ups(VMS) as ups:
        start_without_resource(ups, make_vm("test1", "charlie"))
        ups.remember()
        disk = "/srv/lab/images/extra.img"
        ups.sh("alpha", f"truncate -s 1M {disk}; virsh attach-disk web1 {disk} vdb --live")
        ups.sh("bravo", "virsh suspend db1")

        ups.run_down()
        ups.restore_power()
        ups.assert_all_is_back()


@pytest.mark.variant
def test_deaf_failed_and_migrating_vms_beside_a_standby_cost_only_the_deaf_guest() -> None:
    slow = replace(WEB, memory_mib=128, buffer_mib=110, dirty_mib_per_s=2, migration_mib_per_s=1)
    deaf = replace(make_vm("deaf1", "bravo"), shutdown_s=3600)
    with behind_ups((slow, DB, APP, deaf)) as ups:
        # Pacemaker would wait for deaf1 beyond the battery, and stop db1 only after that.
        ups.sh("alpha", """cibadmin --modify -X '<op id="deaf1-stop" timeout="600s"/>'""")
        order = '<rsc_order id="db1-deaf1" first="db1" then="deaf1"/>'
        ups.lab.run("alpha", "cibadmin", "--create", "--scope=constraints", "-X", order)
        ups.remember()
        image = "/srv/lab/images/app1.img"
        set_meta(ups, "app1", "allow-migrate", "false")
        ups.sh("alpha", f"mv {image} {image}.away; crm_standby -N charlie -v on")
        ups.settle()
        assert ups.lab.cluster.failures() and ups.lab.where("app1") is None
        ups.sh("alpha", f"mv {image}.away {image}; crm_resource --move -r web1 -N bravo")
        wait_for_output(ups, "alpha", "virsh domjobinfo web1", "Data processed")

        said = ups.run_down(crashed=["deaf1"])
        assert re.search("forc.*deaf1|deaf1.*forc", said)
        ups.restore_power()
        ups.assert_guests_are_back(moved=["web1", "app1"])
        assert "charlie" not in dict(list_qemus(ups.lab)).values()
        assert not power.list_fenced(ups.lab)


@pytest.mark.variant
def test_short_stop_timeout_and_stopped_libvirt_cost_no_guest() -> None:
    with behind_ups((replace(WEB, shutdown_s=15), DB, APP)) as ups:
        ups.sh("alpha", """cibadmin --modify -X '<op id="web1-stop" timeout="10s"/>'""")
        ups.remember()
        ups.lab.stop_libvirtd("bravo")

        ups.run_down()
        ups.restore_power()
        ups.assert_all_is_back()


@pytest.mark.variant
def test_guests_shut_down_in_maintenance_mode_and_wait_for_the_operator() -> None:
    with behind_ups(VMS) as ups:
        ups.remember()
        ups.sh("alpha", "crm_attribute -n maintenance-mode -v true")

        ups.run_down()
        ups.restore_power(may_fail=True)
        ups.wait_for_units()
        ups.lab.wait_online()
        assert not list_qemus(ups.lab)

        ups.sh("alpha", "crm_attribute -n maintenance-mode --delete")
        ups.lab.run("alpha", ON_NODE, "start-cluster", "--yes")
        ups.assert_all_is_back()


@pytest.mark.variant
def test_one_hook_on_a_node_without_pacemaker_shuts_down_all_and_an_unmanaged_vm() -> None:
    with behind_ups((DB, APP)) as ups:
        ups.remember()
        set_meta(ups, "db1", "is-managed", "false")
        ups.lab.stop_pacemaker("alpha")

        ups.run_down(hooks=["alpha"])
        ups.restore_power(may_fail=True)
        ups.wait_for_units()
        assert list_qemus(ups.lab) == [("app1", "charlie")]

        ups.sh("bravo", "crm_resource -r db1 --meta -d is-managed")
        ups.assert_all_is_back()


@pytest.mark.variant
def test_old_marks_and_a_node_that_missed_the_shutdown_start_no_retired_vm() -> None:
    with behind_ups((make_vm("web1", "bravo"), DB, APP)) as ups:
        ups.lab.run("alpha", ON_NODE, "shutdown-cluster", "--until=guests", "--yes")
        for vm in VMS:
            set_meta(ups, vm.name, "target-role", "Started")
        ups.lab.wait_guests()
        ups.sh("alpha", "systemctl stop corosync")
        ups.lab.kill("alpha")  # In its CIB, db1 is still enabled.
        set_meta(ups, "db1", "target-role", "Stopped")
        ups.remember()
        retired = ups.lab.guest("db1")

        ups.run_down()
        # If bravo gave it quorum, alpha would act on its old CIB and fence charlie.
        ups.restore_power("alpha", "bravo")
        wait_for_output(ups, "alpha", "timeout 10 crmadmin --status alpha", "S_IDLE")
        # This fails if their corosyncs do not join together: a known limit in docs/safety.md.
        ups.restore_power("charlie")
        ups.assert_guests_are_back()
        assert ups.lab.guest("db1") == retired
        assert not power.list_fenced(ups.lab)
        assert "vmferry" not in "".join(ups.lab.cluster.configuration().values())


@pytest.mark.variant
def test_dead_node_with_a_dead_fence_device_costs_only_its_own_guest() -> None:
    with behind_ups(VMS) as ups:
        ups.remember()
        ups.lab.unplug_fencing()
        ups.lab.kill("charlie")

        ups.run_down(crashed=["app1"])
        ups.lab.mend_fencing()
        ups.restore_power()
        ups.assert_all_is_back(moved=["app1"])


@pytest.mark.variant
def test_isolated_node_that_cannot_be_fenced_shuts_down_its_own_guest() -> None:
    with behind_ups(VMS) as ups:
        ups.sh("alpha", "crm_attribute -n no-quorum-policy -v freeze")
        ups.remember()
        ups.lab.unplug_fencing()
        others = f"{address('alpha')},{address('bravo')}"
        ups.lab.members["charlie"].firewall("-A", "INPUT", "-s", others, "-j", "DROP")
        ups.lab.members["charlie"].firewall("-A", "OUTPUT", "-d", others, "-j", "DROP")
        wait_for_output(ups, "alpha", "crm_mon -1", "UNCLEAN")

        ups.run_down()
        ups.lab.mend_fencing()
        ups.restore_power()
        ups.assert_all_is_back(moved=["app1"])


@pytest.mark.variant
def test_two_nodes_come_back_without_fencing_each_other() -> None:
    with behind_ups((WEB, DB), nodes=2) as ups:
        ups.remember()

        ups.run_down()
        ups.restore_power()
        ups.assert_all_is_back()


@pytest.mark.variant
def test_mains_fail_again_while_the_start_waits_and_while_it_starts_vms() -> None:
    with behind_ups(VMS) as ups:
        ups.remember()
        ups.run_down()

        ups.restore_power("alpha", "bravo")
        ups.lab.wait(lambda: "charlie" in ups.logs[-1].read_text(), PATIENCE_S, "the start waits")
        ups.run_down()

        ups.restore_power(options=["--at-once=1"])
        ups.lab.wait(lambda: list_qemus(ups.lab), PATIENCE_S, "the first guest starts")
        ups.run_down()

        # By now the battery is empty, and there is no warning.
        ups.restore_power(options=["--at-once=1"])
        ups.lab.wait(lambda: list_qemus(ups.lab), PATIENCE_S, "the first guest starts")
        ups.cut_power()

        ups.restore_power()
        ups.assert_all_is_back()


@pytest.mark.variant
def test_node_that_does_not_return_is_fenced_before_any_vm_starts_and_rejoins_later() -> None:
    with behind_ups(VMS) as ups:
        ups.remember()
        ups.run_down()

        ups.lab.break_fencing()
        ups.restore_power("alpha", "bravo", options=["--wait=20s"], may_fail=True)
        ups.lab.wait(lambda: FAILED in ups.logs[-1].read_text(), PATIENCE_S, "the start gives up")
        assert not list_qemus(ups.lab)

        ups.lab.mend_fencing()
        ups.assert_guests_are_back(moved=["app1"])

        ups.restore_power("charlie")
        ups.assert_all_is_back(moved=["app1"], fenced=["charlie"])


@pytest.mark.variant
def test_node_with_corosync_but_no_pacemaker_keeps_no_vm_off() -> None:
    with behind_ups((DB, APP)) as ups:
        ups.remember()
        ups.sh("alpha", "systemctl stop pacemaker; systemctl disable pacemaker")
        ups.run_down()

        ups.restore_power()
        ups.assert_guests_are_back()
        assert not power.list_fenced(ups.lab)
        assert power.list_enabled(ups.lab, "alpha") == ["corosync"]
