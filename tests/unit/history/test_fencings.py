"""Who fenced a node, according to the fencing history."""

from __future__ import annotations

from backends.history.inputs.fencings import (
    has_uptimes,
    is_confirmed,
    parse_boot_time,
    parse_history,
)
from support.history.cibs import cib, operation, taken
from support.history.timeline import build_timeline

ANSWER = b"""<pacemaker-result api-version="2.25" request="stonith_admin --history *">
  <list name="fencing history" count="1">
    <fence_event action="off" target="alpha" client="pacemaker-controld.100" origin="bravo"
      status="success" delegate="charlie" completed="1970-01-01 00:16:55Z"/>
    <fence_event action="on" target="alpha" client="x" status="success" origin="bravo"
      completed="1970-01-01 00:16:58Z"/>
    <fence_event action="off" target="alpha" client="pacemaker-controld.100" origin="bravo"
      status="failed" completed="1970-01-01 00:16:51Z"/>
    <fence_event action="off" target="alpha" client="x" status="pending" origin="bravo"/>
  </list>
</pacemaker-result>"""
"""As of Pacemaker 2.1.2, which counts from the boot of the node."""


def test_a_fencing_says_when_and_by_whom() -> None:
    failed, fenced = parse_history(ANSWER.replace(b"1970-01-01", b"2027-01-01"))
    new_year = 1798761600
    assert (failed.kind, failed.at, failed.node) == ("fencing-failed", new_year + 1011, "alpha")
    assert (fenced.kind, fenced.at, fenced.node) == ("node-fenced", new_year + 1015, "alpha")
    assert "by charlie" in fenced.text and "bravo" in fenced.text


def test_invalid_fencing_history_gives_no_events() -> None:
    assert parse_history(b"") == parse_history(b"stonith_admin: no") == ()


def test_a_stop_that_fails_leads_to_the_fencing_and_that_to_the_start_elsewhere() -> None:
    runs = {("web", "alpha"): [operation("start", 900)]}
    failed = {
        ("web", "alpha"): [operation("stop", 1005, 2, rc=1, status=4, call=20, reason="stuck")]
    }
    again = {("web", "bravo"): [operation("start", 1016, 2, call=3)]}
    inputs = [
        taken(cib(990, runs), 990),
        taken(cib(1008, failed), 1008, "pe-warn-1.bz2"),
        taken(cib(1030, again, fenced=["alpha"]), 1030, "pe-input-2.bz2"),
    ]
    (stop,) = build_timeline(inputs, parse_history(ANSWER, booted_at=0.0))
    assert (stop.kind, stop.reason) == ("stop-failed", "stuck")
    failed_first, fenced = stop.effects
    assert (failed_first.kind, fenced.kind) == ("fencing-failed", "node-fenced")
    assert sorted(each.kind for each in fenced.effects) == ["node-left", "started"]


def test_an_uptime_is_no_date_until_the_boot_is_known() -> None:
    assert has_uptimes(ANSWER)
    assert parse_history(ANSWER) == ()
    booted_at = parse_boot_time(b"1800002000.5\n2000.50\n")
    assert [each.at for each in parse_history(ANSWER, booted_at)] == [1800001011, 1800001015]


def test_a_fencing_dated_by_another_nodes_uptime_is_not_confirmed() -> None:
    _, fenced = parse_history(ANSWER, booted_at=0.0)
    before, after = taken(cib(990), 990), taken(cib(1030), 1030)
    lost = taken(cib(1008, down=["alpha"]), 1008)
    assert is_confirmed(fenced, [before, lost, after])
    assert not is_confirmed(fenced, [before, after])
    assert not is_confirmed(fenced, [before, lost])
