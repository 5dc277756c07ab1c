"""Keeps the addresses and the traffic of the guests that the operator is looking at."""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial

from backends.guest import Counters, measure_traffic, read_addresses, read_counters
from backends.model.cluster import VM, VMState
from backends.model.errors import VmferryError
from backends.model.guest import Traffic
from tui.session.runner import ActionRunner

ADDRESS = re.compile(r"\d\.|\.\d|[0-9a-f]:")
"""Whether a search may be for an IP address."""
ADDRESSES_S = 300.0
TRAFFIC_S = 10.0
FIRST_TRAFFIC_S = 1.0
"""A rate needs two answers. This is also the least time between questions about different VMs."""


class GuestService:
    """Views ask each time they draw. What is too old is read again in the background."""

    def __init__(self, runner: ActionRunner) -> None:
        self._runner = runner
        self._reading = False
        self._search: asyncio.Task[None] | None = None
        self._addresses: Mapping[str, tuple[str, ...]] = {}
        self._addresses_due: dict[str, float] = {}
        self._counters: dict[str, Counters] = {}
        self._traffic: dict[str, Traffic] = {}
        self._counted_at = -TRAFFIC_S

    def addresses(self, vms: Iterable[VM]) -> Mapping[str, tuple[str, ...]]:
        """The IP addresses by VM, as far as they are known yet. The same object until they
        change."""
        now = time.monotonic()
        running = (vm for vm in vms if vm.state is VMState.RUNNING)
        if due := [vm for vm in running if self._addresses_due.get(vm.id, now) <= now]:
            self._begin(partial(self._read_addresses, due))
        return self._addresses

    async def owners(self, address: str) -> Mapping[str, str]:
        """The VMs with an address that begins like this, each with that address."""
        cluster, now = self._runner.backend.cluster, time.monotonic()
        running = [vm for vm in cluster.vms if vm.state is VMState.RUNNING]
        if cluster.history_position is not None:
            return {}
        if self._search is None or self._search.done():
            due = [vm for vm in running if self._addresses_due.get(vm.id, now) <= now]
            self._search = asyncio.create_task(self._read_addresses(due)) if due else None
        if self._search is not None:
            await asyncio.shield(self._search)  # the next letter cancels this search
        pairs = ((vm.id, each) for vm in running for each in self._addresses.get(vm.id, ()))
        found = [(vm, each) for vm, each in pairs if each.startswith(address)]
        return dict([pair for pair in found if pair[1] == address] or found)

    def traffic(self, vm: VM) -> Traffic | None:
        """The rates of the one VM whose details are open; `None` until they are known."""
        if vm.state is not VMState.RUNNING:
            return None
        age_s = time.monotonic() - self._counted_at
        if age_s > 3 * TRAFFIC_S:
            self._counters, self._traffic = {}, {}
        if age_s >= (TRAFFIC_S if vm.id in self._traffic else FIRST_TRAFFIC_S):
            self._begin(partial(self._read_traffic, vm))
        return self._traffic.get(vm.id)

    def _begin(self, read: Callable[[], Awaitable[None]]) -> None:
        async def run() -> None:
            try:
                await read()
            finally:
                self._reading = False
            self._runner.ui.redraw()

        if not self._reading and self._runner.backend.cluster.history_position is None:
            self._reading = True
            self._runner.ui.run_in_background("guests", run)

    async def _read_addresses(self, vms: list[VM]) -> None:
        self._addresses_due |= {vm.id: time.monotonic() + ADDRESSES_S for vm in vms}
        answers = await read_addresses(self._runner.backend, vms)
        self._addresses = {**self._addresses, **{vm.id: answers.get(vm.id, ()) for vm in vms}}

    async def _read_traffic(self, vm: VM) -> None:
        earlier = self._counters.get(vm.id)
        try:
            counters = await read_counters(self._runner.backend, vm)
        except VmferryError:
            self._counters, self._traffic = {}, {vm.id: Traffic()}
        else:
            self._counters = {vm.id: counters}
            self._traffic = {vm.id: measure_traffic(earlier, counters)} if earlier else {}
        self._counted_at = time.monotonic()
