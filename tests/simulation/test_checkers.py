"""The checkers can complain, and no excuse reaches further than its event."""

from __future__ import annotations

import asyncio
import re
from collections import Counter

import pytest

from backends.clusters.simulated import World
from backends.model.errors import Refused
from backends.model.replace import replace
from simulation.clusters import by_hand
from simulation.disturbances import DISTURBANCES, Blame, Disturbance
from simulation.excuses import GRACE_S, Excuse, Ledger, Limit, Reason
from simulation.obstacles import EXPLAINS_FOR_S
from simulation.operations import OPERATIONS
from simulation.trial import Case, Result, Trial, run
from simulation.witness import STALE, STOPPED, Harm
from support.paths import ROOT

STOP = Harm("web1", STOPPED, 1)


def test_the_manual_states_exactly_the_known_limits() -> None:
    manual = (ROOT / "docs" / "safety.md").read_text()
    section = manual.partition("\n## Known limits\n")[2].partition("\n## ")[0]
    assert re.findall(r"^\| (.*?) \|", section, re.MULTILINE) == ["limit", *Limit]


def test_an_excuse_covers_only_its_harm_and_only_once() -> None:
    state, counts = World.of(2, 1).state, Counter()
    ledger = Ledger(state, counts, print)
    ledger.grant(Excuse(Reason.UNPREVENTABLE, "source-dies", STOP, state.now))
    others = STOP._replace(victim="db"), STOP._replace(what=STALE), STOP._replace(boot=2)
    assert not any(map(ledger.redeem, others))
    assert ledger.redeem(STOP) and not ledger.redeem(STOP)
    assert counts == {Reason.UNPREVENTABLE: 1}


def test_an_excuse_expires() -> None:
    state = World.of(2, 1).state
    ledger = Ledger(state, Counter(), print)
    ledger.grant(Excuse(Reason.UNPREVENTABLE, "source-dies", STOP, state.now))
    state.now += GRACE_S + 1
    ledger.expire()
    assert not ledger.redeem(STOP)


@pytest.fixture
def disturb_copy(monkeypatch: pytest.MonkeyPatch):
    def disturb(strike, blame: Blame = Blame.NOTHING, operation: str = "migrate") -> Result:
        mischief = Disturbance(strike, blame, DISTURBANCES["copy-fails"].fits)
        monkeypatch.setitem(DISTURBANCES, "mischief", mischief)
        return run(Case(0, operation, (("mischief", 1),)))

    return disturb


def _stop_a_guest(trial: Trial) -> None:
    by_hand(trial.world, "virsh destroy db")


def _spoil_the_target_unseen(trial: Trial) -> None:
    trial.witness.stale.add((trial.roles.vm, trial.roles.target))


def _leave_an_attribute(trial: Trial) -> None:
    by_hand(trial.world, "crm_attribute -N charlie -n forgotten -v 1")


def _leave_a_job(trial: Trial) -> None:
    guest = trial.world.guest("web1")
    job, end = guest.activity, trial.main.ended.set

    def end_with_job() -> None:
        guest.orphaned_copy = job
        end()

    trial.main.ended.set = end_with_job


@pytest.mark.parametrize(
    ("mischief", "complaint"),
    [
        (_stop_a_guest, "db was stopped"),
        (_spoil_the_target_unseen, "web1 ran on stale data"),
        (_leave_an_attribute, "`check` does not tell of what is left"),
        (_leave_a_job, "has left libvirt's migration job of web1"),
    ],
)
def test_harm_without_an_excuse_is_a_complaint(mischief, complaint, disturb_copy) -> None:
    assert complaint in "\n".join(disturb_copy(mischief).complaints)


def test_an_excused_stop_does_not_cover_a_second_one(disturb_copy) -> None:
    def stop_twice(trial: Trial) -> None:
        _stop_a_guest(trial)
        asyncio.get_running_loop().call_later(10, _stop_a_guest, trial)

    result = disturb_copy(stop_twice, Blame.ITS_OWN, "migrate-long")
    assert result.complaints[:2] == ["db was stopped", "db was ended without a shutdown"]
    assert result.excuses[Reason.UNPREVENTABLE] == 1


def test_exit_code_0_without_the_goal_is_a_complaint(monkeypatch: pytest.MonkeyPatch) -> None:
    elsewhere = replace(OPERATIONS["migrate"], line="migrate {vm} {third}")
    monkeypatch.setitem(OPERATIONS, "migrate", elsewhere)
    [complaint] = run(Case(0, "migrate")).complaints
    assert "exited with 0, but has not done it" in complaint


@pytest.mark.parametrize("operation", OPERATIONS)
def test_no_goal_is_reached_by_doing_nothing(operation: str, monkeypatch) -> None:
    monkeypatch.setitem(OPERATIONS, operation, replace(OPERATIONS[operation], line="clear --help"))
    assert "exited with 0, but has not done it" in "\n".join(run(Case(0, operation)).complaints)


@pytest.mark.parametrize(("delay_s", "is_excused"), [(1, True), (EXPLAINS_FOR_S + 1, False)])
def test_a_disturbance_excuses_a_failure_only_for_a_while(delay_s, is_excused, monkeypatch) -> None:
    async def refuse_later(*_) -> None:
        await asyncio.sleep(delay_s)
        raise Refused("not today")

    monkeypatch.setattr("tui.cli.runner.run.run_proposal", refuse_later)
    complaints = run(Case.parse("0 migrate target-silent@1")).complaints
    assert (not complaints) == is_excused


@pytest.mark.parametrize(
    "case",
    [
        "0 migrate",
        "2 start",
        "0 migrate hand-edits-other@1",
        "1 migrate third-dies@1",
        "1 stop target-silent@1",
    ],
)
def test_a_needless_refusal_is_a_complaint(case: str, monkeypatch: pytest.MonkeyPatch) -> None:
    async def refuse(trial: Trial, process, *_) -> None:
        trial.notice_plan(process)
        raise Refused("not today")

    monkeypatch.setattr(Trial, "send", refuse)
    assert "failed needlessly" in "\n".join(run(Case.parse(case)).complaints)
