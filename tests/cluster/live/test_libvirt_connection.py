"""What the connection to a node's libvirt asks for, and how it is closed."""

from __future__ import annotations

import asyncio
from unittest.mock import patch

import pytest

from backends.model.errors import VmferryError
from backends.operations.checks.census import take_census, take_quick_census
from lab import Lab
from support.waiting import until

pytest.importorskip("libvirt")  # without its headers and without root it is not installed
from backends.clusters.hypervisor.client import LibvirtClient
from backends.clusters.hypervisor.connection import LibvirtConnection

pytestmark = pytest.mark.lab

TIMES = 60
"""libvirt 9.0 ended the process within a few hundred, as long as one connection had several
threads."""


async def test_who_asks_while_it_is_let_go_is_told_so(settled_lab: Lab) -> None:
    socket = settled_lab.members["alpha"].root / "run/libvirt/libvirt-sock"
    for each in range(TIMES):
        client = LibvirtClient("alpha", lambda: None)
        await client.open(socket)
        await client.listen()
        domains = list((await client.sample()).domains)
        calls = [asyncio.create_task(client.job(name)) for name in domains * 3]
        calls += [asyncio.create_task(client.job("nobody"))]
        samples = [asyncio.create_task(client.sample()) for _ in range(5)]
        await asyncio.sleep(each % 10 / 2000)
        await client.close()
        await client.ended()
        for outcome in await asyncio.gather(*calls, *samples, return_exceptions=True):
            assert not isinstance(outcome, BaseException) or isinstance(outcome, VmferryError)
        with pytest.raises(VmferryError):
            await client.job(domains[0])


async def test_only_a_backend_that_stays_open_subscribes_to_events(connect, monkeypatch):
    subscribed, listen = [], LibvirtConnection.listen

    async def counted(connection):
        subscribed.append(connection)
        await listen(connection)

    monkeypatch.setattr(LibvirtConnection, "listen", counted)
    async with connect() as backend:
        await backend.settled()
    assert subscribed == []

    async with connect():
        await until(lambda: len(subscribed) == 3, "a subscription on each node")


async def test_the_used_memory_comes_with_the_first_answer_of_libvirt(connect):
    async with connect() as backend:
        async for cluster in backend.states():
            sampled = [node for node in cluster.nodes if node.memory_bytes is not None]
            assert all(0 < node.memory_used_bytes <= node.memory_bytes for node in sampled)
            if len(sampled) == 3:
                break
        assert sum("meminfo" in each.command for each in backend.commands.sent) == 3


async def test_the_open_connections_tell_the_same_guests_as_the_probes(connect):
    async with connect() as backend:
        await backend.with_domains()
        nodes = [node.name for node in (await backend.settled(within_s=30)).nodes]
        with patch.object(backend, "examine", side_effect=AssertionError):
            quick = await take_quick_census(backend, nodes)
        assert quick == await take_census(backend, nodes) and "web1" in quick.domains["alpha"]
