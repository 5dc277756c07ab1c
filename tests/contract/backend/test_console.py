"""The console of a VM on every backend: it follows the guest, and is closed at the end."""

from __future__ import annotations

import asyncio
import re

from backends.aio.race import cancel
from backends.console import GuestConsole
from support.stages.stage import Stage


async def test_the_console_follows_a_live_migration_without_losing_a_tick(stage: Stage) -> None:
    vm, written = stage.migratable, bytearray()
    home, target = stage.home(vm), stage.elsewhere(vm)
    console = GuestConsole(stage.backend, vm, written.extend)

    def ticks() -> list[int]:
        return [int(tick) for tick in re.findall(rb"tick=(\d+)\r?\n", bytes(written))]

    following = asyncio.create_task(console.follow())
    try:
        await stage.wait(lambda _: len(ticks()) > 2, "ticks on the source")
        move = ("crm_resource", "--move", "--resource", vm, "--node", target)
        await stage.outside(home, *move)
        await stage.wait(
            lambda c: not c.migrations and console.node == target, "the console on the target"
        )
        arrived_at = len(ticks())
        await stage.wait(lambda _: len(ticks()) > arrived_at + 2, "ticks on the target")
        seen = ticks()
        assert seen == list(range(seen[0], seen[-1] + 1))
    finally:
        await cancel(following)
    await stage.outside(home, "crm_resource", "--clear", "--resource", vm)
    assert console.node is None
