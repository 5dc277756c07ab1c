"""What every backend tells of a running guest on request."""

import asyncio

from backends.guest import measure_traffic, read_addresses, read_counters, read_xml
from support.waiting import PATIENCE_S


async def test_a_running_guest_has_xml_rates_and_an_answer_about_its_addresses(stage):
    await stage.wait(lambda cluster: cluster.vm(stage.migratable).domain, "the domain's name")
    backend = stage.backend
    vm = backend.cluster.vm(stage.migratable)
    first = await read_counters(backend, vm)
    async with asyncio.timeout(PATIENCE_S):
        while "rd" not in first.totals:  # libvirt leaves the disks out while the domain is busy.
            await asyncio.sleep(0.2)
            first = await read_counters(backend, vm)
    assert first.totals.keys() == {"rd", "wr", "rx", "tx"}
    assert f"<name>{vm.domain}</name>" in await read_xml(backend, vm)
    assert vm.id in await read_addresses(backend, backend.cluster.vms)
    assert measure_traffic(first, await read_counters(backend, vm)).read_bytes_per_s >= 0
