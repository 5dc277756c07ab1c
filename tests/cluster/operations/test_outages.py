"""While guests are down, `check` and `why` open with the present cause."""

import pytest

from support.engine.copies import rest
from support.engine.operator import CRITICAL, FAILED
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.variant


def assert_opens_with(cause, operator, vm):
    # Other labs share the cores, and logs that come late are left out.
    patience = "--timeout-factor=6"
    checked = operator.run("check", "--timeout=150", patience).expect(CRITICAL)
    for ended in (checked, operator.run("why", vm, patience)):
        assert cause in ended.said.splitlines()[0].lower()


def test_a_start_fails_everywhere(operator, lab):
    definition = lab.base / "shared/vm/app1.xml"
    sound = definition.read_text()
    lab.cluster.ask("crm_resource", "-r", "app1", "--meta", "-p", "target-role", "-v", "Stopped")
    lab.wait(lambda: lab.where("app1") is None, PATIENCE_S, "app1 is stopped")
    rest(lab)
    definition.write_text(sound.replace("boot/kernel", "boot/mislaid"))
    try:
        assert "did nothing" not in operator.run("start", "app1", "--yes").expect(FAILED).said
        rest(lab)
        assert_opens_with("boot/mislaid", operator, "app1")
    finally:
        definition.write_text(sound)


def test_a_fencing_fails(operator, lab):
    lab.break_fencing()
    lab.kill("charlie")
    failed = "./fence_history/fence_event[@status='failed']"
    lab.wait(lambda: lab.crm_mon().find(failed) is not None, PATIENCE_S, "the fencing has failed")
    assert_opens_with("failed", operator, "app1")


def test_quorum_is_lost(operator, lab):
    lab.kill("bravo")
    lab.kill("charlie")
    running = ("virsh", "list", "--name")
    lab.wait(lambda: not lab.run("alpha", *running).strip(), PATIENCE_S, "alpha stops its guests")
    assert_opens_with("no quorum", operator, "web1")
