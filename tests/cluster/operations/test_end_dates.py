"""vmferry is killed, nobody comes back, and the end date of its settings passes."""

import time
from datetime import datetime

import pytest

from lab.pace import held, hurried
from support.engine.acting import modify
from support.engine.copies import fail_copy, is_copying, order_after, rest, without_trace
from support.engine.operator import CRITICAL, DONE
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.variant

MIGRATE = ("migrate", "web2", "bravo", "--yes")


def read_end(lab):
    [end] = {each.get("end") for each in lab.cib().iterfind(".//meta_attributes/rule/*")}
    return end


def test_the_date_ends_the_hold_of_a_dependent(operator, colleague, aftermath, lab):
    modify(lab, order_after("web2", "app1"))
    modify(lab, '<op id="web2-migrate_to" timeout="60s"/>')
    boots = {vm: lab.guest(vm).boot_id for vm in lab.domains}
    with operator.running(*MIGRATE, "--no-tune") as move, held(lab, "web2"):
        move.until(lambda: is_copying(lab, "web2"), "the copy")
        move.interrupt()
    lab.wait_for_vm("web2", "bravo")
    rest(lab)
    assert is_held(lab)

    left_s = datetime.fromisoformat(read_end(lab)).timestamp() - time.time()
    lab.wait(lambda: not is_held(lab), left_s + PATIENCE_S, "the end date")
    lab.wait(lambda: is_monitored(lab, "app1"), PATIENCE_S, "the monitor of app1")
    rest(lab)
    assert boots == {vm: lab.guest(vm).boot_id for vm in lab.domains}
    assert "an expired maintenance=TRUE" in colleague.run("check").said
    maintenance = ("crm_resource", "--resource", "app1", "--meta")
    lab.cluster.ask(*maintenance, "--set-parameter", "maintenance", "--parameter-value", "true")
    assert is_held(lab)
    lab.cluster.ask(*maintenance, "--delete-parameter", "maintenance")
    rest(lab)

    with hurried(lab):
        colleague.run("migrate", "web1", "charlie", "--yes").expect(DONE)
    assert lab.cib().find(".//date_expression") is None
    assert boots == {vm: lab.guest(vm).boot_id for vm in lab.domains}


def is_held(lab):
    return 'managed="false"' in lab.cluster.ask("crm_mon", "-1", "--output-as=xml")


def is_monitored(lab, vm):
    history = lab.cib().iterfind(f".//lrm_resource[@id='{vm}']/lrm_rsc_op[@operation='monitor']")
    return any(each.get("interval") != "0" and each.get("op-status") == "0" for each in history)


def test_check_says_how_to_spare_a_blocked_vm_its_restart(operator, colleague, aftermath, lab):
    modify(lab, order_after("web2", "app1"))
    with without_trace(lab, aftermath):
        with operator.running(*MIGRATE) as move, held(lab, "web2"):
            move.until(lambda: is_copying(lab, "web2"), "the copy")
            move.interrupt()
            fail_copy(lab, "web2")
        warning = f"Pacemaker will restart it at {read_end(lab)}"
        lab.wait(lambda: warning in colleague.run("check").said, PATIENCE_S, "the warning")
        assert "vmferry abort web2" in colleague.run("check").expect(CRITICAL).said
        colleague.run("abort", "web2", "--yes").expect(DONE)
