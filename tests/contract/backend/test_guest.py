"""What every backend tells of a running guest on request."""

import asyncio

from backends.guest import measure_traffic, read_addresses, read_counters, read_xml
from support.waiting import PATIENCE_S


async def count(backend, vm, asked):
    """Ask again while libvirt leaves out the disks, as it does for a busy domain."""
    async with asyncio.timeout(PATIENCE_S):
        while True:
            counters = (await read_counters(backend, vm.node, asked))[vm.id]
            if "rd" in counters.totals:
                return counters
            await asyncio.sleep(0.2)


async def test_a_running_guest_has_xml_rates_and_an_answer_about_its_addresses(stage):
    await stage.wait(lambda cluster: cluster.vm(stage.migratable).domain, "the domain's name")
    backend = stage.backend
    vm = backend.cluster.vm(stage.migratable)
    first = await count(backend, vm, [vm])
    assert first.totals.keys() == {"rd", "wr", "rx", "tx"}
    assert f"<name>{vm.domain}</name>" in await read_xml(backend, vm)
    assert vm.id in await read_addresses(backend, backend.cluster.vms)
    second = await count(backend, vm, backend.cluster.vms)
    assert measure_traffic(first, second).read_bytes_per_s >= 0
