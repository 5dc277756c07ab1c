"""Each event is reported once: by the action that caused it, or from the cluster state."""

from __future__ import annotations

from pathlib import Path

import pytest

from backends.analysis.health.moves import headline
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.cluster import Constraint, ConstraintKind
from backends.model.errors import WorkflowFailed
from backends.model.record import Record
from backends.model.replace import replace
from backends.operations.progress import Progress, Stage
from support.cli.scene import calm
from tui.session.events import SessionEvents

VM = "web1"
ARRIVED = f"{VM} is now running on charlie"


@pytest.fixture
def session_events(tmp_path: Path) -> SessionEvents:
    return SessionEvents(Journal(tmp_path / "journal"), lambda: 0.0)


async def pass_by(session_events: SessionEvents, backend: SimulatedBackend, seconds: int) -> None:
    for _ in range(seconds):
        await backend.advance(1)
        session_events.take(backend.cluster)


async def moving(session_events: SessionEvents) -> SimulatedBackend:
    """Until it is copied: what is told then is known to have been under way."""
    backend = SimulatedBackend(3, 12, 1, 0, "calm")
    await backend.open()
    session_events.take(backend.cluster)
    argv = ("crm_resource", "--resource", VM, "--move", "--node", "charlie")
    assert backend.world.execute(argv, "alpha").exit_status == 0
    await pass_by(session_events, backend, 3)
    assert backend.cluster.migration(VM) is not None
    return backend


def told(session_events: SessionEvents) -> list[str]:
    return [event.text for event in session_events.log.events if event.text.startswith(ARRIVED)]


DONE = Progress(VM, Stage.DONE, f"{ARRIVED} (migrated live, without a restart)")


async def test_somebody_elses_move_is_told_by_the_states(session_events: SessionEvents) -> None:
    await pass_by(session_events, await moving(session_events), 60)
    assert told(session_events) == [ARRIVED]


async def test_a_move_of_ours_is_told_by_its_act(session_events: SessionEvents) -> None:
    backend = await moving(session_events)
    session_events.reported(Progress(VM, Stage.MOVING, "tell Pacemaker to run web1 on charlie"))
    await pass_by(session_events, backend, 60)
    session_events.reported(Progress(VM, Stage.PROVING, f"{ARRIVED}: moved live"))
    session_events.reported(Progress(VM, Stage.RELEASING, "end its maintenance", is_command=True))
    session_events.reported(DONE)
    session_events.ended((VM,), None, wanted=False)
    start, result = (each for each in session_events.recent if each.kind != "constraint")
    assert told(session_events) == [DONE.text]
    assert start.at < headline([start, result]).at < backend.cluster.taken_at


async def test_also_when_its_act_was_faster_than_the_state(session_events: SessionEvents) -> None:
    backend = await moving(session_events)
    session_events.reported(Progress(VM, Stage.FOLLOWING, "copying"))
    session_events.reported(DONE)
    session_events.ended((VM,), None, wanted=False)
    await pass_by(session_events, backend, 60)
    assert told(session_events) == [DONE.text]


async def test_what_is_done_to_a_vm_beside_its_move_does_not_hide_where_it_went(
    session_events: SessionEvents,
) -> None:
    backend = await moving(session_events)
    session_events.reported(Progress(VM, Stage.FIXING, "set on-fail"))
    session_events.reported(Progress(VM, Stage.DONE, f"{VM} is cured"))
    await pass_by(session_events, backend, 60)
    assert told(session_events) == [ARRIVED]


async def test_an_act_that_fails_after_all_leaves_nothing_untold(
    session_events: SessionEvents,
) -> None:
    backend = await moving(session_events)
    session_events.reported(Progress(VM, Stage.MOVING, "tell Pacemaker to run web1 on charlie"))
    await pass_by(session_events, backend, 60)
    error = WorkflowFailed("the constraint is still there", fix="remove it")
    session_events.ended((VM,), error, wanted=False)
    assert told(session_events) == [ARRIVED]


async def test_what_an_abort_of_ours_brings_about_is_no_alarm(
    session_events: SessionEvents,
) -> None:
    backend = await moving(session_events)
    backend.world.state.guests[VM].on_fail = "block"  # else Pacemaker restarts the guest
    session_events.reported(Progress(VM, Stage.ABORTING, f"cancel the migration of {VM}"))
    assert backend.world.execute(("virsh", "domjobabort", VM), "alpha").exit_status == 0
    await pass_by(session_events, backend, 60)
    assert any(event.kind == "migration-failed" for event in session_events.log.events)
    assert not session_events.unread


async def test_an_abort_by_somebody_else_is_one(session_events: SessionEvents) -> None:
    backend = await moving(session_events)
    assert backend.world.execute(("virsh", "domjobabort", VM), "alpha").exit_status == 0
    await pass_by(session_events, backend, 60)
    assert session_events.unread


@pytest.mark.parametrize("is_kept", [False, True])
def test_the_constraint_of_a_move_is_news_only_if_it_stays(session_events, is_kept) -> None:
    world = calm().world
    at_rest = world.cluster()
    vm = replace(
        at_rest.vm(VM), constraints=(Constraint("cli-prefer", VM, "bravo", ConstraintKind.PREFER),)
    )
    preferring = replace(at_rest, vms=tuple(vm if each.id == VM else each for each in at_rest.vms))
    moving = replace(preferring, records=(Record(VM, "1", "ann", "", prefers="bravo"),))
    for cluster in (at_rest, moving, preferring if is_kept else at_rest):
        session_events.take(cluster)
    assert [each.kind for each in session_events.recent] == ["constraint-kept"] * is_kept
    assert session_events.log.events[0].kind == "constraint"
