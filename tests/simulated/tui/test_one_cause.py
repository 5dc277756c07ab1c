"""Board, `status`, `check` and `why` lead with the same line, and offer each step once."""

import asyncio
import re
import time
from contextlib import asynccontextmanager

import pytest

from backends.aio.limits import Pace
from backends.analysis.health.text import headline
from backends.clusters.simulated import SCENARIOS, SimulatedBackend
from support.app_operator import Operator, at_the_app
from support.cli.fixtures import home, vmferry
from support.virtual_clock import run_virtually
from tui.app import VmferryApp

__all__ = ["home", "vmferry"]

AHEAD_S = 25.0
LEADS = {
    "arrival-fails": "web1 is blocked",
    "failed": "web1 is blocked",
    "fencing-fails": "fencing of delta FAILED",
    "libvirt-down": "libvirt on delta is not responding",
    "night": "web1 can run only on bravo",
    "no-probes": "web1 will be REBOOTED",
    "node-loss": "delta is offline",
    "quorum-loss": "no quorum",
    "stop-fails": "alpha is offline",
    "stubborn": "web1 will be REBOOTED",
    "unfit": "node names on alpha",
}


def unfold(scenario):
    backend = SimulatedBackend(4, 24, 1, 0, scenario, clock=lambda: time.time() - AHEAD_S)
    backend.world.advance(AHEAD_S)
    return backend


async def read_board(scenario, journal):
    """Return the line with which the board leads, its subject, and the lines of Why."""
    backend = unfold(scenario)
    app = VmferryApp(backend, journal, clock=lambda: backend.world.state.now)
    async with app.run_test(size=(300, 70)) as pilot:
        operator = Operator(app, pilot, backend)
        operator.step_s = 0.0
        await operator.until_sees(LEADS[scenario])
        await operator.until(lambda: not operator.controller.session_history.is_reading, "read")
        health = operator.controller.health_monitor.assessment.health
        lead = headline(health, health.worst, backend.world.state.now)
        await operator.until(lambda: lead in operator.lines()[0], "in the header")
        await operator.press("n", "w")
        await operator.until_sees("─ Why ")
        await operator.until(lambda: not operator.sees("Reading the history"), "explained")
        left, top, width, height = app.screen.query_one("#dialog").content_region
        why = [line[left : left + width].strip() for line in operator.lines()[top : top + height]]
        return lead, health.worst.vm or health.worst.node or "web1", list(filter(None, why))


@pytest.mark.parametrize("scenario", LEADS)
def test_all_lead_with_the_same_line_and_offer_each_step_once(scenario, vmferry, journal):
    lead, subject, dialog = run_virtually(read_board(scenario, journal))
    with_doctor = ["--moves"] if scenario == "unfit" else []
    status = vmferry("status", *with_doctor, on=unfold(scenario)).out
    check = vmferry("check", on=unfold(scenario)).out
    why = vmferry("why", subject, on=unfold(scenario)).out

    # Each of these worlds began at another moment.
    texts = (lead, status, check, why, " ".join(dialog))
    lead, status, check, why, text = (re.sub(r"since [\d: -]+\d", "since TIME", t) for t in texts)
    assert status.splitlines()[0] == why.splitlines()[0] == lead
    assert check.partition(": ")[2].startswith(lead)
    assert text[2:].startswith(lead)

    keys = [line[0] for line in dialog if re.match(r"[c-zA-Z] |a (abort|recover) ", line)]
    assert len(keys) == len(set(keys))
    assert "  → " in why and (keys or "→" in text)
    assert "Scores" not in dialog
    assert text.count("Broken pipe") <= 2, "as the cause, and among the events"
    assert f"vmferry why {subject}" not in why + text
    assert ("do not abort" in text) == (scenario == "no-probes")
    assert ("a" in keys) == (scenario in ("stubborn", "failed", "arrival-fails"))


@pytest.mark.parametrize("scenario", sorted(SCENARIOS.keys() - {*LEADS, "pacemaker-silent"}))
def test_status_reports_no_problem_if_check_is_ok(scenario, vmferry):
    assert vmferry("check", "--quick", on=unfold(scenario)).code == 0
    assert vmferry("status", on=unfold(scenario)).out.startswith("demo: quorum")


@pytest.mark.parametrize(
    ("words", "is_named"),
    [
        ("status", False),
        ("status --timeout-factor=3", True),
        ("check --quick --timeout-factor=3", False),
        ("check --quick --timeout-factor=3 --timeout=100", True),
    ],
)
def test_slow_logs_are_awaited_as_long_as_the_operator_allows(
    words, is_named, vmferry, monkeypatch
):
    backend = unfold("failed")
    read_log = backend.read_log

    @asynccontextmanager
    async def read_slowly(node, request):
        await asyncio.sleep(12)
        async with read_log(node, request) as lines:
            yield lines

    monkeypatch.setattr(backend, "read_log", read_slowly)
    monkeypatch.setattr(Pace, "setting", Pace.setting)  # The command changes it.
    lead = vmferry(*words.split(), on=backend).out.splitlines()[0]
    assert "web1 is blocked" in lead
    assert ("Broken pipe" in lead) == is_named


async def test_why_leads_with_a_pacemaker_that_has_fallen_silent(journal):
    backend = SimulatedBackend(3, 4, 1, 0, "pacemaker-silent")
    async with at_the_app(backend, journal) as operator:
        await operator.until_sees("Pacemaker is not responding on any node", step_s=1)
        await operator.press("w")
        await operator.until_sees("systemctl status pacemaker corosync", step_s=0)


async def test_incidents_since_yesterday_have_their_date(journal):
    morning = time.mktime((2026, 3, 10, 6, 1, 0, 0, 0, -1))
    backend = SimulatedBackend(4, 8, 1, 0, "night", clock=lambda: morning)
    app = VmferryApp(backend, journal, clock=lambda: morning)
    async with app.run_test(size=(120, 40), notifications=True) as pilot:
        await Operator(app, pilot, backend).until_sees("since 03-09 18:01", step_s=0)


def test_status_gives_the_reason_of_several_silent_nodes_once(vmferry):
    backend = unfold("calm")
    for node in ("charlie", "delta"):
        backend.world.stop_libvirt(node)
    status = vmferry("status", on=backend).out
    assert status.count("connection refused") == 1
    assert "libvirt on charlie, delta has not responded" in status
