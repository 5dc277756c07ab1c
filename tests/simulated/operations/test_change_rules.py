"""The events between two cluster states: each is reported once."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.analysis.health.events import changes
from backends.clusters.simulated import SCENARIOS, SimulatedBackend
from backends.model.cluster import (
    VM,
    Cluster,
    Constraint,
    ConstraintKind,
    Failure,
    Fencing,
    HypervisorState,
    LibvirtStatus,
    Migration,
    Node,
    NodeState,
    Phase,
    StaleSource,
    VMState,
)
from backends.model.replace import replace
from backends.model.timeline import Severity
from support.core.clusters import NODES, make_cluster, vm

BASE = replace(make_cluster(vm()), queried_node="alpha", taken_at=7.0)
COPYING = Migration("web1", "alpha", "bravo", Phase.COPYING)
WAITING = replace(BASE, migrations=(replace(COPYING, phase=Phase.WAITING),))
PREFER = Constraint("cli-prefer-web1", "web1", "bravo", ConstraintKind.PREFER)
LIBVIRT = StaleSource("libvirt", "bravo", 1.0, "connection refused")
PACEMAKER = StaleSource("pacemaker", None, 1.0, "no route")


def with_vm(found: VM) -> Cluster:
    return replace(BASE, vms=(found,))


def node_is(state: NodeState) -> Cluster:
    return replace(BASE, nodes=(NODES[0], replace(NODES[1], state=state), NODES[2]))


def migrating(migration: Migration = COPYING) -> Cluster:
    return replace(with_vm(vm(state=VMState.MIGRATING)), migrations=(migration,))


def libvirt(state: HypervisorState) -> Cluster:
    nodes = (NODES[0], replace(NODES[1], hypervisor=LibvirtStatus(state)), NODES[2])
    stale = (LIBVIRT,) if state is HypervisorState.DOWN else ()
    return replace(BASE, nodes=nodes, stale=stale)


def no_answer_from(node: str) -> Cluster:
    return replace(BASE, stale=(replace(PACEMAKER, node=node),))


GOOD, NEUTRAL, WARNING, BAD = Severity.GOOD, Severity.NEUTRAL, Severity.WARNING, Severity.BAD
UP, DOWN = HypervisorState.UP, HypervisorState.DOWN
Case = tuple[Cluster, Cluster, list[tuple[str, Severity]]]
CASES: list[Case] = [
    (BASE, replace(BASE, quorum=False), [("quorum", BAD)]),
    (replace(BASE, quorum=False), BASE, [("quorum", GOOD)]),
    (BASE, replace(BASE, quorum=None), []),
    (BASE, replace(BASE, dc="bravo"), [("dc", NEUTRAL)]),
    (BASE, replace(BASE, queried_node="bravo"), [("voice", WARNING)]),
    (BASE, replace(BASE, maintenance=True), [("maintenance", WARNING)]),
    (BASE, replace(BASE, stale=(PACEMAKER,)), [("stale", WARNING)]),
    (replace(BASE, stale=(PACEMAKER,)), BASE, [("fresh", GOOD)]),
    (libvirt(UP), libvirt(DOWN), [("stale", WARNING)]),
    (libvirt(DOWN), libvirt(UP), [("fresh", GOOD)]),
    (libvirt(DOWN), libvirt(HypervisorState.UNKNOWN), []),
    (libvirt(DOWN), replace(BASE, nodes=NODES[::2]), [("node-removed", WARNING)]),
    (no_answer_from("alpha"), no_answer_from("bravo"), [("stale", WARNING)]),
    (replace(BASE, maintenance=None), BASE, []),
    (BASE, node_is(NodeState.UNCLEAN), [("node", BAD)]),
    (BASE, node_is(NodeState.STANDBY), [("node", WARNING)]),
    (node_is(NodeState.OFFLINE), BASE, [("node", GOOD)]),
    (
        BASE,
        replace(BASE, nodes=(*NODES, Node("delta", "4", NodeState.ONLINE))),
        [("node-added", NEUTRAL)],
    ),
    (BASE, replace(BASE, nodes=NODES[:2]), [("node-removed", WARNING)]),
    (BASE, replace(BASE, vms=(vm(), vm("web2"))), [("vm-added", NEUTRAL)]),
    (BASE, replace(BASE, vms=()), [("vm-removed", WARNING)]),
    (BASE, with_vm(vm(state=VMState.PAUSED)), [("vm", WARNING)]),
    (BASE, with_vm(vm(state=VMState.FAILED)), [("vm", BAD)]),
    (BASE, with_vm(vm(node=None, state=VMState.STOPPED)), [("vm", WARNING)]),
    (with_vm(vm(node=None, state=VMState.STOPPED)), BASE, [("vm", GOOD)]),
    (BASE, with_vm(vm(node="bravo")), [("vm-moved", WARNING)]),
    (BASE, migrating(), [("migration-started", NEUTRAL)]),
    (
        migrating(),
        migrating(replace(COPYING, phase=Phase.SWITCHING)),
        [("migration-phase", NEUTRAL)],
    ),
    (migrating(), migrating(replace(COPYING, remaining_bytes=7)), []),
    (migrating(), with_vm(vm(node="bravo")), [("migration-done", GOOD)]),
    (migrating(), BASE, [("migration-failed", BAD)]),
    (BASE, WAITING, []),
    (WAITING, BASE, []),
    (migrating(replace(COPYING, phase=Phase.REQUESTED)), BASE, []),
    (WAITING, migrating(), [("migration-started", NEUTRAL)]),
    (WAITING, with_vm(vm(node="bravo")), [("migration-done", GOOD)]),
    (WAITING, with_vm(vm(node="charlie")), [("vm-moved", WARNING)]),
    (WAITING, with_vm(vm(node=None, state=VMState.STOPPED)), [("vm", WARNING)]),
    (
        migrating(),
        with_vm(vm(node=None, state=VMState.UNKNOWN)),
        [("migration-ended", WARNING), ("vm", WARNING)],
    ),
    (BASE, with_vm(replace(vm(), constraints=(PREFER,))), [("constraint", NEUTRAL)]),
    (with_vm(replace(vm(), constraints=(PREFER,))), BASE, [("constraint-removed", NEUTRAL)]),
    (
        BASE,
        replace(BASE, failures=(Failure("web1", "alpha", "monitor", 1, "gone", 1.0),)),
        [("failure", BAD)],
    ),
    (BASE, replace(BASE, fencing=(Fencing("bravo", "reboot", "pending"),)), [("fencing", BAD)]),
    (
        replace(BASE, fencing=(Fencing("bravo", "reboot", "pending"),)),
        replace(BASE, fencing=(Fencing("bravo", "reboot", "success", "now"),)),
        [("fencing", WARNING)],
    ),
]


@pytest.mark.parametrize(("before", "after", "expected"), CASES)
def test_each_event_is_reported_once(
    before: Cluster, after: Cluster, expected: list[tuple[str, Severity]]
) -> None:
    events = changes(before, replace(after, taken_at=9.0))
    assert [(event.kind, event.severity) for event in events] == expected
    assert all(event.at == 9.0 and event.text for event in events)


def test_the_node_that_answers_is_the_one_that_responds_again() -> None:
    [event] = changes(no_answer_from("bravo"), BASE)
    assert event.text == "pacemaker on alpha is responding again"


@pytest.mark.parametrize(
    "unwell", [{"state": VMState.PAUSED}, {"state": VMState.UNKNOWN, "missing": True}]
)
def test_a_guest_does_not_recover_because_its_libvirt_falls_silent(unwell) -> None:
    running = vm(node="bravo")
    before = replace(libvirt(UP), vms=(replace(running, **unwell),))
    assert [e.kind for e in changes(before, replace(libvirt(DOWN), vms=(running,)))] == ["stale"]
    assert [e.severity for e in changes(before, replace(libvirt(UP), vms=(running,)))] == [GOOD]


def test_earlier_events_are_not_repeated() -> None:
    old = replace(
        migrating(),
        fencing=(Fencing("bravo", "reboot", "success", "now"),),
        failures=(Failure("web1", "alpha", "monitor", 1, "gone", 1.0),),
        stale=(LIBVIRT, PACEMAKER),
    )
    assert [event.kind for event in changes(old, replace(old, dc="bravo"))] == ["dc"]
    later = replace(old, stale=(replace(LIBVIRT, reason="timed out"), PACEMAKER))
    assert changes(old, later) == (), "the same trouble in other words"


def test_events_name_what_they_are_about() -> None:
    (started,) = changes(BASE, migrating())
    assert (started.vm, started.node, started.text) == (
        "web1", "bravo", "web1 is migrating alpha → bravo",
    )  # fmt: skip
    (resting,) = changes(BASE, node_is(NodeState.STANDBY))
    assert resting.text == "bravo is in standby"
    (lost,) = changes(BASE, node_is(NodeState.UNCLEAN))
    assert (lost.vm, lost.node, lost.text) == (None, "bravo", "bravo is unclean")


@pytest.mark.parametrize(
    ("found", "told"),
    [
        (vm(state=VMState.FAILED), "Pacemaker reports web1 as failed on alpha"),
        (vm(state=VMState.UNKNOWN), "it is not known whether web1 is running on alpha"),
        (vm(node=None, state=VMState.UNKNOWN), "it is not known where web1 is running"),
    ],
)
def test_events_mark_assumed_and_unknown_states(found: VM, told: str) -> None:
    (event,) = changes(BASE, with_vm(found))
    assert event.text == told


def test_equal_states_have_no_events_whatever_the_time() -> None:
    assert changes(BASE, replace(BASE, taken_at=99.0)) == ()
    assert changes(BASE, BASE) == ()


def test_first_known_state_reports_all_its_events() -> None:
    kinds = [event.kind for event in changes(Cluster(), BASE)]
    assert kinds.count("node-added") == 3 and kinds.count("vm-added") == 1


@given(st.sampled_from(sorted(SCENARIOS)), st.integers(0, 3))
def test_no_event_is_told_twice_in_one_step(scenario: str, seed: int) -> None:
    world = SimulatedBackend(seed=seed, speed=0, scenario=scenario).world
    before = world.cluster()
    for _ in range(40):
        world.advance(1)
        after = world.cluster()
        events = changes(before, after)
        assert len(set(events)) == len(events)
        assert len({event.text for event in events}) == len(events)
        before = after


def test_names_are_passed_on_as_they_are() -> None:
    (event,) = changes(make_cluster(), make_cluster(vm("[red]x[/]")))
    assert event.vm == "[red]x[/]"
    assert "[red]x[/]" in event.text
