"""The logs of all nodes, merged: the same on a real and on the simulated cluster."""

from __future__ import annotations

import asyncio

from backends.logs.merge import MergedLog
from backends.logs.reader import LogPortion, read_logs, readable_nodes
from backends.model.logs import LogLine, LogRequest, Source
from support.stages.stage import Stage
from support.waiting import until


async def test_a_migration_is_followed_across_nodes_and_no_reader_is_left(stage: Stage) -> None:
    vm, source = stage.migratable, stage.home(stage.migratable)
    target = stage.elsewhere(vm)
    log, nodes = MergedLog(100_000), readable_nodes(stage.cluster)
    portions: list[LogPortion] = []

    def take(portion: LogPortion) -> None:
        portions.append(portion)
        log.add(portion.lines)

    def first(text: str, node: str | None = None) -> LogLine | None:
        return next((x for x in log.lines if text in x.text and node in (None, x.node)), None)

    domain = stage.vm(vm).domain or vm
    sources = (Source.PACEMAKER, Source.COROSYNC, Source.LIBVIRT, Source.QEMU)
    request = LogRequest(stage.cluster.taken_at, follow=True, sources=sources, domains=(domain,))
    reading = asyncio.create_task(read_logs(stage.backend, nodes, request, take))
    try:
        await until(lambda: portions and all(map(stage.log_readers, nodes)), "each node is read")
        await stage.outside(source, "crm_resource", "--move", "--resource", vm, "--node", target)
        arrived = f"Result of migrate_from operation for {vm}"
        await until(lambda: first(arrived, target), "the last line of the migration")
        left = f"Result of migrate_to operation for {vm}"
        await until(lambda: first(left, source), "the source's line, which may be read later")
    finally:
        reading.cancel()
        await asyncio.gather(reading, return_exceptions=True)
    steps = [
        first(f"Requesting local execution of migrate_to operation for {vm}", source),
        first(f"Result of migrate_to operation for {vm}", source),
        first(f"Result of migrate_from operation for {vm}", target),
    ]
    moments = [step.at for step in steps if step is not None]
    assert len(moments) == len(steps) and moments == sorted(moments)
    assert any(line.source is Source.QEMU and line.vms == (vm,) for line in log.lines)
    assert not portions[-1].gaps
    await until(lambda: not any(map(stage.log_readers, nodes)), "no reader is left")
