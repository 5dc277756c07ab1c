"""An operation outlives its operator: a colleague without the journal takes it back."""

import signal

import pytest

from lab.pace import held, hurried
from lab.system import wait
from support.engine.acting import modify
from support.engine.aftermath import in_maintenance
from support.engine.copies import fail_copy, is_copying, order_after, rest, without_trace
from support.engine.operator import DONE, OK, REFUSED
from support.engine.tally import Cause
from support.waiting import PATIENCE_S

MIGRATE = ("migrate", "web2", "bravo", "--yes")
TO_BE_TUNED = '<op id="web2-migrate_to" timeout="20s"/>'


def abandon_move(operator, by=signal.SIGKILL):
    """The copy goes on, and arrives."""
    lab = operator.lab
    with operator.running(*MIGRATE) as move, held(lab, "web2"):
        move.until(lambda: is_copying(lab, "web2"), "the copy")
        move.interrupt(by)
    lab.wait_for_vm("web2", "bravo")
    rest(lab)


@pytest.mark.parametrize(
    ("by", "words"),
    [
        pytest.param(signal.SIGKILL, ("clear", "web2"), id="killed, cleared"),
        pytest.param(
            signal.SIGINT,
            ("migrate", "web2", "alpha"),
            marks=pytest.mark.variant,
            id="Ctrl-C twice, moved again",
        ),
    ],
)
def test_abandoned_move_is_reverted(operator, colleague, aftermath, lab, by, words):
    modify(lab, order_after("web2", "app1"))
    modify(lab, TO_BE_TUNED)
    with without_trace(lab, aftermath):
        abandon_move(operator, by)
        operator.lose_state()
        assert "web2" in colleague.wait_for_alarm().said
        with hurried(lab):
            colleague.run(*words, "--yes").expect(DONE)
    colleague.run("check").expect(OK)


@pytest.mark.variant
def test_move_abandoned_during_its_migration_is_reverted(operator, colleague, aftermath, lab):
    modify(lab, order_after("web2", "app1"))
    with without_trace(lab, aftermath), held(lab, "web2"):
        with operator.running(*MIGRATE) as move:
            move.until(lambda: is_copying(lab, "web2"), "the copy")
            colleague.run("check").expect(OK)
        operator.lose_state()
        colleague.wait_for_alarm()
        colleague.run("abort", "web2", "--yes").expect(DONE)
    assert lab.where("web2") == "alpha"


@pytest.mark.variant
def test_abandoned_evacuation_is_reverted(operator, colleague, aftermath, lab):
    both = ("web1", "web2")
    with without_trace(lab, aftermath):
        with operator.running("evacuate", "alpha", "--yes") as evacuation, held(lab, *both):
            evacuation.until(lambda: all(is_copying(lab, vm) for vm in both), "both copies")
            evacuation.interrupt()
        operator.lose_state()
        rest(lab)
        colleague.wait_for_alarm()
        colleague.run("clear", "web1", "--yes").expect(DONE)
        colleague.run("clear", "web2", "--yes").expect(DONE, REFUSED)  # if nothing is left
    colleague.run("check").expect(OK)


@pytest.mark.variant
def test_abandoned_recovery_is_finished(operator, colleague, aftermath, lab):
    with without_trace(lab, aftermath):
        with operator.running(*MIGRATE) as move, held(lab, "web2"):
            move.until(lambda: is_copying(lab, "web2"), "the copy")
            fail_copy(lab, "web2")
            wait(lambda: in_maintenance(lab), PATIENCE_S, "the recovery", every_s=0.05)
            move.interrupt()
        operator.lose_state()
        assert in_maintenance(lab), "the recovery was over too soon"
        colleague.wait_for_alarm()
        colleague.insist("abort", "web2", "--yes").expect(DONE)
    assert lab.where("web2") == "alpha"
    colleague.run("check").expect(OK)


@pytest.mark.variant
def test_an_old_journal_leaves_the_protection_that_a_colleague_has_asked_for(
    operator, colleague, aftermath, lab
):
    abandon_move(operator)
    with hurried(lab):
        colleague.insist("migrate", "web2", "charlie", "--protect", "--yes").expect(DONE)
    ended = operator.run("cleanup", "app1", "--yes")
    blocking = lab.cib().iterfind(".//primitive[@id='web2']//op[@on-fail='block']")
    assert {each.get("name") for each in blocking} == {"migrate_to", "migrate_from"}
    assert "somebody else has moved it" in ended.said
    assert lab.where("web2") == "charlie"
    aftermath.check_harm((), Cause.WARNED)
