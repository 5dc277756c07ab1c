"""Losing the connection, a daemon or a node during a migration: the report is true, and nothing
is left behind."""

from __future__ import annotations

import asyncio
import time
from asyncio import TaskGroup
from enum import StrEnum

import pytest

from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.cluster import NodeState
from backends.model.errors import VmferryError
from backends.operations.progress import Progress, Stage
from backends.operations.resume import resume
from backends.operations.supervising.rescue.mode import RescueMode
from lab import VMS, Lab
from lab.pace import held
from support.engine.acting import copied, is_warned, modify, moving, recover, rescue
from support.engine.aftermath import Aftermath
from support.engine.fixtures import Connect
from support.engine.tally import Cause
from support.waiting import until
from support.workflow_helpers import carry_out, found, interrupted

CUT_S = 20


async def test_migration_with_connection_lost_for_twenty_seconds(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    async with connect() as backend, moving(backend, "web1", "bravo", journal) as task:
        with held(lab, "web1"):
            await copied(backend, "web1")
            cut_at = time.time()
            for node in lab.nodes:
                lab.cut_ssh(node)
        stale = await until(lambda: backend.cluster.stale_pacemaker(), "the picture goes stale")
        assert stale.reason and cut_at <= stale.since <= time.time()
        await until(lambda: time.time() > cut_at + CUT_S, "twenty seconds without a line")
        since = backend.cluster.stale_pacemaker()
        assert since is not None and since.since == stale.since
        assert not task.done()
        for node in lab.nodes:
            lab.restore_ssh(node)
        assert (await task)[-1].stage is Stage.DONE
        await until(lambda: not backend.cluster.stale_pacemaker(), "a current picture")
    assert not list(journal.interrupted())
    aftermath.check()


class Care(StrEnum):
    """What is done so that a migration that fails restarts no guest."""

    NONE = "as it is"
    BLOCK = "on-fail=block"
    GUARD = "guarded"


async def take_care(
    backend: Backend, journal: Journal, lab: Lab, care: Care, aftermath: Aftermath
) -> None:
    """The plan of the move of web2 to bravo must say what a failure would do."""
    assert await is_warned(backend, "web2", "bravo", journal)
    if care is Care.BLOCK:
        for operation in ("migrate_to", "migrate_from"):
            modify(lab, f'<op id="web2-{operation}" on-fail="block"/>')
        await backend.refresh()
        assert not await is_warned(backend, "web2", "bravo", journal)
        aftermath.begin()


@pytest.mark.parametrize(
    "care",
    [
        pytest.param(Care.NONE, marks=pytest.mark.variant),
        Care.BLOCK,
        pytest.param(Care.GUARD, marks=pytest.mark.variant),
    ],
    ids=str,
)
async def test_libvirtd_is_restarted_on_the_source(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal, care: Care
) -> None:
    """virsh loses its job with it, and the migration fails."""
    async with connect() as backend:
        await take_care(backend, journal, lab, care, aftermath)
        async with moving(backend, "web2", "bravo", journal) as task, TaskGroup() as beside:
            with held(lab, "web2"):
                await copied(backend, "web2")
                if care is Care.GUARD:
                    beside.create_task(rescue(backend, "web2", RescueMode.GUARD, journal))
                    await until(lambda: found(backend, "web2").maintenance, "the guard")
                lab.stop_libvirtd("alpha")
            lab.start_libvirtd("alpha")
            told = await how_it_ended(task)
        if care is Care.NONE:
            expect(aftermath, told, Cause.WARNED)
        else:
            assert "guest was restarted" not in told, told
        if "blocked" in told:
            await recover(backend, "web2", journal)
    assert not list(journal.interrupted())
    aftermath.check(failures="guest was restarted" in told)


@pytest.mark.parametrize(
    ("lost", "care"),
    [
        pytest.param("charlie", Care.NONE, marks=pytest.mark.variant),
        pytest.param("bravo", Care.NONE, marks=pytest.mark.variant),
        pytest.param("bravo", Care.BLOCK),
        ("alpha", Care.NONE),
    ],
    ids=["voice", "target", "target, on-fail=block", "source"],
)
async def test_migration_with_a_node_dying_meanwhile(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal, lost: str, care: Care
) -> None:
    async with connect() as backend:
        await take_care(backend, journal, lab, care, aftermath)
        for vm in VMS:
            if vm.node == lost:
                aftermath.expect_reboot(vm.name, Cause.POWER)
        async with moving(backend, "web2", "bravo", journal) as task:
            with held(lab, "web2"):
                await copied(backend, "web2")
                lab.kill(lost)
            told = await how_it_ended(task)
            if lost == "charlie":
                assert backend.cluster.queried_node != "charlie"
                assert "web2" in told, told
        await until(lambda: fenced(backend, lost), f"{lost} fenced")
        lab.start(lost)
        lab.wait_online()
        if lost == "alpha":
            # It was, with its node: what is said depends on whether a guard was up by then.
            assert "not restarted" not in told and "live, without a restart" not in told, told
        elif care is Care.NONE:
            expect(aftermath, told, Cause.WARNED)
        else:
            assert "guest was restarted" not in told, told
        if "blocked" in told:
            await recover(backend, "web2", journal)
        for act in interrupted(backend, journal):
            await carry_out(resume, backend, act)
    # What failed on a node that lost power is forgotten with it.
    aftermath.check(failures=lost != "alpha" and "guest was restarted" in told)


async def test_the_dc_is_lost_and_its_successor_does_not_know_of_the_copy(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    """Pacemaker asks for the same migration once more, and that fails when the first is done."""
    dc = lab.wait(lambda: elsewhere_than("alpha", lab), 60, "a DC that is not the source")
    target = next(node for node in lab.nodes if node not in ("alpha", dc))
    async with connect("alpha") as backend, moving(backend, "web2", target, journal) as task:
        with held(lab, "web2"):
            await copied(backend, "web2")
            kill_controller(lab, dc)
            await until(lambda: found(backend, "web2").maintenance, "the guard")
        assert "was not restarted" in (await task)[-1].text
        assert found(backend, "web2").node == target
    assert not list(journal.interrupted())
    lab.wait_online()
    aftermath.check()


def elsewhere_than(source: str, lab: Lab) -> str | None:
    """The DC, made to be another node than this one."""
    dc = lab.crm_mon().find("summary/current_dc")
    name = dc.get("name") if dc is not None else None
    if name != source and lab.cluster.is_online() and lab.cluster.is_idle():
        return name
    if name == source:
        kill_controller(lab, source)
    return None


def kill_controller(lab: Lab, node: str) -> None:
    """pacemakerd starts another; what runs on the node goes on."""
    lab.run(node, "sh", "-c", "kill -KILL $(pidof pacemaker-controld)")


async def how_it_ended(task: asyncio.Task[list[Progress]]) -> str:
    """What the operator is told in the end."""
    try:
        return (await task)[-1].text
    except VmferryError as error:
        return str(error)


def expect(aftermath: Aftermath, told: str, cause: Cause) -> None:
    """The guest was rebooted just where the operator was told so."""
    if "guest was restarted" in told:
        aftermath.expect_reboot("web2", cause)
    else:
        assert any(text in told for text in (" downtime", "(live,", "was not restarted")), told


def fenced(backend: Backend, name: str) -> bool:
    node = backend.cluster.node(name)
    return node is not None and node.state is NodeState.OFFLINE
