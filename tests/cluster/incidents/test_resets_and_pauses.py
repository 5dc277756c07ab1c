"""A guest reboots in its QEMU process, or is paused: Pacemaker notices nothing, vmferry does."""

from __future__ import annotations

import asyncio
import time

import pytest

from backends.analysis.health.events import Event
from backends.analysis.health.restarts import RestartWatch
from backends.clusters.hypervisor.connection import LibvirtConnection
from backends.clusters.live.backend import LiveBackend
from backends.model.cluster import VMState
from lab import Lab
from support.incidents.truth import NEAR_S
from support.live.login import login_to
from support.waiting import until

pytestmark = [pytest.mark.lab, pytest.mark.incident]


async def test_a_reset_and_a_pause_are_told_once(settled_lab: Lab, monkeypatch) -> None:
    lab, events = settled_lab, list[Event]()
    listen, listening = LibvirtConnection.listen, []

    async def listen_and_note(connection) -> None:
        await listen(connection)
        listening.append(connection)

    monkeypatch.setattr(LibvirtConnection, "listen", listen_and_note)

    async def follow() -> None:
        watch, before = RestartWatch(), None
        async for cluster in backend.states():
            events.extend(watch.take(before, cluster))
            before = cluster

    async def is_told(verb: str) -> None:
        known, began = len(events), time.time()
        await asyncio.to_thread(lab.run, "alpha", "virsh", verb, "web1")
        ended = time.time()
        await until(lambda: len(events) > known, f"the {verb} is told")
        assert began <= events[-1].at <= ended + NEAR_S

    boots = lab.guest("web1").boots
    async with LiveBackend(("alpha",), login_to(lab)) as backend:
        following = asyncio.create_task(follow())
        await backend.wait_for_answer()
        await until(lambda: backend.cluster.vm("web1").cpu_percent is not None, "libvirt answers")
        await until(lambda: len(listening) >= len(lab.nodes), "libvirt's events are subscribed")
        await is_told("reset")
        await asyncio.to_thread(lab.wait_guest, "web1", boots=boots + 1)
        await asyncio.to_thread(lab.run, "alpha", "virsh", "suspend", "web1")
        await until(lambda: backend.cluster.vm("web1").state is VMState.PAUSED, "it is paused")
        await is_told("resume")
        following.cancel()
    assert [(each.vm, each.kind) for each in events] == [("web1", "reset"), ("web1", "resumed")]
