"""False statements are put into vmferry, one at a time, and the judges have to find each."""

from __future__ import annotations

import pytest

from backends.analysis import placement
from backends.analysis.health.events import _Change
from backends.analysis.health.problems import Grade, Problem, ProblemKind
from backends.audit import rules
from backends.history.timeline import outages
from backends.model.cluster import NodeState
from backends.model.event_kind import EventKind
from backends.model.replace import replace
from backends.model.timeline import Severity
from simulation.search import run
from simulation.trial import Case
from tui.cli.formats import plugin

_list_places, _judge_lost = placement._place, rules._of_the_lost
_summarize, _exact = plugin.summarize, outages.exact
_EVENTS = "backends.analysis.health.events"


def _take_any_change_for_a_recovery(before, after):
    for each in set(before.stale) - set(after.stale):
        yield _Change(
            EventKind.FRESH, Severity.GOOD, f"{each.source} is responding again", node=each.node
        )


def _warn_of_migrations(title, cluster, health, warnings):
    more = [Problem(Grade.WARNING, ProblemKind.MOVE, "it migrates") for _ in cluster.migrations]
    return _summarize(title, cluster, health, [*warnings, *more])


def _stay_on_lost_node(cluster, vm, node, loss, action):
    return replace(_judge_lost(cluster, vm, node, loss, action), target=node)


def _see_standby(cluster, vm, node, scores):
    return _list_places(cluster, vm, replace(node, state=NodeState.STANDBY), scores)


def _date_too_late(*arguments):
    outage = _exact(*arguments)
    return replace(outage, began=outage.began + 4)


FAULTS = {
    "a guest goes down with a Pacemaker that leaves": (
        {"backends.history.timeline.outages._Guest._find_running": lambda *_: None},
        "1 said:migrate restart-in-maintenance@1",
        ["since: wrong ", "why web1: wrong ", "report: invents "],
    ),
    "an outage begins too late": (
        {"backends.history.timeline.outages.exact": _date_too_late},
        "1 said:migrate probes-fail@1",
        ["since: wrong beginning"],
    ),
    "the loss of a node begins no outage": (
        {"backends.history.timeline.outages._Guest.find_outages": lambda *_: ()},
        "1 said:migrate probes-fail@1",
        ["since: omits an outage", "why web1: omits an outage", "report: omits"],
    ),
    "a move that waits can fail": (
        {f"{_EVENTS}._NOT_BEGUN": ()},
        "1 said:board-evacuate queue-paused@6",
        ["watch: reports a failure that is none", "watch: runs a hook though nothing has failed"],
    ),
    "another silence is a recovery": (
        {f"{_EVENTS}._of_sources": _take_any_change_for_a_recovery},
        "1 said:migrate connections-lost@4",
        ["watch: reports a recovery that is none"],
    ),
    "no event is planned": (
        {"tui.cli.commands.watch.is_planned": lambda *_, **__: False},
        "1 said:fence-test",
        ["watch: runs a hook for what was planned"],
    ),
    "a migration is a problem": (
        {"tui.cli.commands.check.summarize": _warn_of_migrations},
        "1 said:migrate",
        ["check: raises an alarm"],
    ),
    "a hold prevents the failover": (
        {"backends.audit.rules.list_held_vms": lambda _: []},
        "0 said:migrate",
        ["audit: raises an alarm", "header: raises an alarm"],
    ),
    "the audit names the wrong node": (
        {"backends.audit.rules._of_the_lost": _stay_on_lost_node},
        "1 said:migrate probes-fail@1",
        ["audit of the loss of bravo: foretells that web1"],
    ),
    "the audit gives no reason": (
        {"backends.audit.rules._why_lost": lambda *_: None},
        "1 said:unmanage probes-fail@1",
        ["audit: gives no reason why web1 does not come back"],
    ),
    "every node is in standby": (
        {"backends.analysis.placement._place": _see_standby},
        "1 said:migrate probes-fail@1",
        ["why web1: 'it is in standby' of alpha is not true"],
    ),
    "the wrong user is named": (
        {"backends.model.cluster.Author.__str__": lambda _: "eve with cibadmin on alpha"},
        "1 said:migrate hand-bans-it@1",
        ["was done by carl, not by eve"],
    ),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_false_statement_is_found(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    replacements, line, complaints = FAULTS[fault]
    for name, faulty in replacements.items():
        monkeypatch.setattr(name, faulty)
    found = "\n".join(run(Case.parse(line)).complaints)
    assert [each for each in complaints if each not in found] == [], found
