"""The quick part of the simulation."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from backends.model.replace import replace
from simulation.clusters import STORED
from simulation.disturbances import AIMED, DISTURBANCES, Blame
from simulation.drops import DROPS
from simulation.known import KNOWN_COMPLAINTS, list_known_complaints
from simulation.operations import OPERATIONS
from simulation.search import run, seeded, singles
from simulation.trial import Case, Trial
from simulation.witness import copying
from support.paths import ROOT
from support.sizes import sized
from tui.cli.exits import ExitCode
from tui.cli.group import SECTIONS


@pytest.mark.parametrize("operation", OPERATIONS)
def test_undisturbed_each_operation_does_what_it_promises(operation: str) -> None:
    result = run(Case(0, operation))
    assert (result.code, result.complaints) == (0, []), "\n".join(result.trace)
    assert result.possible


def test_each_command_that_changes_a_cluster_has_an_operation_with_a_goal() -> None:
    changing = set()
    for title, names in SECTIONS.items():
        if " change " in title and "nothing" not in title:
            changing.update(names)
    assert changing == {operation.line.split()[0] for operation in OPERATIONS.values()}


@pytest.mark.parametrize("visit", DROPS)
def test_undisturbed_a_drop_is_only_refused_during_the_boards_evacuation(visit: str) -> None:
    result = run(Case(0, visit))
    code = ExitCode.REFUSED if visit == "drop-evacuating" else ExitCode.DONE
    assert (result.code, result.complaints) == (code, []), "\n".join(result.trace)


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("0 drop copy-fails@4", ExitCode.FAILED),
        ("0 drop killed@4", None),
        ("0 drop operator-hesitates@1 hand-moves-it@1", ExitCode.DONE),
        ("1 drop-several queue-stopped@8", ExitCode.FAILED),
        ("0 drop move-aborted@4", ExitCode.FAILED),
        ("1 drop-several move-aborted@8", ExitCode.FAILED),
        ("1 drop-several ctrl-c@8", ExitCode.INTERRUPTED),
        ("1 drop-beside hand-moves-it@1", ExitCode.FAILED),
    ],
)
def test_a_disturbed_drop_ends_with_a_true_message(line: str, code: int | None) -> None:
    result = run(Case.parse(line))
    assert (result.code, result.complaints) == (code, []), "\n".join(result.trace)


def test_a_drop_does_not_answer_for_the_recovery_of_a_node_that_was_lost_before() -> None:
    result = run(Case.parse("0 drop-evacuating source-dies@1"))
    trace = "\n".join(result.trace)
    assert "app1 was stopped" in trace and "`drop db bravo` ends with 0" in trace, trace
    assert not result.complaints, trace


QUICK = {
    "migrate": (
        *("killed", "guest-off", "source-dies", "target-silent", "replica-stale"),
        *("hand-overtakes", "vmferry-aborts-it", "vmferry-moves-other", "copy-fails"),
    ),
    "migrate-again": ("hand-overtakes",),
    "evacuate": ("replica-lures",),
}
"""`make test-simulation` has all the others."""


@pytest.mark.parametrize(
    ("operation", "disturbance"), [(name, each) for name in QUICK for each in QUICK[name]]
)
def test_at_no_moment_is_there_a_complaint(operation: str, disturbance: str) -> None:
    cases = [case for case in singles(operation) if disturbance in dict(case.strikes)]
    cases = sized(cases, quick=cases[1::4] or cases)
    assert cases
    assert not {str(case): said for case in cases if (said := run(case).complaints)}


@pytest.mark.parametrize(
    ("operation", "disturbance"),
    [
        ("migrate-long", "hand-standby:charlie"),
        ("migrate-long", "node-reboots:charlie"),
        ("migrate-long", "guest-off:app1"),
        ("refresh", "hand-standby:alpha"),
        ("refresh", "node-reboots:alpha"),
    ],
)
def test_at_no_moment_does_a_hold_harm_its_guest_needlessly(operation, disturbance) -> None:
    cases = [case for case in singles(operation, STORED) if disturbance in dict(case.strikes)]
    cases = sized(cases, quick=cases[2::4])
    assert cases
    assert not {str(case): said for case in cases if (said := run(case).complaints)}


@pytest.mark.parametrize(
    "case",
    [
        "1000000 abort node-reboots:alpha@4",
        "1000000 abort hand-standby:bravo@14",
        "1000000 abort hand-stops:shared-storage@19",
        "1000000 migrate-tied hand-standby:bravo@10",
        "1000000 prefer hand-stops:shared-storage@5",
        "7641 undo hand-adds-order@1 other-guest-off@5 copy-stalls@7",
        "1000000 abort node-leaves:alpha@19",
        "1000000 drop-evacuating hand-stops:shared-storage@6",
        "0 rolling-reboot-homes target-leaves@23",
        "0 rolling-reboot hand-standby:alpha@15",
        "0 rolling-reboot hand-bans-it@1",
        "0 rolling-reboot target-leaves@32",
        "0 migrate-keep replica-lures@1",
        "0 migrate-busy answer-lost@3",
        "0 evacuate-singly backup-begins@3",
        "0 prefer hand-bans-it@4",
        "0 abort hand-moves-it@8",
        "0 migrate-along hand-bans-it@9",
        "0 evacuate-standby target-leaves@3",
        "0 evacuate hand-moves-it@2",
        "0 rolling-reboot hand-moves-it@28",
        "0 refresh hand-standby@1",
        "171 restart replica-lures@3",
        "712 migrate-again replica-lures@7 ctrl-c@12",
        "712 migrate-again replica-stale@7 killed-for-good@12",
        "76 migrate-again hand-overtakes@5 hand-edits-other@7",
        "10 rolling-reboot hand-standby@31",
        "1 rolling-reboot hand-brings-other@3",
        "0 confirm-fencing target-silent@1",
        "168 rolling-reboot hand-edits-other@35",
        "20 unstandby guest-off@9 replica-lures@14",
        "65 migrate hand-bans-it@9 target-silent@11",
        "82 clear copy-stalls@6 hand-bans-it@11 target-silent@13",
        "92 migrate target-dies@5 replica-stale@7",
        "78 failback replica-stale@9",
        "1 evacuate-busy killed@11",
        "1 evacuate-busy killed@38",
        "0 said:evacuate-homes guest-off@22",
        "1 evacuate-busy hand-moves-other@27",
        "150 undo hand-bans-it@3",
        "275 unstandby source-dies@9 target-dies@16",
        "375 evacuate-standby hand-moves-other@3",
        "491 migrate-busy source-silent@4 replica-lures@13 hand-overtakes@15",
        "950 evacuate hand-moves-it@1",
        "1060 evacuate-standby copy-fails@7",
        "545 evacuate",
        "0 restart-several source-silent@10",
        "1 rolling-reboot command-lost@15",
        "1 recover operator-hesitates@1 guest-off@1",
        "1 shutdown-nodes source-silent@3",
        "659 migrate-again copy-times-out@8 source-leaves@17 copy-stalls@18",
        "0 start-nodes source-dies@6",
        "233 undo hand-standby@2 source-silent@3",
        "342 evacuate hand-standby@9",
        "0 fence-test other-guest-off@1",
        "130 start hand-edits-it@1 source-leaves@4",
        "266 cleanup hand-adds-order@1 hand-stops-other@7",
        "0 migrate-tied hand-standby@10",
        "700318 migrate-long command-lost@2 hand-standby@15",
        "385 cleanup hand-adds-order@1 hand-edits-other@12",
        "1 release hand-adds-order@1",
        "8266 ban hand-standby@5 hand-edits-other@8 source-silent@17",
        "701295 migrate-keep replica-lures@3",
        "701905 evacuate-standby copy-stalls@6 source-leaves@8 target-leaves@15",
        "582 evacuate",
        "2520 move source-silent@5 replica-lures@8 dc-dies@10",
        "889 refresh target-dies@3 replica-lures@5 guest-off@12",
        "1718 migrate arrival-fails@4 replica-stale@6 guest-off@9",
        "2342 move hand-moves-other@4 guest-off@7 replica-lures@14",
        "2494 restart source-silent@5 target-silent@8",
        "2527 refresh vmferry-moves-other@3 hand-edits-other@13",
        "2712 unstandby copy-fails@8 guest-off@13",
        "3770 evacuate dc-dies@4 source-dies@9",
        "4666 adopt source-dies@11 killed-for-good@14",
        "5938 adopt hand-standby@2 source-silent@5 target-silent@15",
        "6903 refresh replica-lures@7 guest-off@11",
        "7067 fence-test hand-moves-it@1",
        "7285 shutdown-cluster source-dies@6",
        "7278 refresh hand-standby@1 source-dies@4",
        "7386 rolling-reboot copy-stalls@10 hand-edits-other@16",
        "4857 rolling-reboot arrival-fails@6 hand-moves-it@21",
        "1950 evacuate-standby hand-moves-it@2 target-silent@8 arrival-fails@11",
        "8143 unstandby source-silent@8 hand-standby@18 guest-off@19",
        "9820 evacuate-standby dc-dies@3 hand-standby@12",
        "392 prefer target-dies@6 replica-stale@8 source-dies@9",
        "593 unstandby hand-edits-it@8 replica-lures@10",
        "862 move copy-fails@9 killed-for-good@16",
        "10658 migrate-tied copy-stalls@7 vmferry-moves-it@14",
        "12675 unstandby hand-overtakes@5",
        "1727 refresh source-dies@9",
        "91 clear hand-moves-it@8",
        "3787 refresh hand-standby@2 source-dies@7",
        "4236 recover hand-standby@8 replica-lures@13 guest-off@15",
        "7890 evacuate-standby copy-stalls@6",
        "8192 migrate-tied hand-moves-it@9 hand-edits-other@13",
        "9112 clear vmferry-clears-it@1 guest-off@11 dc-dies@15 source-silent@18",
        "9816 undo target-silent@7 hand-standby@14",
        "10888 abort",
        "57 balance",
        "3787 recover hand-standby@2 source-dies@7",
        "4399 migrate-busy source-silent@14 hand-overtakes@18",
        "5812 migrate-tied target-silent@10 guest-off@23",
        "7304 recover source-silent@5 target-dies@12",
        "8889 refresh target-silent@3 hand-standby@10",
        "9338 refresh target-dies@5 replica-lures@8",
        "1466 prefer arrival-fails@8 source-dies@10",
        "1550 prefer arrival-fails@8 replica-lures@11",
        "1598 migrate-busy source-silent@16",
        "1998 move command-lost@2 copy-fails@11 source-silent@13",
        "10880 unstandby copy-fails@10 answer-lost@17",
        "15426 evacuate copy-stalls@4",
        "16742 migrate-tied hand-overtakes@3 target-silent@7",
        "279 recover guest-off@3 source-stops-services@5",
        "347 migrate-long copy-times-out@4 source-leaves@8 guest-off@9",
        "0 recover guest-off@3 source-leaves@5 replica-lures@6",
        "389 unstandby operator-hesitates@1",
        "0 release vmferry-moves-it@3",
        "0 refresh guest-off@1",
        "7069 evacuate-standby hand-adds-order@1",
        "7497 drop-several hand-adds-order@6 answer-lost@24",
        "8008 drop-beside",
        "8090 prefer arrival-fails@8 target-silent@10",
        "8211 drop-beside hand-brings-other@1 target-dies@10 command-fails@20",
        "8239 drop-evacuating operator-hesitates@2",
        "8478 within-obstacles probes-fail@2",
        "8086 said:move hand-bans-it@8",
        "8590 said:unmanage guest-off@1",
        "8793 said:drop-evacuating hand-edits-it@4",
        "0 said:rolling-reboot-homes hand-standby@1",
        "71 said:fix hand-bans-it@1",
        "8597 said:start-cluster hand-moves-other@2",
        "1 drop-several operator-hesitates@1 hand-bans-it@1",
        "9073 said:stop-several guest-off@1",
        "9158 balance hand-edits-other@8",
        "0 said:migrate-tied source-silent@11",
        "9360 said:evacuate-homes ctrl-c-twice@16",
        "9633 said:drop hand-brings-other@2 hand-moves-it@3 other-guest-off@6",
    ][:: sized(1, quick=10)],
)
def test_cases_from_longer_searches_raise_no_complaint(case: str) -> None:
    """Moments shift when vmferry changes, so a late disturbance may have to be renumbered."""
    wanted = Case.parse(case)
    result = run(wanted)
    assert not result.complaints, "\n".join(result.trace)
    assert len(result.case.strikes) == len(wanted.strikes), f"it has run as {result.case}"


def test_a_rolling_reboot_keeps_the_standby_that_a_colleague_sets_during_its_evacuation() -> None:
    result = run(Case.parse("1 rolling-reboot-one-way hand-standby@10"))
    trace = "\n".join(result.trace)
    assert not result.complaints, trace
    assert "somebody else has put bravo into standby" in trace


@pytest.mark.parametrize("case", KNOWN_COMPLAINTS)
def test_a_known_limit_raises_exactly_its_complaints(case: str) -> None:
    """Once a limit is fixed, move its case to those that raise no complaint."""
    result = run(Case.parse(case))
    assert result.complaints == list_known_complaints(case), "\n".join(result.trace)


def test_no_guest_is_stopped_if_the_target_of_a_copy_closes(monkeypatch) -> None:
    """Each plan promises a guard, whichever node is the target."""

    def close_the_target(trial: Trial) -> None:
        trial.type_by_hand(f"crm_standby -N {copying(trial.state)[-1].activity.target} -v on")

    closing = replace(DISTURBANCES["copy-fails"], strike=close_the_target, blame=Blame.NOTHING)
    monkeypatch.setitem(DISTURBANCES, "closing", closing)
    copying_ones = ["migrate", "migrate-tied", "evacuate", "unstandby", "clear"]
    names = sized(list(OPERATIONS), quick=copying_ones)
    # The copy that `abort` meets is not its own.
    results = [run(Case(0, name, (("closing", 1),))) for name in names if name != "abort"]
    struck = {each.case.operation: each.complaints for each in results if each.case.strikes}
    assert set(copying_ones) <= struck.keys()
    assert not {name: said for name, said in struck.items() if said}


def test_a_colleague_finishes_a_copy_that_has_ended_under_an_abandoned_guard() -> None:
    result = run(Case.parse("0 migrate hand-standby@4 killed-for-good@6 vmferry-aborts-it@8"))
    trace = "\n".join(result.trace)
    assert "web1 held" in trace and "bob's `abort web1 --yes` exits with 0" in trace, trace
    assert "was stopped" not in trace and not result.complaints, trace


def test_the_last_line_does_not_claim_an_abort_that_was_refused() -> None:
    result = run(Case.parse("659 migrate-again copy-times-out@8 source-leaves@17 copy-stalls@18"))
    trace = "\n".join(result.trace)
    assert "cancel the migration of web1" not in trace, trace
    assert "the migration of web1 could not be aborted" in trace, trace


@pytest.mark.parametrize("change", ["hand-bans-it", "hand-standby"])
def test_a_vm_keeps_its_protection_if_a_colleague_sends_it_on_during_the_cleanup(change) -> None:
    result = run(Case.parse(f"1 move backup-begins@8 {change}@9"))
    trace = "\n".join(result.trace)
    assert "web1 is blocked" in trace and "was stopped" not in trace, trace
    assert not result.complaints, trace


def test_a_rescue_goes_on_after_one_failed_simulation() -> None:
    result = run(Case.parse("103 unstandby source-stops-services@11 scheduler-fails@13"))
    trace = "\n".join(result.trace)
    assert "crm_simulate returns an error" in trace and "take web1 out of maintenance" in trace
    assert (result.code, result.complaints) == (ExitCode.FAILED, []), trace


def test_each_disturbance_has_its_moments() -> None:
    lines = ("0 migrate", "1 migrate", "1 evacuate operator-hesitates@1 hand-brings-other@1")
    fitting = {name for line in lines for name, _ in run(Case.parse(line)).possible}
    assert set(DISTURBANCES) - fitting == set()


@pytest.mark.parametrize(
    ("operation", "aims"),
    [
        ("migrate-long", {"web1", "app1", "alpha", "bravo", "charlie", "shared-storage"}),
        ("evacuate-many", {"web1", "web2", "app1", "db", "alpha", "bravo", "charlie"}),
    ],
)
def test_each_act_is_aimed_at_what_an_operation_holds_or_queues(operation, aims) -> None:
    fitting = {name for name, _ in run(Case(STORED, operation)).possible if name in AIMED}
    assert {AIMED[name].aim for name in fitting} == aims
    # The death of each of three nodes is among the other disturbances.
    acts = {name.partition(":")[0] for name in AIMED} - {"node-dies"}
    assert {name.partition(":")[0] for name in fitting} == acts


@pytest.mark.parametrize("seed", sized([1, 2, 3, 4], quick=[1]))
def test_a_case_gives_the_same_trace_in_another_process(seed: int) -> None:
    result = seeded(seed)
    replay = subprocess.run(
        [sys.executable, "-m", "simulation", "--replay", str(result.case)],
        env=os.environ | {"PYTHONPATH": str(ROOT / "tests"), "PYTHONHASHSEED": str(seed)},
        capture_output=True,
        text=True,
    )
    assert (replay.stdout.splitlines(), replay.stderr) == (result.trace, "")
