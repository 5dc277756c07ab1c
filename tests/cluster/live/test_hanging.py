"""A libvirtd that hangs gets no further calls, so that its workers stay free for healthy guests."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from backends.analysis.hosts import why_no_libvirt
from backends.clusters.hypervisor.client import LibvirtClient
from backends.clusters.hypervisor.watcher import LATE_AFTER_S
from backends.clusters.live.backend import LiveBackend
from backends.model.cluster import HypervisorState
from backends.model.findings import Probe
from backends.model.plan import VerdictKind
from lab import Lab
from support.live.hanging import (
    blocked_domain,
    busy_workers,
    clients,
    halted_libvirtd,
    occupy_workers,
)
from support.waiting import until

Connect = Callable[..., LiveBackend]
ASKS_LIBVIRT = Probe.of("domains", "virsh", "list")
ASKS_THE_NODE = Probe.of("kernel", "uname", "-s")


def libvirt_on_bravo(backend: LiveBackend) -> HypervisorState | None:
    node = backend.cluster.node("bravo")
    return node.hypervisor.state if node is not None else None


async def test_one_blocked_domain_keeps_one_worker_busy_because_of_vmferry(
    settled_lab: Lab, connect: Connect
) -> None:
    async with connect("alpha") as backend:
        await until(lambda: libvirt_on_bravo(backend) is HypervisorState.UP, "libvirt up")
        with blocked_domain(settled_lab, "bravo"):
            await until(lambda: backend.cluster.node("bravo").hypervisor.is_late, "it seen")
            await until(lambda: busy_workers(settled_lab, "bravo") == 2, "vmferry's call")
            for _ in range(2):  # whatever is asked meanwhile
                facts = await backend.collect("bravo", (ASKS_LIBVIRT, ASKS_THE_NODE))
                assert not facts.outputs[ASKS_LIBVIRT.name].answered
                assert facts.outputs[ASKS_THE_NODE.name].stdout == "Linux\n"
                await backend.refresh()
                assert (busy_workers(settled_lab, "bravo"), clients(settled_lab, "bravo")) == (2, 2)
        await until(lambda: libvirt_on_bravo(backend) is HypervisorState.UP, "libvirt up again")
        await until(lambda: not backend.cluster.stale, "all answer")
    await until(lambda: not clients(settled_lab, "bravo"), "no client left")


async def test_a_job_that_hangs_and_a_sample_share_one_worker(
    settled_lab: Lab, connect: Connect
) -> None:
    async with connect("alpha") as backend:
        await until(lambda: libvirt_on_bravo(backend) is HypervisorState.UP, "libvirt up")
        bravo = backend._watchers["bravo"]
        with blocked_domain(settled_lab, "bravo"):
            assert await bravo.job("hung") is None
            await until(lambda: backend.cluster.node("bravo").hypervisor.is_late, "it seen")
            assert await bravo.job("hung") is None and await bravo.hangs()
            # Its call may wait at a worker for what is urgent, which is not counted.
            assert busy_workers(settled_lab, "bravo") <= 2
            assert clients(settled_lab, "bravo") == 2


async def test_the_last_half_of_the_workers_is_left_to_others(
    settled_lab: Lab, connect: Connect
) -> None:
    """Each start of vmferry would cost one more."""
    with blocked_domain(settled_lab, "bravo"):
        occupy_workers(settled_lab, "bravo", 12)
        async with connect("alpha") as backend:
            await until(lambda: (n := backend.cluster.node("bravo")) and n.hypervisor.reason, "why")
            node = backend.cluster.node("bravo")
            assert node is not None and "of libvirt's 20 workers are busy" in str(node.hypervisor)
            facts = await backend.collect("bravo", (ASKS_LIBVIRT,))
            assert not facts.outputs[ASKS_LIBVIRT.name].answered
            await until(lambda: busy_workers(settled_lab, "bravo") <= 12, "no call of vmferry's")


async def test_a_halted_libvirtd_is_slow_at_first_and_then_hung(settled_lab, connect):
    async with connect("alpha") as backend:
        await until(lambda: libvirt_on_bravo(backend) is HypervisorState.UP, "libvirt up")
        with halted_libvirtd(settled_lab, "bravo"):
            await until(lambda: backend.cluster.node("bravo").hypervisor.is_slow, "it seen")
            assert backend.cluster.node("bravo").cpu_percent is None
            await backend.preview(["web2"], ["bravo"])  # waits until that is decided
            assert "libvirt is hung on bravo" in str(why_no_libvirt(backend.cluster, "bravo"))
        await until(lambda: libvirt_on_bravo(backend) is HypervisorState.UP, "libvirt up again")


async def test_a_move_is_not_refused_because_libvirt_is_slow(settled_lab, connect, monkeypatch):
    sample = LibvirtClient.sample

    async def slowly(client):
        await asyncio.sleep(4 * LATE_AFTER_S)
        return await sample(client)

    async with connect("alpha") as backend:
        await until(lambda: libvirt_on_bravo(backend) is HypervisorState.UP, "libvirt up")
        monkeypatch.setattr(LibvirtClient, "sample", slowly)
        await until(lambda: libvirt_on_bravo(backend) is not HypervisorState.UP, "libvirt late")
        assert (await backend.plan(["web2"], "bravo")).verdict.kind is VerdictKind.LIVE


async def test_a_libvirtd_that_is_slow_to_tell_its_versions_is_not_down(
    settled_lab, connect, monkeypatch
):
    """One that has just started runs each QEMU first."""
    versions, seen = LibvirtClient.versions, []

    async def slowly(client):
        await asyncio.sleep(2 * LATE_AFTER_S)
        seen.append(libvirt_on_bravo(backend))
        return await versions(client)

    monkeypatch.setattr(LibvirtClient, "versions", slowly)
    backend = connect("alpha")
    async with backend:
        await until(lambda: seen, "asked")
    assert seen[0] is not HypervisorState.DOWN
