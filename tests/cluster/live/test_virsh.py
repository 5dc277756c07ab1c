"""`virsh` tells the same as libvirt-python."""

import asyncio
from contextlib import AsyncExitStack

import pytest

from backends.clusters.hypervisor import meminfo, watcher
from backends.clusters.hypervisor.client import LibvirtClient
from backends.clusters.hypervisor.tunnel import libvirt_socket
from backends.clusters.hypervisor.virsh import VirshClient
from backends.clusters.ssh import HostPool
from backends.command_log import CommandLog
from support.engine.fixtures import new_backend
from support.live.login import login_to
from support.waiting import PATIENCE_S, until


def sizes(sample):
    domains = {name: (d.state, d.vcpus, d.memory_bytes) for name, d in sample.domains.items()}
    return domains, sample.cpus, sample.memory_bytes


async def wait_for_completed_job(backend, node, domain):
    """Ask until libvirt answers in time, which a busy node does not always do."""
    async with asyncio.timeout(PATIENCE_S):
        while True:
            if stats := await backend.read_completed_job(node, domain):
                return stats
            await asyncio.sleep(0.2)


@pytest.mark.parametrize("has_library", [True, False])
async def test_a_completed_migration_can_be_read_more_than_once(
    settled_lab, monkeypatch, has_library
):
    lab = settled_lab
    if not has_library:
        monkeypatch.setattr(watcher, "load_client", lambda: None)
    lab.run("alpha", "crm_resource", "--move", "--resource", "app1", "--node", "alpha")
    lab.wait_for_vm("app1", "alpha")
    async with new_backend(lab) as backend:
        await backend.settled(within_s=PATIENCE_S)
        for _ in range(2):
            stats = await wait_for_completed_job(backend, "alpha", "app1-guest")
            assert stats["data_processed"] > 50 << 20
            assert {"time_elapsed", "downtime", "balloon.rss"} <= stats.keys()
        assert await backend.read_completed_job("alpha", "no; such") is None


async def test_samples_versions_and_events(settled_lab):
    lab, changed = settled_lab, asyncio.Event()
    pool = HostPool(["alpha"], login_to(lab), CommandLog())
    async with AsyncExitStack() as stack, asyncio.timeout(PATIENCE_S):
        stack.push_async_callback(pool.close)
        host, library = await pool.first_reachable(), LibvirtClient("alpha", lambda: None)
        stack.push_async_callback(library.ended)
        await library.open(await stack.enter_async_context(libvirt_socket(host)))
        stack.push_async_callback(library.close)
        virsh = await stack.enter_async_context(VirshClient.start(host, "alpha", changed.set))

        await virsh.listen()
        abandoned = asyncio.create_task(virsh.versions())
        await asyncio.sleep(0)
        abandoned.cancel()
        before, sample, after = await library.sample(), await virsh.sample(), await library.sample()
        assert "web1" in sample.domains and sizes(sample) == sizes(after)
        assert sample.cpu_busy_ns >= before.cpu_busy_ns
        assert await virsh.list_domains() == await library.list_domains() == {*sample.domains}
        assert meminfo.parse(node := await virsh.read_node()) and "freeWorkers" in node
        assert None not in (sample.cached_bytes, after.cached_bytes)
        assert await virsh.versions() == await library.versions()
        assert await virsh.job("web1") is None and await virsh.job("no; such") is None
        while not changed.is_set():
            await host.run(["virsh", "suspend web1; resume web1"])
    await until(
        lambda: not lab.run("alpha", "pgrep", "-f", "^virsh event", check=False), "virsh ends"
    )
