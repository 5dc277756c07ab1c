"""A restarted guest is reported with the reason and its downtime; no other guest is."""

from __future__ import annotations

import pytest

from backends.analysis.health.events import Event, changes
from backends.analysis.health.incidents import Incident, with_event
from backends.analysis.health.restarts import RestartWatch
from backends.clusters.simulated import SimulatedBackend
from backends.model.cluster import VM, Cluster, VMState
from backends.model.event_kind import EventKind
from backends.model.replace import replace
from backends.model.timeline import Severity


async def restarts(backend: SimulatedBackend, seconds: int) -> list[Event]:
    watch, before, found = RestartWatch(), None, []
    for _ in range(seconds):
        cluster: Cluster = backend.cluster
        found += watch.take(before, cluster)
        before = cluster
        await backend.advance(1)
    return found


async def test_a_migration_that_times_out_has_rebooted_its_guest() -> None:
    async with SimulatedBackend(speed=0, scenario="stubborn") as backend:
        found = await restarts(backend, 70)
    assert [(event.vm, event.kind, event.severity) for event in found] == [
        ("web1", EventKind.RESTARTED, Severity.BAD)
    ]
    assert "web1 was REBOOTED on bravo (down about " in found[0].text
    assert "its migration from alpha timed out after 45 s" in found[0].text


async def test_guests_of_a_lost_node_are_one_incident_with_it() -> None:
    async with SimulatedBackend(speed=0, scenario="node-loss") as backend:
        found = await restarts(backend, 25)
    assert len(found) > 1
    assert {event.cause for event in found} == {"delta"}
    known: tuple[Incident, ...] = ()
    lost = Event(found[0].at, EventKind.NODE, Severity.BAD, "delta is unclean", node="delta")
    for event in (lost, *found):
        known = with_event(known, event)
    assert len(known) == 1
    assert known[0].text.startswith(f"delta was lost; {len(found)} guests REBOOTED: ")
    assert known[0].node == "delta" and len(known[0].restarted) == len(found)


@pytest.mark.parametrize("scenario", ["busy", "libvirt-down", "pacemaker-silent", "failed"])
async def test_live_migrations_and_silence_restart_no_guest(scenario: str) -> None:
    async with SimulatedBackend(speed=0, scenario=scenario) as backend:
        assert await restarts(backend, 120) == []


async def test_a_vm_that_was_stopped_on_purpose_was_not_rebooted() -> None:
    async with SimulatedBackend(speed=0, scenario="calm") as backend:
        watch = RestartWatch()
        before = backend.cluster
        assert not [*watch.take(None, before)]
        for role in ("Stopped", "Started"):
            argv = ("crm_resource", "--resource", "web1", "--meta",
                    "--set-parameter", "target-role", "--parameter-value", role)  # fmt: skip
            backend.world.execute(argv, "alpha")
            for _ in range(20):
                await backend.advance(1)
                assert not [*watch.take(before, backend.cluster)]
                before = backend.cluster


def told_of(*states: dict) -> list[Event]:
    """The events for states of one VM, ten seconds apart."""
    watch, before, found = RestartWatch(), None, []
    running = VM("web1", VMState.RUNNING, node="alpha", cpu_percent=1)
    for number, state in enumerate(states):
        cluster = Cluster(vms=(replace(running, **state),), taken_at=1000 + 10 * number)
        found += watch.take(before, cluster)
        before = cluster
    return found


def test_each_reboot_inside_qemu_is_told_once_and_marks_the_card() -> None:
    found = told_of({}, *({"reset_at": at} for at in (1005, 1006, None, 1006, 1045)))
    assert [each.at for each in found] == [1005, 1045]
    assert with_event((), found[0])[0].restarts == {"web1": 1005}


def test_a_pause_lasts_until_libvirt_says_that_the_guest_runs() -> None:
    paused, silent = {"state": VMState.PAUSED}, {"cpu_percent": None}
    (whole,) = told_of({}, paused, silent, paused, {}, {})
    assert "web1 was paused for 30 s" in whole.text
    (found_paused,) = told_of(paused, {})
    assert "for at least 10 s" in found_paused.text


async def test_events_have_codes_that_tell_their_new_state() -> None:
    async with SimulatedBackend(speed=0, scenario="fencing-fails") as backend:
        before = backend.cluster
        await backend.advance(20)
        codes = {event.code for event in changes(before, backend.cluster)}
    assert {"node-unclean", "vm-unknown", "fencing-failed"} <= codes
