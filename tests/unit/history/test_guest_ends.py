"""When a guest really ended: libvirt knows it earlier than Pacemaker."""

from __future__ import annotations

import pytest

from backends.history.inputs.guest_ends import GuestEnd, parse
from backends.history.timeline.builder import ungrouped_timeline
from backends.history.why.chain import chain_of
from backends.model.timeline import OutageKind, outages
from support.history.cibs import cib, operation, taken
from support.history.timeline import build_timeline, summarize_chain

LOGGED = b"""\
/var/log/libvirt/qemu/web.log:2026-12-17 02:13:07.250+0000: shutting down, reason=destroyed
/var/log/libvirt/qemu/web.log.0:2026-12-16 02:13:07.250+0000: shutting down, reason=shutdown
/var/log/libvirt/qemu/app.log:2026-12-17 02:14:07.250+0000: shutting down, reason=migrated
/var/log/libvirt/qemu/app.log:half a line
"""


def test_a_guest_that_has_migrated_has_not_ended() -> None:
    found = parse("alpha", LOGGED)
    assert [(each.node, each.reason) for each in found["web"]] == [
        ("alpha", "shutdown"),
        ("alpha", "destroyed"),
    ]
    assert found["web"][1].at - found["web"][0].at == 86_400
    assert "app" not in found
    assert parse("alpha", b"") == {}


@pytest.mark.parametrize(
    ("reason", "text"),
    [("destroyed", "virsh destroy"), ("shutdown", "by itself"), ("crashed", "had crashed")],
)
def test_an_outage_begins_when_the_guest_ended_not_when_the_monitor_noticed(
    reason: str, text: str
) -> None:
    failed = operation("monitor", 1000, 0, rc=7, call=12).replace("_last_", "_monitor_")
    failed = failed.replace('interval="0"', 'interval="60000"')
    runs = {("web", "alpha"): [operation("start", 900)]}
    again = {("web", "alpha"): [operation("start", 1003, 2, call=14), failed]}
    lost = {("web", "alpha"): [*runs["web", "alpha"], failed]}
    inputs = [taken(cib(at, vms), at) for at, vms in ((950, runs), (1001, lost), (1100, again))]
    ends = [GuestEnd("alpha", 948.5, reason), GuestEnd("bravo", 990, "crashed")]
    noted = ungrouped_timeline(inputs, ends={"web": ends}).entries
    (outage,) = outages(noted)
    assert (outage.kind, outage.began, outage.ended) == (OutageKind.ENDED, 948.5, 1005)
    (noticed,) = [each for each in noted if each.kind == "monitor-failed"]
    assert text in noticed.text


def test_a_restart_on_the_same_node_begins_with_the_end_of_the_guest() -> None:
    """Pacemaker keeps only the start."""
    runs = {("web", "alpha"): [operation("start", 900)]}
    again = {("web", "alpha"): [operation("start", 1030, 2, call=14)]}
    inputs = [taken(cib(at, vms), at) for at, vms in ((950, runs), (1001, runs), (1100, again))]
    (outage,) = outages(ungrouped_timeline(inputs).entries)
    assert outage.began == 1001.5
    ends = [GuestEnd("alpha", 1028.5, "destroyed")]
    (outage,) = outages(ungrouped_timeline(inputs, ends={"web": ends}).entries)
    assert (outage.kind, outage.began) == (OutageKind.REBOOTED, 1028.5)


def test_a_cleanup_does_not_hide_the_end_of_a_guest_that_ran_before_the_first_input() -> None:
    runs = {("web", "alpha"): [operation("start", 900)]}
    probed = {("web", "alpha"): [operation("monitor", 1000, rc=7, call=12)]}
    again = {**probed, ("web", "bravo"): [operation("start", 1003, 2, call=14)]}
    inputs = [taken(cib(at, vms), at) for at, vms in ((950, runs), (1002, probed), (1100, again))]
    ends = [GuestEnd("alpha", 800, "shutdown"), GuestEnd("alpha", 970, "killed")]
    (outage,) = outages(ungrouped_timeline(inputs, ends={"web": ends}).entries)
    assert (outage.began, outage.ended) == (970, 1005)


@pytest.mark.parametrize(
    ("sender", "reason"),
    [("/usr/sbin/libvirtd", "shutdown"), ("<unknown process>", "shutdown"), ("-bash", "killed")],
)
def test_a_guest_has_ended_before_qemu_has_freed_its_memory(sender: str, reason: str) -> None:
    logged = (
        f"/x/web.log:1970-01-01T00:00:07.500Z kvm: terminating on signal 15 from pid 5 ({sender})"
        "\n/x/web.log:1970-01-01 00:00:19.000+0000: shutting down, reason=shutdown"
        "\n/x/web.log:1970-01-01 00:00:30.000+0000: shutting down, reason=crashed"
    )
    signal = f"15 from pid 5 ({sender})" if reason == "killed" else ""
    pid = "5" if "unknown" in sender else ""
    ends = [GuestEnd("alpha", 7.5, reason, signal, pid), GuestEnd("alpha", 30, "crashed")]
    assert parse("alpha", logged.encode()) == {"web": ends}


@pytest.mark.parametrize(
    ("sender", "reason", "ending"),
    [
        (" (<unknown process>)", "shutdown", "by itself, or a program (pid 57) had ended it"),
        (" ()", "shutdown", "by itself, or a program (pid 57) had ended it"),
        ("", "shutdown", "by itself, or a program (pid 57) had ended it"),
        (" (/usr/sbin/libvirtd)", "shutdown", "by itself"),
        (" (<unknown process>)", "destroyed", "as `virsh destroy` does"),
    ],
)
def test_a_sender_without_a_name_may_not_be_libvirt(sender, reason, ending) -> None:
    logged = (
        f"/x/web.log:1970-01-01T00:00:07.500Z kvm: terminating on signal 15 from pid 57{sender}\n"
        f"/x/web.log:1970-01-01 00:00:08.000+0000: shutting down, reason={reason}\n"
    )
    (end,) = parse("alpha", logged.encode())["web"]
    assert end.text.endswith(ending)


@pytest.mark.parametrize(("ended", "began"), [(970, 970), (890, 1002)])
def test_a_guest_may_have_ended_unnoticed_before_it_was_stopped(ended: int, began: int) -> None:
    """An end before its start is that of an earlier guest."""
    runs = {("web", "alpha"): [operation("start", 900)]}
    stopped = {("web", "alpha"): [operation("stop", 1002, call=14)]}
    inputs = [taken(cib(at, vms), at) for at, vms in ((950, runs), (1001, runs), (1100, stopped))]
    ends = {"web": [GuestEnd("alpha", ended, "destroyed")]}
    (outage,) = outages(ungrouped_timeline(inputs, ends=ends).entries)
    assert outage.began == began


def test_a_guest_did_not_end_because_of_what_was_changed_last() -> None:
    failed = operation("monitor", 1000, 0, rc=7, call=12).replace("_last_", "_monitor_")
    runs = {("web", "alpha"): [operation("start", 700)]}
    lost = {("web", "alpha"): [*runs["web", "alpha"], failed.replace('val="0"', 'val="60000"')]}
    moved = '<rsc_location id="cli-prefer-web" rsc="web" node="alpha" score="INFINITY"/>'
    cibs = {800: cib(800, runs, constraints=moved), 900: cib(900, runs), 1001: cib(1001, lost)}
    told = build_timeline([taken(each, at) for at, each in cibs.items()])
    assert [each.kind for each in told] == ["cleared", "monitor-failed"]


def test_a_signal_counts_if_libvirt_logged_nothing_after_it() -> None:
    logged = b"/x/web.log:1970-01-01T00:00:07.500Z kvm: terminating on signal 15 from pid 1"
    (end,) = parse("alpha", logged)["web"]
    assert "signal 15 from pid 1" in end.text


def summarize(histories, *ends: GuestEnd) -> str:
    inputs = [taken(cib(at, {("web", "alpha"): done}), at) for at, done in histories.items()]
    events = ungrouped_timeline(inputs, ends={"web": ends})
    return summarize_chain(chain_of(events.grouped(events.causes()), "web"))


@pytest.mark.parametrize("is_restarted", [True, False])
@pytest.mark.parametrize("task", ["migrate_to", "monitor", "stop"])
@pytest.mark.parametrize("reason", ["killed", "crashed", "shutdown", "destroyed"])
def test_the_end_of_a_guest_comes_before_the_failure_that_it_caused(reason, task, is_restarted):
    started, failed = operation("start", 900), operation(task, 1000, 1, rc=1, call=12)
    histories = {950: [started], 1002: [started, failed]}
    if is_restarted:
        histories[1100] = [failed, operation("start", 1010, 2, call=14)]
    end = GuestEnd("alpha", 995, reason)
    said = summarize(histories, end)
    assert said.count(end.text) == 1 and said.index(end.text) < said.index("failed")


@pytest.mark.parametrize("ended", [890, 1002.6])
@pytest.mark.parametrize("reason", ["shutdown", "destroyed"])
def test_a_stop_by_pacemaker_is_not_taken_for_the_cause(reason, ended) -> None:
    started, failed = operation("start", 900), operation("migrate_to", 1000, 1, rc=1, call=12)
    again = operation("start", 1010, 2, call=14)
    histories = {950: [started], 1002: [started, failed], 1100: [failed, again]}
    assert "because the migration" in summarize(histories, GuestEnd("alpha", ended, reason))


@pytest.mark.parametrize("task", ["start", "monitor"])
def test_a_vm_that_never_ran_was_not_shut_down(task) -> None:
    failed, stopped = operation(task, 1000, 1, rc=5), operation("stop", 1003, call=14)
    said = summarize({950: [], 1002: [failed], 1100: [failed, stopped]})
    assert said.startswith("web could not be started")


def test_the_stop_after_a_failed_restart_does_not_blame_the_guest() -> None:
    started, failed = operation("start", 900), operation("start", 1010, 1, rc=1, call=14)
    stopped = operation("stop", 1013, call=15)
    histories = {950: [started], 1000: [started], 1012: [failed], 1100: [failed, stopped]}
    assert "by itself" not in summarize(histories, GuestEnd("alpha", 1005, "shutdown"))


@pytest.mark.parametrize("restarted_on", ["alpha", "bravo"])
@pytest.mark.parametrize("ran_on", [["bravo"], ["alpha", "bravo"]])
def test_after_a_failed_migration_the_outage_is_where_the_guest_ran(ran_on, restarted_on) -> None:
    """If both nodes have logged an end, that on the target is of a QEMU that was still waiting."""
    ran = [operation("start", 900)]
    failed = operation("migrate_to", 980, 20, rc=1, call=12, to="bravo")
    stop, start = operation("stop", 1002, 4, call=14), operation("start", 1007, 2, call=15)
    last = {node: [start if node == restarted_on else stop] for node in ("alpha", "bravo")}
    histories = {
        950: {("web", "alpha"): ran},
        1001: {("web", "alpha"): [*ran, failed]},
        1100: {("web", "alpha"): [failed, *last["alpha"]], ("web", "bravo"): last["bravo"]},
    }
    inputs = [taken(cib(at, vms), at) for at, vms in histories.items()]
    ends = [GuestEnd(node, 1005.5, "shutdown") for node in ran_on]
    (outage,) = outages(ungrouped_timeline(inputs, ends={"web": ends}).entries)
    assert (outage.node, outage.began, outage.ended) == (ran_on[0], 1005.5, 1009)


def test_a_monitor_can_fail_in_the_second_of_its_first_success() -> None:
    def list_history(rc: int) -> list[str]:
        monitor = operation("monitor", 1000, 0, rc=rc, call=12).replace("_last_", "_monitor_")
        return [operation("start", 900), monitor.replace('interval="0"', 'interval="10000"')]

    again = [operation("start", 1003, 2, call=14)]
    said = summarize({950: list_history(0), 1001: list_history(7), 1100: again})
    assert said.startswith("web was found not running on alpha")
