"""`vmferry since` and `vmferry why`, about a night in a simulated cluster."""

from __future__ import annotations

import json
import math
import re
import time
from collections.abc import Callable

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.cib import FENCE_PASSWORD
from backends.history.record import ClusterHistory
from backends.history.why import latest
from support.cli.fixtures import Ended


@pytest.fixture
def night() -> ClusterHistory:
    return SimulatedBackend(4, 9, 1, 0, "night").record


@pytest.fixture
def in_the_evening(monkeypatch):
    """Times of yesterday have a date, so that less fits on a screen."""
    with monkeypatch.context() as patch:
        patch.setenv("TZ", f"EVE{time.gmtime().tm_hour - 20:+}")
        time.tzset()
        yield
    time.tzset()


def test_since_tells_the_night_worst_first(
    vmferry: Callable[..., Ended], night: ClusterHistory
) -> None:
    ended = vmferry("since", "-7h", past=night)
    assert ended.code == 0
    dark, *lines = ended.out.splitlines()
    assert dark.startswith("! Pacemaker's records only go back to")
    assert "bravo was lost" in lines[0]
    assert any("timed out" in line for line in lines)
    assert any("(by ann with crm_standby on alpha)" in line for line in lines)


def test_a_time_with_a_named_zone_is_not_taken_for_a_file(vmferry):
    assert vmferry("demo", "since", "yesterday 02:00 Europe/Berlin").code == 0
    assert "takes no HOST" in vmferry("demo", "since", "2026-11-28 night/report").err


def test_since_as_json_has_everything_in_order(
    vmferry: Callable[..., Ended], night: ClusterHistory
) -> None:
    ended = vmferry("since", "-7h", "--json", past=night)
    document = json.loads(ended.out)
    moments = [entry["at"] for entry in document["entries"]]
    assert moments == sorted(moments) and document["dark"] == []
    assert FENCE_PASSWORD not in ended.out


def test_why_names_the_cause_once_and_who_it_was(
    vmferry: Callable[..., Ended], night: ClusterHistory
) -> None:
    ended = vmferry("why", "web1", "--at", "-4h", "--json", past=night)
    document = json.loads(ended.out)
    assert (document["cause"], document["who"]) == ("prefer", "bob with crm_resource on alpha")
    assert document["event"]["kind"] == "migrate_to-timed-out"
    assert document["would_have_saved_it"] == []
    said = vmferry("why", "web1", "--at", "-4h", past=night).out
    assert said.count(document["event"]["reason"]) == 1


def test_why_fits_a_small_terminal_unless_verbose(vmferry) -> None:
    def ask(*more: str) -> list[str]:
        backend = SimulatedBackend(6, 12, 1, 100, "night")
        return vmferry("why", "web1", *more, on=backend).out.splitlines()

    def rows(lines: list[str]) -> int:
        return sum(math.ceil(len(line) / 80) or 1 for line in lines)

    brief, whole = ask(), ask("--verbose")
    assert rows(brief) < 24 < rows(whole)
    assert "cli-ban-web1-on-alpha bans it from this node" in "".join(whole)


def test_why_of_a_stranger_is_refused(vmferry: Callable[..., Ended], night: ClusterHistory) -> None:
    ended = vmferry("why", "nobody", "--at", "-4h", past=night)
    assert ended.code != 0 and "no VM or node 'nobody'" in ended.err


@pytest.mark.usefixtures("in_the_evening")
def test_why_of_now_begins_with_what_still_stands_in_the_way_and_then_the_outage(
    vmferry: Callable[..., Ended],
) -> None:
    backend = SimulatedBackend(4, 9, 1, 100, "night")
    ended = vmferry("why", "web1", on=backend)
    assert ended.code == 0
    problem, step, _, outage = ended.out.splitlines()[:4]
    assert problem.startswith("web1 can run only on bravo")
    assert "unless they are intentional" in step and ended.out.count("vmferry clear web1") == 1
    assert outage.startswith("web1 went down with bravo and stayed down for 4 min")
    assert "banned from" in outage and "(by carl" in outage
    assert "\nweb1 is running on bravo\n" in ended.out
    assert "also: web1 was rebooted and was down for" in ended.out


def test_why_shows_scores_and_the_start_of_the_records_only_if_verbose(vmferry) -> None:
    plain, verbose = (vmferry("demo", "why", "web1", *more).out for more in ((), ("--verbose",)))
    for detail in ("bravo (0)", "only go back to"):
        assert detail in verbose and detail not in plain


def test_why_of_now_as_json(vmferry: Callable[..., Ended]) -> None:
    backend = SimulatedBackend(4, 24, 1, 100, "calm")
    ended = vmferry("why", "staging", "--json", on=backend)
    now = json.loads(ended.out)["now"]
    assert now["text"] == "staging is not running"
    assert "somebody has stopped it (its target role is Stopped)" in now["reasons"]
    assert {place["score"] for place in now["places"]} == {-1_000_000}


def test_why_names_the_command_that_starts_a_disabled_vm(vmferry) -> None:
    said = vmferry("demo", "--scenario", "calm", "why", "staging").out
    assert said.count("vmferry start staging") == 1 and "still a problem" not in said


def test_why_of_a_node_tells_what_keeps_vms_from_it(vmferry: Callable[..., Ended]) -> None:
    backend = SimulatedBackend(3, 12, 1, 100, "calm")
    backend.world.execute(("crm_standby", "--node", "bravo", "--update", "on"))
    backend.world.advance(120)
    said = vmferry("why", "bravo", on=backend).out
    first, state, reason = said.splitlines()[:3]
    assert first.endswith(" bravo was put in standby (by root with crm_standby on alpha)")
    assert state == "bravo is in standby, with 0 VMs" and "so nothing is started" in reason


def three_days_later(scenario: str) -> SimulatedBackend:
    days_s = 3 * 86400
    backend = SimulatedBackend(4, 9, 1, 100, scenario, clock=lambda: time.time() - days_s)
    backend.world.advance(120)
    backend.world.execute(("crm_standby", "--node", "alpha", "--update", "off"))
    backend.world.advance(5)
    backend.world.state.now += days_s
    return backend


@pytest.mark.parametrize(
    ("subject", "told"), [("web1", "web1 went down with bravo"), ("bravo", "bravo was lost")]
)
def test_why_on_monday_tells_the_outage_of_the_weekend(vmferry, subject, told) -> None:
    assert told in vmferry("why", subject, on=three_days_later("night")).out


def test_why_says_where_its_search_has_ended(vmferry, monkeypatch) -> None:
    monkeypatch.setattr(latest, "MOST_FILES", 1)
    said = vmferry("why", "charlie", on=three_days_later("night")).out
    assert re.search(r"nothing happened to charlie since [\d :-]+; use --at TIME", said)


@pytest.mark.parametrize(
    ("words", "period"),
    [
        (("since",), r"since [\d :-]+"),
        (("why", "web1", "--at", "-4h"), "to web1 between .+ and .+"),
    ],
)
def test_nothing_happened_names_its_period(vmferry, words, period) -> None:
    said = vmferry(*words, past=three_days_later("night").record).out
    assert re.fullmatch(f"nothing happened {period}\n", said)
