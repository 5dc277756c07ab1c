"""Only a new boot id proves that a fence device works."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from unittest.mock import AsyncMock

import pytest

from backends.clusters.simulated import SimulatedBackend, node_faults
from backends.clusters.simulated.state import FenceDevice
from backends.journal.store import Journal
from backends.model.cluster import Fencing, StaleSource
from backends.model.commands import node_commands
from backends.model.errors import Refused, TimedOut, WorkflowFailed
from backends.operations.planning.proposal import Context
from backends.operations.workflows import fence_test
from backends.operations.workflows.fence_test import (
    plan_fence_test,
    propose_fence_test,
    read_last_fencings,
)
from support.operations.acts import end_standby
from support.operations.scene import boots, living, rebooted, typed
from support.waiting import until
from support.workflow_helpers import carry_out, confirm_and_run, failure_of, unfinished


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    """Charlie is in standby, and empty."""
    cluster = SimulatedBackend(3, 5, 1, speed=0, scenario="calm")
    cluster.world.execute(node_commands.standby("charlie", on=True).argv)
    cluster.world.advance(300)
    async with living(cluster) as backend:
        yield backend


async def test_a_device_that_works_passes_and_the_audit_knows_since_when(
    backend: SimulatedBackend, journal: Journal
) -> None:
    guests = boots(backend)
    assert set((await read_last_fencings(backend, journal)).values()) == {None}
    proposal = await propose_fence_test(Context(backend, journal), "charlie")
    assert proposal.plan.fence.node != "charlie"
    reports = await confirm_and_run(proposal)
    assert "has cut the power to charlie" in reports[-1].text
    assert (rebooted(backend, guests), unfinished(journal)) == (set(), [])
    fenced = await read_last_fencings(backend, journal)
    assert [node for node, at in fenced.items() if at] == ["charlie"]


async def test_a_late_answer_after_the_last_check_is_waited_for(
    backend: SimulatedBackend, journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    state, check = backend.world.state, fence_test.wait_until_dispensable

    async def check_and_fall_behind(*args: object) -> None:
        await check(*args)
        state.pacemaker_stale = StaleSource("pacemaker", None, state.now, "slow", late=True)
        await until(lambda: backend.cluster.stale_pacemaker(), "the delay")
        asyncio.get_running_loop().call_later(30, setattr, state, "pacemaker_stale", None)

    monkeypatch.setattr(fence_test, "wait_until_dispensable", check_and_fall_behind)
    reports = await confirm_and_run(await propose_fence_test(Context(backend, journal), "charlie"))
    assert "has cut the power to charlie" in reports[-1].text


@pytest.mark.parametrize(
    ("device", "says"),
    [
        (FenceDevice.REFUSES, "the fence device does not work"),
        (FenceDevice.CUTS_NO_POWER, "the fence device reports success but does not cut the power"),
    ],
)
async def test_a_device_that_refuses_or_lies_fails(
    backend: SimulatedBackend, journal: Journal, device: FenceDevice, says: str
) -> None:
    backend.world.state.hosts["charlie"].fence_device = device
    proposal = await propose_fence_test(Context(backend, journal), "charlie")
    error = await failure_of(confirm_and_run(proposal))
    assert isinstance(error, WorkflowFailed) and says in str(error)
    assert (await read_last_fencings(backend, journal))["charlie"] is None
    assert unfinished(journal) == []


async def test_the_error_of_the_fence_agent_is_quoted(
    backend: SimulatedBackend, journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    said = "fence_ipmilan: Failed: Unable to obtain correct plug status"
    monkeypatch.setattr("backends.logs.failures.explain_fencing", AsyncMock(return_value=said))
    backend.world.state.hosts["charlie"].fence_device = FenceDevice.REFUSES
    proposal = await propose_fence_test(Context(backend, journal), "charlie")
    error = await failure_of(confirm_and_run(proposal))
    assert error.what == f'the fence device does not work: "{said}"'


@pytest.mark.parametrize("name", ["fence-reaction", "fencing-reaction"])
async def test_fence_test_is_refused_if_the_node_would_reboot_itself(
    backend: SimulatedBackend, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    pair = f'<nvpair id="reaction" name="{name}" value="panic"/>'.encode()
    cib = (await backend.configuration()).replace(b"<nvpair", pair + b"<nvpair", 1)
    monkeypatch.setattr(backend, "configuration", AsyncMock(return_value=cib))
    with pytest.raises(Refused, match="a new boot id proves nothing"):
        await plan_fence_test(backend, "charlie")


async def test_harmful_fence_test_is_refused(backend: SimulatedBackend) -> None:
    with pytest.raises(Refused, match="empty and in standby first"):
        await plan_fence_test(backend, "alpha")
    backend.world.kill("bravo")
    await backend.advance(30)
    with pytest.raises(Refused, match=r"quorum|out of service"):
        await plan_fence_test(backend, "charlie")
    typed(backend, *node_commands.standby("charlie", on=False).argv)


async def test_a_slow_fencing_is_followed_to_its_end(
    backend: SimulatedBackend, journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    state = backend.world.state
    proposal = await propose_fence_test(Context(backend, journal), "charlie")

    async def begin_fencing(_command: object) -> None:
        state.fencing.insert(0, Fencing("charlie", "reboot", "pending"))
        state.happened()
        raise TimedOut("no answer")

    monkeypatch.setattr(backend.writer, "send", begin_fencing)
    test = asyncio.create_task(confirm_and_run(proposal))
    await until(lambda: backend.cluster.fencing, "the fencing to begin")
    await backend.advance(200)
    with pytest.raises(Refused, match="being fenced"):
        await carry_out(end_standby, backend, "charlie", journal)
    del state.fencing[0]
    node_faults.fence_on_request(state, "charlie")
    assert "has cut the power" in (await test)[-1].text


async def test_a_node_that_a_colleague_works_on_is_not_fenced(backend: SimulatedBackend) -> None:
    typed(backend, *node_commands.mark_for_reboot("charlie", "other@elsewhere since noon").argv)
    await backend.refresh()
    with pytest.raises(Refused, match="rolling reboot of other@elsewhere"):
        await plan_fence_test(backend, "charlie")
