"""The logs say when a node fell silent and when a VM was started, to a fraction of a second."""

from __future__ import annotations

import pytest

from backends.history.inputs.guest_ends import GuestEnd, end_of
from backends.history.inputs.logged_times import parse
from backends.history.timeline.outages import exact
from backends.history.why.text import doubts_about
from backends.model.event_kind import EventKind
from backends.model.timeline import Entry, Outage, OutageKind, Severity

TOKEN = (
    "corosync:Jan 01 02:00:{} [61] x corosync notice  [TOTEM ] A processor failed, forming new "
    "configuration: token timed out (3650ms), waiting 4380ms for consensus."
)
CONTROLLER = "pacemaker:Jan 01 02:00:{} x pacemaker-controld  [89] (f) \tnotice: {}"
SURVIVOR = (
    TOKEN.format("04.650"),
    CONTROLLER.format("14.700", "Peer alpha was terminated (off) by bravo on behalf of x: OK"),
    CONTROLLER.format("16.900", "Result of start operation for web on bravo: ok | rc=0"),
    CONTROLLER.format("16.100", "Result of start operation for app on bravo: ok | rc=0"),
)
LOST = Outage("web", "alpha", OutageKind.LOST, 3610, 3616)
OF_NODES = [
    Entry(3610, EventKind.NODE_LOST, Severity.BAD, "", node="alpha"),
    Entry(3614, EventKind.NODE_FENCED, Severity.WARNING, "", node="alpha"),
]


def with_logs(**logs: tuple[str, ...]) -> Outage:
    texts = {node: "\n".join(("#:zone +0100", *lines)).encode() for node, lines in logs.items()}
    logged = [
        each
        for node, text in texts.items()
        for each in parse(node, text.decode().split("\n"), 3600)
    ]
    return exact(LOST, None, logged, OF_NODES)


def test_a_lost_node_was_last_heard_one_token_timeout_before_it_was_missed() -> None:
    outage = with_logs(bravo=SURVIVOR)
    assert (outage.began, outage.began_by, outage.ended) == pytest.approx(
        (3601.365, 3614.7, 3616.9)
    )
    assert outage.noticed == LOST.began
    assert "dead or only cut off" in next(doubts_about(outage))


def test_the_guests_of_a_node_that_was_cut_off_ran_until_it_was_fenced() -> None:
    outage = with_logs(bravo=SURVIVOR, alpha=(TOKEN.format("04.400"),))
    assert outage.began == pytest.approx(3614.7)
    assert not [*doubts_about(outage)]


def test_or_until_that_node_stopped_them() -> None:
    stopped, missed = GuestEnd("alpha", 3612, "shutdown"), GuestEnd("alpha", 3615, "crashed")
    assert end_of(LOST, [stopped]) == stopped
    assert end_of(LOST, [missed]) is None


def test_without_logs_the_time_is_not_called_exact() -> None:
    outage = with_logs()
    assert (outage.began, outage.ended) == (LOST.began, LOST.ended)
    assert "when Pacemaker noticed it" in next(doubts_about(outage))
