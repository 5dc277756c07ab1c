"""What reaches an operator who looks at another window."""

from __future__ import annotations

import pytest
from textual import events

from backends.analysis.health.events import Event
from backends.analysis.health.incidents import IncidentWatch
from backends.analysis.moves.queue import ItemState, Move, QueueItem, QueueState
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.cluster import Migration, Phase
from backends.model.commands import constraint_commands
from backends.model.event_kind import EventKind
from backends.model.plan import VerdictKind
from backends.model.timeline import Severity
from support.app_operator import Operator, at_the_app
from tui.terminal.notifications import NO_PROGRESS, desktop_notice, progress_of

XTERM = {"TERM": "xterm-256color"}


def written(operator: Operator, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """What the app sends to the terminal besides the screen."""
    sent: list[str] = []
    monkeypatch.setattr(operator.app, "send", sent.append)
    return sent


async def test_a_lost_node_is_one_notice_and_only_out_of_sight(
    journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TERM", "xterm")
    backend = SimulatedBackend(5, 24, 1, 0, "calm")
    async with at_the_app(backend, journal) as operator:
        sent, told = written(operator, monkeypatch), list[Event]()
        operator.app.on_incident = told.append
        backend.world.kill("charlie")
        await operator.until(lambda: bool(told), "the loss is reported to hooks")
        assert not sent
        operator.app.post_message(events.AppBlur())
        await operator.until(lambda: not operator.app.app_focus, "out of sight")
        backend.world.kill("delta")  # three of five nodes keep the quorum
        await operator.until(lambda: bool(sent), "a notice")
        await backend.advance(60)
        await operator.pilot.pause()
        assert len(sent) == 1 and sent[0].startswith("\a\x1b]9;vmferry: delta")
        assert [event.node for event in told] == ["charlie", "delta"]


async def test_the_tab_shows_how_far_the_moves_are(
    journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TERM_PROGRAM", "ghostty")
    backend = SimulatedBackend(3, 12, 1, 0, "calm")
    async with at_the_app(backend, journal) as operator:
        sent = written(operator, monkeypatch)
        backend.world.execute(constraint_commands.move("web1", "bravo").argv)
        await operator.until(lambda: len(sent) > 2, "progress")
        await operator.until(lambda: sent[-1] == NO_PROGRESS, "its end")
        percents = [int(each.split(";")[3][:-1]) for each in sent[:-1]]
        assert percents == sorted(percents) and percents[-1] > 50


def test_the_progress_counts_the_queue() -> None:
    states = {"a": ItemState.DONE, "b": ItemState.RUNNING, "c": ItemState.QUEUED}
    queue = QueueState(
        tuple(QueueItem(Move(vm, "y", VerdictKind.LIVE), "x", each) for vm, each in states.items())
    )
    half = Migration("b", "x", "y", Phase.COPYING, total_bytes=10, remaining_bytes=5)
    assert progress_of([half], queue) == "\x1b]9;4;1;50\x07"
    assert progress_of([half], None) == "\x1b]9;4;1;50\x07"
    assert progress_of([], None) == NO_PROGRESS


def test_a_notice_has_no_escape_sequences_of_its_text() -> None:
    notice = desktop_notice("web1\x07\x1b]0;x", XTERM)
    assert notice.count("\x1b") == 1 and notice.count("\x07") == 1
    assert desktop_notice("web1", {"TERM": "linux"}) == ""


def test_one_cause_is_one_incident() -> None:
    def bad(at: float, vm: str | None, cause: str | None = None) -> Event:
        return Event(at, EventKind.VM, Severity.BAD, "x", vm, "alpha", cause)

    watch = IncidentWatch()
    lost = Event(1, EventKind.NODE, Severity.BAD, "alpha is lost", None, "alpha")
    assert watch.new([lost, bad(2, "web1", "alpha"), bad(2, "web2", "alpha")]) == (lost,)
    assert watch.new([bad(5, "web3", "alpha")]) == ()
    other = bad(6, "web9")
    assert watch.new([other, Event(7, EventKind.VM, Severity.GOOD, "x", "web8")]) == (other,)
