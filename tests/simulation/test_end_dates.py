"""After a kill and the end date, the cluster is no worse off than after the bare command."""

from __future__ import annotations

import pytest

from simulation.excuses import Limit, Reason
from simulation.search import run, singles
from simulation.trial import Case, Result
from support.sizes import sized

KILLS = ("killed-for-good", "ctrl-c-twice")


def replay(line: str) -> Result:
    wanted = Case.parse(line)
    result = run(wanted)
    assert len(result.case.strikes) == len(wanted.strikes), f"it has run as {result.case}"
    return result


@pytest.mark.parametrize("operation", ["migrate", "recover", "refresh"])
def test_a_kill_at_any_moment_costs_no_failover(operation: str) -> None:
    cases = [case for case in singles(operation)[1:] if case.strikes[0][0] in KILLS]
    cases = sized(cases[1::3], quick=cases[5::7])
    assert not {str(case): said for case in cases if (said := run(case).complaints)}


@pytest.mark.parametrize(
    ("line", "complaint"),
    [
        ("0 migrate killed-for-good@4", "app1 would stay down after the loss of its node"),
        ("0 migrate killed-for-good@4", "app1 would stay down if its guest died"),
        ("0 restart killed-for-good@4", "web1 stays down"),
    ],
)
def test_a_setting_without_an_end_date_is_a_complaint(line, complaint, monkeypatch) -> None:
    monkeypatch.setattr("backends.pacemaker.cib.end_dates.set_end", lambda *_: None)
    assert f"after the end date, {complaint}" in replay(line).complaints


def test_a_date_that_stops_a_guest_is_a_complaint(monkeypatch) -> None:
    """The hold of app1 ends, while web1 stays blocked."""
    monkeypatch.setattr("backends.pacemaker.cib.dating._date_blocks", lambda *_: None)
    monkeypatch.setattr("backends.pacemaker.cib.dating._list_lone_blocks", lambda *_: [])
    assert "app1 was stopped" in replay("0 abort killed-for-good@11").complaints


@pytest.mark.parametrize(
    ("line", "excuse"),
    [
        ("0 migrate killed-for-good@4 copy-fails@5", Reason.BLOCK_ENDED),
        ("0 migrate target-dies@5 killed-for-good@6", Reason.BLOCK_ENDED),
        ("1 migrate-tied hand-standby@12 killed-for-good@19", Reason.BLOCK_ENDED),
        ("1 cleanup replica-lures@5 killed-for-good@9", Limit.HARMFUL_END),
        ("1 migrate killed-for-good@4 copy-fails@5", Limit.BLOCKED),
        ("1 migrate killed-for-good@4 replica-stale@5", Reason.BARE_HARM),
    ],
)
def test_trouble_around_a_kill_is_excused_by_its_own_reason(line, excuse) -> None:
    result = replay(line)
    assert result.excuses[excuse] and not result.complaints, "\n".join(result.trace)


def test_no_date_gets_a_node_fenced_that_vmferry_has_seen_leave(monkeypatch) -> None:
    monkeypatch.setattr("simulation.disturbances.BACK_AFTER_S", 3000.0)
    result = replay("0 abort source-leaves@11 killed-for-good@28")
    assert result.excuses[Reason.SECOND_INSTANCE] and not result.complaints, "\n".join(result.trace)


def test_no_date_restarts_a_blocked_vm_on_a_stale_replica() -> None:
    result = replay("9674 drop replica-stale@7 hand-standby@9")
    trace = "\n".join(result.trace)
    assert "web1 stays blocked" in trace and "web1 was stopped" not in trace, trace
    assert not result.complaints, trace


def test_a_refresh_leaves_no_hold_because_a_node_without_the_guest_has_left() -> None:
    result = replay("0 refresh source-leaves@3")
    trace = "\n".join(result.trace)
    assert "take web1 out of maintenance mode" in trace and "was not probed on alpha" in trace
    assert (result.code, result.complaints) == (1, []), trace
