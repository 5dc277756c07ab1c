"""The state of a shutdown follows from what runs, and silence alone is never "off"."""

from __future__ import annotations

import pytest

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs, ProblemKind
from backends.analysis.power.state import observe_power
from backends.model.cluster import (
    VM,
    Cluster,
    HypervisorState,
    LibvirtStatus,
    Node,
    NodeState,
    StaleSource,
    UnmanagedDomain,
    VMState,
)
from backends.model.power import SHUTDOWN_RUN, START_RUN, PowerState
from backends.model.replace import replace
from backends.model.resources import Resource
from backends.model.shutdown import parse_shutdown


def mark(words="", nodes=()):
    text = f"format=1 by=ann since=2026-01-01T02:00:00Z {words}"
    return parse_shutdown(
        dict.fromkeys(("web1", "fs"), f"{text} nodes=alpha"), dict.fromkeys(nodes, text)
    )


ALPHA = Node("alpha", "1", NodeState.ONLINE, hypervisor=LibvirtStatus(HypervisorState.UP))
SILENT = replace(ALPHA, hypervisor=LibvirtStatus(reason="no route to host", since=1.0))
WITH_WIKI = replace(ALPHA, unmanaged_domains=(UnmanagedDomain("wiki"),))
WEB = VM("web1", VMState.STOPPED, target_role="stopped", own_target_role="stopped")
FS = Resource("fs", own_target_role="stopped")
STOPPED = Cluster(
    dc="alpha", quorum=True, nodes=(ALPHA,), vms=(WEB,), resources=(FS,), shutdown=mark()
)
UNANSWERED = replace(STOPPED, nodes=(SILENT,), stale=(StaleSource("pacemaker", None, 1.0, "gone"),))
POWERED_OFF = replace(UNANSWERED, shutdown=mark(nodes=["alpha"]))


def list_problems(cluster):
    return judge_health(cluster, HealthInputs()).urgent


@pytest.mark.parametrize(
    ("cluster", "named"),
    [
        (replace(STOPPED, nodes=(WITH_WIKI,)), "wiki is still running on alpha"),
        (replace(POWERED_OFF, nodes=(WITH_WIKI,)), "wiki is still running on alpha"),
        (replace(STOPPED, vms=(replace(WEB, found_on=("alpha",)),)), "web1 is still running"),
        (
            replace(STOPPED, vms=(replace(WEB, state=VMState.BLOCKED, node="alpha"),)),
            "web1 is still running",
        ),
        (
            replace(STOPPED, resources=(replace(FS, roles=(("alpha", "Started"),)),)),
            "fs is still running",
        ),
        (replace(STOPPED, shutdown=mark("until=nodes")), "Pacemaker is still running"),
        (replace(STOPPED, shutdown=mark("resumed=true")), "web1 and fs have not started"),
        (replace(STOPPED, nodes=(SILENT,)), "cannot tell what is running on alpha"),
        (UNANSWERED, "cannot tell what is running on alpha"),
        (replace(UNANSWERED, shutdown=mark(nodes=["bravo"])), "cannot tell what is running"),
        (replace(UNANSWERED, quorum=None, resources=(Resource("fs"),)), "whether the storage"),
    ],
)
def test_incomplete_state_names_the_cause_and_keeps_the_storage_on(cluster, named):
    text = list_problems(cluster)[0].text
    assert "incomplete; keep the storage on" in text
    assert named in text


@pytest.mark.parametrize("cluster", [STOPPED, POWERED_OFF, replace(POWERED_OFF, quorum=None)])
def test_finished_shutdown_is_the_only_problem(cluster):
    (problem,) = list_problems(cluster)
    assert problem.text.startswith("the cluster was shut down by ann")


def test_unclean_node_is_reported_after_a_shutdown():
    cluster = replace(STOPPED, nodes=(replace(ALPHA, state=NodeState.UNCLEAN, unclean=True),))
    assert ProblemKind.UNCLEAN in {each.kind for each in list_problems(cluster)}


def test_silence_is_off_after_everything_was_seen_stopped():
    assert observe_power(UNANSWERED, observe_power(STOPPED)).state is PowerState.OFF


def test_node_that_falls_silent_with_a_guest_stays_unknown():
    power = observe_power(replace(POWERED_OFF, nodes=(WITH_WIKI,)))
    for _ in range(2):
        power = observe_power(POWERED_OFF, power)
        assert power.state is PowerState.INCOMPLETE


@pytest.mark.parametrize(
    ("change", "state"),
    [
        ({"power_runs": (SHUTDOWN_RUN,)}, PowerState.STOPPING),
        ({"power_runs": (START_RUN,)}, PowerState.STARTING),
        ({"power_runs": None, "shutdown": mark("resumed=true")}, PowerState.STARTING),
        ({"vms": (replace(WEB, state=VMState.STOPPING, node="alpha"),)}, PowerState.STOPPING),
    ],
)
def test_heartbeat_or_pending_operation_shows_the_direction(change, state):
    assert observe_power(replace(STOPPED, **change)).state is state


def test_mark_of_a_node_that_missed_the_start_is_no_shutdown():
    marks = parse_shutdown({}, {"bravo": "pacemaker=enabled"})
    running = VM("web1", VMState.RUNNING, node="alpha")
    assert observe_power(replace(STOPPED, vms=(running,), shutdown=marks)) is None
