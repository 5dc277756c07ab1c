"""Why and the checklist begin with what keeps a VM from migrating live."""

from __future__ import annotations

from backends.analysis.health.advice import judge_mobility, lead_with_mobility
from backends.analysis.health.problems import Grade, Problem, ProblemKind
from backends.analysis.moves.mobility import Mobility, MobilityKind
from backends.clusters.simulated.scenarios import add_newcomer
from support.app_operator import at_the_app
from widgets.doctor.view import DoctorView

FAILS = Mobility(MobilityKind.FAILS, "it has a snapshot")


async def test_why_leads_with_the_reason_and_the_cursor_is_on_the_vm_s_finding(backend, journal):
    add_newcomer(backend.world)  # This adds a warning about another guest to each checklist.
    async with at_the_app(backend, journal) as operator:
        await operator.until(lambda: operator.controller.doctor.report is not None, "examined")
        operator.board.select("legacy-erp")
        await operator.press("w")
        await operator.until_sees("a move would reboot legacy-erp: allow-migrate is not set")
        assert (
            operator.at("would reboot legacy-erp")[1] < operator.at("legacy-erp is running on")[1]
        )
        await operator.press("v")
        await operator.until_sees("legacy-erp: allow-migrate is not set")

        view = operator.main.query_one(DoctorView)
        view.vm = "web1"  # It has no problem of its own.
        await operator.pilot.pause()
        assert "web1" in view.whole.plain and "wiki" not in view.whole.plain


def test_the_reason_comes_before_other_warnings_and_only_once():
    ban = Problem(Grade.WARNING, ProblemKind.CONSTRAINT, "a ban was left", "web1")
    causes = lead_with_mobility([ban, judge_mobility("web1", FAILS)], "web1", FAILS)
    assert [each.text for each in causes] == [
        "a live migration of web1 would fail: it has a snapshot",
        "a ban was left",
    ]


def test_nothing_is_added_to_an_error_or_for_a_vm_that_can_migrate():
    down = Problem(Grade.ERROR, ProblemKind.DOWN, "web1 is DOWN", "web1")
    assert lead_with_mobility([down], "web1", FAILS) == [down]
    assert lead_with_mobility([], "web1", Mobility(MobilityKind.LIVE)) == []
