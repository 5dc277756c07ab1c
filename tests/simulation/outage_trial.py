"""One power cut, from the failure of the mains until the VMs run again. Nobody repairs anything.

This plays the parts of packaging/vmferry-ups and vmferry-start.service.
"""

from __future__ import annotations

import asyncio
import math
import re
from collections.abc import Callable, Coroutine, Iterator
from pathlib import Path

from backends.clusters.simulated import node_faults
from backends.clusters.simulated.world import TICK_S
from backends.model.plan import Command
from backends.model.shutdown import SHUTDOWN
from simulation import checkers
from simulation.battery import Battery
from simulation.disturbances import Disturbance, Moment
from simulation.excuses import Limit, Reason
from simulation.operations import Operation
from simulation.outages import OUTAGE_DISTURBANCES, OUTAGES, WAIT_S
from simulation.processes import Operator, Process
from simulation.trial import Case, Trial
from simulation.witness import (
    FENCED,
    STORAGE,
    Harm,
    find_dependents,
    find_owners,
    get_id,
    is_changing,
)

_BOOTS_APART_S = 8.0
"""Long enough for the first two nodes to fence the third, if their Pacemaker starts at boot."""
_RESTART_S = 60.0
_STARTS_WITHIN_S = 420.0


class OutageTrial(Trial):
    is_outage = True
    disturbances = OUTAGE_DISTURBANCES

    def __init__(self, case: Case, home: Path) -> None:
        self.outage = OUTAGES[case.operation]
        super().__init__(case, home, Operation("", lambda *_: False, setup=self.outage.setup))
        self.state.clones[STORAGE] = frozenset(self.state.hosts)
        self.battery: Battery | None = None
        self._roots = {node: Operator(node, home / node) for node in self.state.hosts}
        self._scripts: dict[str, asyncio.Task[None]] = {}
        """The hook or the unit that runs on each machine."""
        self._has_mains = True
        self._has_moments = False
        self._sender: Process | None = None
        self._passed: set[tuple[Moment, str]] = set()
        self._lost = {self.roles.source} if self.outage.loses_source else set()
        self._returned_at = math.inf
        self._was_unprepared = False
        """Whether a disturbance has kept the shutdown from disabling Pacemaker at boot."""
        self._died: set[str] = set()
        """The nodes that a disturbance has killed, until they boot."""
        self._forgotten: set[str] = set()
        """The guests without a resource that a disturbance has kept from being recorded."""
        self._never_disabled: set[str] = set()
        """The VMs that were still enabled when the battery failed during a shutdown."""
        self._seen_alive = self._list_alive()
        self.referee.find_standing_excuse = self._excuse_harm

    async def _operate(self, _limit: asyncio.Timeout) -> None:
        self._before, self.outset = self.witness.settings(), self.witness.copy()
        self._has_moments = not self.outage.disturbs_start
        self.fail_mains()
        while not self._has_mains:
            await self._drain_battery()
            self._has_moments = self.outage.disturbs_start
            await self._restore_mains()
        self.result.code = self.main.code
        self._complain(self._check_end())
        if self._list_unreverted(self._leftovers()):
            self._has_moments = False
            await self._ask_check()

    async def _wait(self, condition: Callable[[], object], within_s: float) -> None:
        end = self.state.now + within_s
        while True:
            await asyncio.sleep(TICK_S)
            if condition() or self.state.now >= end:
                return

    def _list_alive(self) -> list[str]:
        return [host.name for host in self.state.hosts.values() if host.alive]

    def _have_scripts_ended(self) -> bool:
        return all(each.done() for each in self._scripts.values())

    def _launch(self, machine: str, script: Coroutine[None, None, None]) -> None:
        self._halt(machine)
        self._scripts[machine] = asyncio.create_task(script)

    def _halt(self, machine: str) -> None:
        if script := self._scripts.pop(machine, None):
            script.cancel()
        for process in self.list_running():
            if process.operator.name == machine:
                process.kill()

    async def _call(self, operator: Operator, line: str) -> int | None:
        self.main = process = self.start(operator, line)
        await process.ended.wait()
        return process.code

    # On battery

    def fail_mains(self) -> None:
        self._note("the mains fail")
        self._has_mains, self.battery = False, Battery(self.witness)
        if not self.outage.on_each_node:
            self._launch(self.operator.name, self._shut_down_from_desk())
            return
        for node in self._list_alive():
            self._launch(node, self._run_hook(node))

    async def _shut_down(self, operator: Operator) -> int | None:
        return await self._call(operator, f"shutdown-cluster --within {self.battery.left_s:.0f}s")

    async def _shut_down_from_desk(self) -> None:
        while await self._shut_down(self.operator) is None and self._list_alive():
            self._note("the operator repeats the shutdown")

    async def _run_hook(self, node: str) -> None:
        await self._shut_down(self._roots[node])
        self._note(f"the hook powers {node} off")
        self.world.stop_pacemaker(node)
        await self._wait(lambda: not self.state.hosts[node].online, self.battery.left_s)
        node_faults.power_off(self.state, node)

    async def _drain_battery(self) -> None:
        if self.battery is not None:
            await self._wait(self._have_scripts_ended, self.battery.left_s)
        if self.battery is not None:
            self._complain(self.battery.check_deadline())
            self._complain(f"{each} has outlasted its time" for each in self.list_running())
            self._cut_power()

    def fail_battery(self) -> None:
        self._was_unprepared |= any(host.cluster_enabled for host in self.state.hosts.values())
        if self.battery is not None:
            guests = self.state.guests.values()
            self._never_disabled |= {each.id for each in guests if not each.shutdown_mark}
        self._cut_power()

    def _cut_power(self) -> None:
        self._note("the power is gone")
        self._was_unprepared |= 2 * len(self._died) >= len(self.state.hosts)
        for machine in [*self._scripts]:
            self._halt(machine)
        self.world.cut_power()
        self.witness.look()  # The referee has nothing to decide about this harm.
        self._has_mains, self.battery = False, None

    # With mains

    async def _restore_mains(self) -> None:
        self._note("the mains return")
        self._has_mains, self._returned_at = True, self.state.now
        for node in self.state.hosts:
            self.boot(node)
            await self._wait(lambda: not self._has_mains, _BOOTS_APART_S)

        def has_ended() -> bool:
            are_back = {*self._list_alive(), *self._lost} == {*self.state.hosts}
            is_at_rest = are_back and self._have_scripts_ended() and not is_changing(self.state)
            return is_at_rest or not self._has_mains

        await self._wait(has_ended, _STARTS_WITHIN_S)

    def boot(self, node: str) -> None:
        if self._has_mains and node not in self._lost and not self.state.hosts[node].alive:
            self._note(f"{node} boots")
            self._died.discard(node)
            self.world.boot(node)
            self._launch(node, self._run_unit(node))

    async def _run_unit(self, node: str) -> None:
        line = f"start-cluster --at-boot --wait {WAIT_S}s"
        while await self._call(self._roots[node], line) != 0:
            self._note(f"the unit on {node} has failed")
            await asyncio.sleep(_RESTART_S)

    # The verdict

    def _excuse_harm(self, harm: Harm) -> Reason | Limit | None:
        if harm.what != FENCED:
            return Reason.CONSENT if self.battery and self.battery.permits(harm) else None
        if harm.victim in self._seen_alive:
            return None
        if harm.victim in self._died:
            return Reason.UNPREVENTABLE
        if self.state.now >= self._returned_at + WAIT_S:
            return Reason.CONSENT  # `--wait` says when to go on without a node.
        return Limit.UNPREPARED_BOOT if self._was_unprepared else None

    def _check_end(self) -> Iterator[str]:
        """Check that the same VMs run, except those that Pacemaker was told to leave alone."""
        state, left_alone = self.state, set()
        for vm, guest in state.guests.items():
            if not guest.managed or vm in self.held_on_purpose or state.maintenance:
                left_alone |= {vm, *find_dependents(state, vm)}
        for vm in sorted(state.all_guests.keys() - left_alone):
            has_run, runs = self.outset.boots[vm] is not None, self.witness.boots[vm] is not None
            if not runs and vm in self._forgotten:
                self.ledger.accept(Limit.FORGOTTEN_GUEST, f"{vm} does not run")
            elif runs != has_run:
                yield f"{vm} {'runs' if runs else 'does not run'} after the power has returned"
        for node in self._list_alive():
            if not state.hosts[node].cluster_enabled:
                yield f"Pacemaker stays disabled on {node}"
        if left_alone or self._lost:
            return  # Their marks stay for a later start.
        left = self._leftovers()
        if self._list_unreverted(left):
            self.ledger.accept(Limit.UNPREPARED_BOOT, "temporary settings are left")
        if left := left - self._list_unreverted(left):
            yield f"the start has left {', '.join(sorted({*map(get_id, left)}))}"
        if not self._have_scripts_ended():
            yield "the start did not come to an end"

    def _list_unreverted(self, left: set[str]) -> set[str]:
        return {each for each in left if find_owners(self.state, [each]) & self._never_disabled}

    # What differs from other trials

    def _strike(self, name: str, disturbance: Disturbance) -> None:
        alive = {*self._list_alive()}
        super()._strike(name, disturbance)
        lost = alive - {*self._list_alive()}
        if name != "battery-fails":
            self._died |= lost
        for vm in self.state.unmanaged:
            host = self.state.hosts[self.outset.state.unmanaged[vm].host]
            if SHUTDOWN not in host.attributes and (name == "killed" or host.name in lost):
                self._forgotten.add(vm)

    def _look(self) -> None:
        super()._look()
        self._seen_alive = self._list_alive()
        for node in sorted(self.state.hosts.keys() - self._seen_alive):
            self._halt(node)

    def _own(self) -> Process | None:
        running = self.list_running() if self._has_moments else []
        return self._sender if self._sender in running else next(iter(running), None)

    def _has_moment(self, process: Process, moment: Moment, command: Command) -> bool:
        """A command that is repeated, also by or for another node, is a moment only once."""
        purpose = re.sub("|".join(self.state.hosts), "NODE", command.purpose)
        if not self._has_moments or (moment, purpose) in self._passed:
            return False
        self._passed.add((moment, purpose))
        self._sender = process
        return True

    def _check_write(self, process: Process, before: set[str], after: set[str]) -> Iterator[str]:
        if self.battery is None:  # On battery, no copy is worth waiting for.
            yield from super()._check_write(process, before, after)

    def _check_exit(self, process: Process) -> Iterator[str]:
        yield from checkers.check_words(self, process)
        is_disturbed = bool(self.result.case.strikes)
        if self.battery is not None:
            began = self.conduct[process].began
            yield from self.battery.check_exit(process, began, is_disturbed=is_disturbed)
