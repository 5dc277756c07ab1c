"""One run: an operation on a cluster, what disturbs it, what follows, and the complaints."""

from __future__ import annotations

import asyncio
import os
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple
from unittest.mock import patch

from backends.backend import CommandResult, Writer
from backends.clusters.simulated import World
from backends.clusters.simulated.world import TICK_S
from backends.model.errors import CommandFailed, Unreachable
from backends.model.plan import Command
from backends.model.replace import replace
from simulation import checkers, clusters
from simulation.conduct import Conduct
from simulation.connection import ERROR, Connection
from simulation.disturbances import (
    AIMED,
    BACK_AFTER_S,
    DISTURBANCES,
    Blame,
    Disturbance,
    Moment,
    Query,
)
from simulation.downtime import Downtime, Start, judge_start, list_held_down
from simulation.excuses import Ledger
from simulation.failover import check_failover, find_next_date, list_out_of_sight
from simulation.foresight import foresee, without_constraints
from simulation.obstacles import VMFERRY, Obstacles
from simulation.operations import OPERATIONS, Operation
from simulation.processes import Operator, Process, get_current_process, own_machines
from simulation.referee import Referee
from simulation.witness import (
    FENCED,
    STOPPED,
    Harm,
    Witness,
    copying,
    doings,
    find_exposed,
    find_owners,
    get_id,
    is_changing,
)
from support.virtual_clock import run_virtually
from tui.cli.runner.consent import obtain_consent

EPOCH = 1_800_000_000.0
HESITATES_S = 15.0
"""Long enough for the migration of a colleague to end."""
ENDS_WITHIN_S = 3600.0
MUCH_LATER_S = 6 * 3600.0
"""By then, anybody can tell that an operation was abandoned."""
_MAINTENANCE = "name=maintenance value=true"
"""As somebody sets it by hand. A hold has `TRUE`."""
_IN_MEMORY = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None


class Case(NamedTuple):
    """All that a run depends on. As text: `0 migrate copy-fails@5 killed@7`."""

    seed: int
    """Of the cluster."""
    operation: str
    strikes: tuple[tuple[str, int], ...] = ()
    """Disturbances, with the numbers of their moments."""

    def __str__(self) -> str:
        strikes = (f"{name}@{moment}" for name, moment in self.strikes)
        return " ".join((str(self.seed), self.operation, *strikes))

    @classmethod
    def parse(cls, text: str) -> Case:
        seed, operation, *strikes = text.split()
        pairs = (each.split("@") for each in strikes)
        return cls(int(seed), operation, tuple((name, int(at)) for name, at in pairs))


@dataclass
class Result:
    case: Case
    code: int | None = None
    complaints: list[str] = field(default_factory=list)
    trace: list[str] = field(default_factory=list)
    possible: list[tuple[str, int]] = field(default_factory=list)
    """The disturbances that would have fitted, with their moments."""
    excuses: Counter[str] = field(default_factory=Counter)
    """How often each `Reason` and each `Limit` has prevented a complaint."""


def run(case: Case, kind: type[Trial] | None = None) -> Result:
    """A disturbance that does not fit at its moment comes at the next one at which it does. The
    result's case has the moments at which they came."""
    homes = TemporaryDirectory(prefix="vmferry-simulation-", dir=_IN_MEMORY)
    with homes as home, own_machines(Path(home)):
        trial = (kind or Trial)(case, Path(home))
        with patch("tui.cli.runner.run.obtain_consent", trial.ask_operator):
            return run_virtually(trial.run(), trial.state.now)


class Trial:
    disturbances = DISTURBANCES
    is_outage = False

    def __init__(self, case: Case, home: Path, operation: Operation | None = None) -> None:
        self.case, self.operation = case, operation or OPERATIONS[case.operation]
        self.result, self._due = Result(case._replace(strikes=())), list(case.strikes)
        self.world, self.roles = clusters.build(case.seed, EPOCH, is_outage=self.is_outage)
        self._set_up()
        self.state = self.world.state
        self._epoch = self.state.now
        self.operator, self.colleague = Operator("ann", home / "ann"), Operator("bob", home / "bob")
        self.witness = Witness(self.state)
        self.ledger = Ledger(self.state, self.result.excuses, self._note)
        self.referee = Referee(self.witness, self.ledger, self._note)
        self.referee.is_abandoned = lambda: self.is_abandoned
        self.referee.releases = self.operation.releases
        self.main: Process | None = None
        self.conduct: dict[Process, Conduct] = {}
        self.interrupted: set[Process] = set()
        self.deserters: set[Process] = set()
        """The vmferrys that were killed, or told to leave at once."""
        self.out_of_sight: set[str] = set()
        """The held VMs whose guests Pacemaker could not see when one of those left."""
        self.set_by_hand: set[str] = set()
        self.set_by_vmferry: set[str] = set()
        self.spared: set[tuple[str, int]] = set()
        """The VMs that a vmferry has left down to prevent harm, with their last boots."""
        self.obstacles = Obstacles(self.witness)
        self.failing_queries: set[Query] = set()
        """The next query of each of these kinds returns an error."""
        self.is_hesitating = False
        """Whether the operator leaves the plan open."""
        self.disturbed_at = 0.0
        self.has_lost_quorum = False
        self.after_strikes: list[Witness] = []
        self.at_goal_at: float | None = None
        """When the operation's goal last held."""
        self._has_passed_milestone = self.operation.milestone is None
        self._removed_by_hand: set[str] = set()
        self._given_up: set[str] = set()
        """The site's constraints that a colleague has removed or overwritten."""
        self._beside: set[Process] = set()
        self.held_on_purpose: set[str] = set()
        self._downtime = Downtime(self.witness)
        self._connections: list[Connection] = []
        self._tasks: list[asyncio.Task[None]] = []
        self.answer_after_s = 0.0
        self._moment = 0
        self._doings: set[str] = set()
        self._is_lost = False
        self._is_failing = False
        self._is_judged = False
        self._successor: Operator | None = None

    # The course of a run

    def _set_up(self) -> None:
        self.operation.setup(self.world, self.roles)

    async def run(self) -> Result:
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(lambda _, seen: self._complain([f"in the loop: {seen}"]))
        self._tasks.append(asyncio.create_task(self._let_time_pass()))
        try:
            async with asyncio.timeout(ENDS_WITHIN_S) as limit:
                await self._operate(limit)
        except TimeoutError:
            running = map(str, self.list_running())
            self._complain([f"{' and '.join(running) or 'the cluster'} did not come to an end"])
        for task in self._tasks:
            if task.done():
                task.result()
        return self.result

    async def _operate(self, limit: asyncio.Timeout) -> None:
        if self.operation.earlier:
            await self.start(self.operator, self.operation.earlier).ended.wait()
        await self._begin()
        await self._all_ended()
        self.result.code = self.main.code
        while True:
            if self._successor is not self.operator:
                await self._rest()
            if self._successor is not self.operator:
                break
            self._successor = None
            self.start(self.operator, self.operation.goes_on or "clear {stopped}")
            await self._all_ended()
        self._is_judged = True
        if not self._leftovers():
            return
        limit.reschedule(limit.when() + 2 * MUCH_LATER_S)
        if not any(host.alive for host in self.state.hosts.values()):
            self._successor = self.colleague
            for node in self.state.hosts:
                self.boot(node)
            await self._rest()
        await self._let_dates_pass()
        if self.deserters and self.awaits_colleague:
            self._complain(check_failover(self, self._leftovers()))
        await self._skip(MUCH_LATER_S)
        await self._ask_check()
        if self.awaits_colleague:
            self._successor = None
            for guest in [*self.state.guests.values()]:
                for verb in ("abort", "clear", "release"):
                    is_held, is_released = guest.blocked or guest.maintenance, not guest.is_probed
                    is_due = {"abort": is_held, "clear": True, "release": is_released}[verb]
                    if is_due and any(guest.id in each for each in self._leftovers()):
                        await self._take_back(f"{verb} {guest.id}", is_down=not guest.runs_on)
            await self._rest()
            await self._ask_check()

    async def _let_dates_pass(self) -> None:
        """Watch what Pacemaker does at each end date."""
        await self._all_ended()
        while (date := find_next_date(self.state)) is not None:
            await self._skip(max(0.0, date - self.state.now - 1))
            self._note("an end date passes")
            await asyncio.sleep(2)
            await self._rest()

    async def _begin(self) -> None:
        self._before = self.witness.settings()
        self.outset = self.witness.copy()
        self.referee.begin()
        self.main = self.start(self.operator, self.operation.line)

    async def _take_back(self, line: str, *, is_down: bool) -> None:
        """For a guest that is down, the colleague accepts the restart of its dependents."""
        process = self.start(self.colleague, line)
        await process.ended.wait()
        if is_down and "add --allow-reboot" in process.last_line:
            await self.start(self.colleague, f"{line} --allow-reboot").ended.wait()

    @property
    def awaits_colleague(self) -> bool:
        """Whether vmferry is gone for good, and nobody has taken back what it has left."""
        return self._successor is self.colleague

    @property
    def is_abandoned(self) -> bool:
        """Whether that vmferry had no chance to clean up."""
        return self.awaits_colleague and bool(self.deserters) and self._own() is None

    async def _ask_check(self) -> None:
        if left := self._leftovers():
            check = self.start(self.colleague, "check", options=())
            await check.ended.wait()
            self._complain(checkers.check_leftovers(self, left, check))

    def _leftovers(self) -> set[str]:
        changed = self.witness.settings() ^ self._before
        changed -= self.set_by_hand | self._removed_by_hand | self._given_up
        displaced = {f"cli-prefer-{vm}" for vm in self._list_displaced()}
        changed -= {each for each in self._before if get_id(each) in displaced}
        return {each for each in changed if not self.is_purpose(each)}

    def _list_displaced(self) -> list[str]:
        return [self.operation.displaces]

    def list_lost_constraints(self) -> set[str]:
        """Return the site's bans and preferences that are missing, though nobody has meant that."""
        return {each for each in self._leftovers() & self._before if " id=cli-" in each}

    def is_at_goal(self) -> bool:
        """Tell whether the goal holds, but for constraints and maintenance set by others since."""
        if not self._has_passed_milestone:
            return False
        kept = [each for each in self.state.constraints if each in self.outset.state.constraints]
        guests = dict(self.state.guests)
        for vm in self._find_maintained(self.set_by_hand - self._before) & guests.keys():
            guests[vm] = replace(guests[vm], maintenance=False)
        state = replace(self.state, constraints=kept, guests=guests)
        return bool(self.operation.goal(state, self.roles))

    def list_running(self) -> list[Process]:
        return [each for each in self.conduct if not each.ended.is_set()]

    def is_purpose(self, setting: str) -> bool:
        for plan in (plan for conduct in self.conduct.values() for plan in conduct.plans):
            for action in plan["actions"] if plan.get("kept") else ():
                vm, node = action["resource"], action["target"]
                is_its_own = get_id(setting) == f"cli-prefer-{vm}" and f" node={node} " in setting
                if is_its_own and vm in plan["kept"]:
                    return True
        return bool(re.search(self.fill(self.operation.changes), setting))

    async def _all_ended(self) -> None:
        while running := self.list_running():
            await running[0].ended.wait()

    async def _rest(self) -> None:
        """Until nodes and libvirts are back, and nothing is under way."""
        hosts = self.state.hosts.values()
        if any(not host.online or host.libvirt_down for host in hosts):
            await asyncio.sleep(BACK_AFTER_S)
        waited_s = 0  # a start that waits for another VM may wait for ever
        while is_changing(self.state) and waited_s < 400:
            waited_s += not copying(self.state)
            await asyncio.sleep(1)

    async def _skip(self, seconds: float) -> None:
        self._tasks[0].cancel()
        await asyncio.sleep(seconds)
        self.state.now += seconds
        self._tasks[0] = asyncio.create_task(self._let_time_pass())

    async def _let_time_pass(self) -> None:
        while True:
            ticks = 1 if self.state.busy or self.state.unsettled else 2
            await asyncio.sleep(ticks * TICK_S)
            for _ in range(ticks):
                self.world.advance(TICK_S)
                self.obstacles.tick()
                self._look()
            if self.list_running():
                # The site has held the staying VM, and a setup's bare standby kills its guest.
                self._complain(self._downtime.measure({*self.held_on_purpose, clusters.STAYING}))
            if (now := doings(self.state)) != self._doings:
                self._doings = now
                self._reach(Moment.WAITING, ", ".join(sorted(now)) or "at rest")
            for connection in self._connections:
                if not connection.process.ended.is_set():
                    await connection.refresh()

    def _look(self) -> None:
        self._complain(self.referee.look())
        if self.main is None or self.main.ended.is_set():
            return
        if not self.state.quorum and self.obstacles.find(self.state.hosts):
            self.has_lost_quorum = True
        if not self._has_passed_milestone:
            self._has_passed_milestone = bool(self.operation.milestone(self.state, self.roles))
        if self.is_at_goal():
            self.at_goal_at = self.state.now

    def _reach(self, moment: Moment, text: str) -> None:
        """Moments are counted while the operator's vmferry runs, and while the cluster goes on with
        what it has abandoned. An open plan is one moment."""
        goes_on = self.is_abandoned and not self._is_judged
        if not (self._own() or goes_on) or self.is_hesitating:
            self._note(text)
            return
        self._moment += 1
        self._note(f"@{self._moment} {text}")
        disturbances = self.disturbances | self._aim()
        fitting = [name for name, each in disturbances.items() if each.fits(self, moment)]
        self.result.possible += ((name, self._moment) for name in fitting)
        for name, at in [*self._due]:
            if at <= self._moment and name in fitting:
                self._due.remove((name, at))
                case = self.result.case
                self.result.case = case._replace(strikes=(*case.strikes, (name, self._moment)))
                self._note(f"!! {name}")
                self._strike(name, disturbances[name])
                if not disturbances[name].shares_moment:
                    break

    def _aim(self) -> dict[str, Disturbance]:
        """Return the disturbances for each node and VM that the operation holds, bans or queues."""
        if self.is_outage:
            return {}
        plans = (plan for conduct in self.conduct.values() for plan in conduct.plans)
        actions = (action for plan in plans for action in plan.get("actions", ()))
        moving = {each["resource"] for each in actions if each["source"] and each["target"]}
        exposed = find_exposed(self.state, moving - self.witness.moved)
        return {name: each for name, each in AIMED.items() if each.aim in exposed}

    def _strike(self, name: str, disturbance: Disturbance) -> None:
        copied = next((guest.id for guest in copying(self.state)), "")
        touched = self.fill(disturbance.touches, dc=self.state.dc or "alpha", copied=copied)
        self.obstacles.add(touched.split(), spares_others=disturbance.spares_others)
        self.disturbed_at = self.state.now
        is_to_blame = disturbance.blame is Blame.ITS_OWN or (
            disturbance.blame is Blame.IF_FOREIGN and copied not in self.referee.own_migrations
        )
        blaming = self.referee.disturbing(name) if is_to_blame else nullcontext()
        with blaming, self.referee.causing():
            disturbance.strike(self)
        self._look()
        self.after_strikes.append(self.witness.copy())

    def _own(self) -> Process | None:
        running = self.list_running() if self.main else ()
        return next((each for each in running if each.operator is self.operator), None)

    def _has_moment(self, process: Process, _moment: Moment, _command: Command) -> bool:
        return process is self._own()

    def _check_write(self, process: Process, before: set[str], after: set[str]) -> Iterator[str]:
        return checkers.check_write(self, process, before, after)

    def _check_exit(self, process: Process) -> Iterator[str]:
        return checkers.check_exit(self, process)

    def _note(self, text: str) -> None:
        self.result.trace.append(f"{self.state.now - self._epoch:8.2f} {text}")

    def _complain(self, complaints: Iterable[str]) -> None:
        for text in complaints:
            if text not in self.result.complaints:
                self.result.complaints.append(text)
                self._note(f"COMPLAINT: {text}")

    def fill(self, text: str, **more: str) -> str:
        return text.format(**self.roles._asdict(), **more)

    # What vmferrys do

    def start(
        self, operator: Operator, line: str, options: Sequence[str] = ("--yes", "--json")
    ) -> Process:
        process = self._make_process(operator, [*self.fill(line).split(), *options])
        earlier = [each for each in self.conduct if each.operator is operator and self.main]
        self.conduct[process] = Conduct(
            self.state.now, self.conduct[earlier[-1]] if earlier else None
        )
        self._note(f"{process} begins")

        async def follow() -> None:
            await process.run()
            if process.code is not None:
                for said in process.output["stderr"].splitlines():
                    if said.startswith(("an earlier run", "that failed")):
                        self._note(f"{process.operator.name} reads: {said}")
                self._note(f"{process} exits with {process.code}: {process.last_line}")
                self._complain(self._check_exit(process))
                if process not in self.deserters:
                    self._note_what_must_stay(process)

        self._tasks.append(asyncio.create_task(follow()))
        return process

    def _make_process(self, operator: Operator, words: Sequence[str]) -> Process:
        return Process(operator, words, self._connect)

    def _note_what_must_stay(self, process: Process) -> None:
        for vm in list_held_down(self.state):
            if judge_start(self.witness, vm) is Start.HARMFUL:
                self.spared.add((vm, self.state.guests[vm].boots))

    def _connect(self, process: Process) -> Connection:
        self._connections.append(Connection(self, process))
        return self._connections[-1]

    async def ask_operator(self, *arguments: object, **options: object) -> object:
        """Keep the plan open while the operator hesitates. Then the options answer the question."""
        process = get_current_process()
        self.notice_plan(process)
        if process is self.main:
            await self._hesitate()
        return await obtain_consent(*arguments, **options)

    async def _hesitate(self) -> None:
        if self.is_hesitating:
            await asyncio.sleep(HESITATES_S)
            self.is_hesitating = False

    def notice_plan(self, process: Process) -> None:
        conduct = self.conduct[process]
        if conduct.plans or '"plan"' not in process.output["stdout"]:
            return
        for plan in process.events("plan"):
            conduct.add_plan(plan, self.state.kept())

        def is_unfinished() -> bool:
            is_at_work = any(each.operator is process.operator for each in self.list_running())
            return is_at_work or (self._successor is not None and is_changing(self.state))

        for plan in conduct.plans:
            stops = plan["stopped"] if "--allow-reboot" in process.words else ()
            conduct.consented.update(Harm(vm, STOPPED, None) for vm in stops)
        if process is self.main and self.operation.fences_source:
            conduct.consented.add(Harm(self.roles.source, FENCED, None))
        self.referee.confirm(sorted(conduct.consented), is_unfinished)
        if process is self.main:
            self._reach(Moment.PLANNED, "the plan is shown")

    async def send(self, process: Process, command: Command, writer: Writer) -> CommandResult:
        def pass_moment(moment: Moment, text: str) -> None:
            if self._has_moment(process, moment, command):
                self._reach(moment, text)
            elif moment is Moment.SENDING and not process.ended.is_set():
                self._note(text)
            if process.ended.is_set():
                raise asyncio.CancelledError
            if self._is_failing:
                self._is_failing = False
                raise CommandFailed(f"{command.name} exited with 1: {ERROR}", where=command.node)
            if self._is_lost:
                self._is_lost = False
                if command.node or command.argv[0] == "stonith_admin":  # not safe to repeat
                    self.obstacles.add([VMFERRY])
                raise Unreachable("the connection was lost", where=command.node or "alpha")

        self.notice_plan(process)
        pass_moment(Moment.SENDING, f"{process.operator.name} sends: {command.purpose}")
        result = await writer.send(command)
        pass_moment(Moment.SENT, "it has taken effect")
        late_s, self.answer_after_s = self.answer_after_s, 0.0
        await asyncio.sleep(late_s)
        return result

    def take_error(self, process: Process, query: Query) -> bool:
        """Tell whether this query returns an error. The next one works again."""
        if query not in self.failing_queries or process is not self._own():
            return False
        self.failing_queries.remove(query)
        self.obstacles.add([VMFERRY])
        self._note(f"{query} returns an error")
        return True

    def execute(self, process: Process, argv: Sequence[str], *more, **options) -> CommandResult:
        def command(world: World) -> CommandResult:
            return world.execute(argv, *more, **options)

        if process.ended.is_set():
            raise asyncio.CancelledError
        before, conduct = self.witness.settings(), self.conduct[process]
        with self.referee.executing(process, command, is_conditional="--patch" in argv):
            result = command(self.world)
        self._look()
        if (after := self.witness.settings()) != before:
            conduct.touched |= find_owners(self.state, before ^ after)
            if not conduct.is_resuming:
                conduct.changed ^= before ^ after
            self._removed_by_hand -= after
            if process in self._beside:  # It is meant to move or clear the VM that it names.
                for each in self._before & before - after:
                    if " id=cli-" in each and find_owners(self.state, [each]) <= {*process.words}:
                        self._given_up.add(each)
                self.set_by_hand |= {each for each in after - before if "name=standby" in each}
            moved = set(filter(self._is_colleagues_maintenance, after - before))
            self.set_by_hand |= moved
            self.set_by_vmferry |= after - before - moved
            self._note_holds(filter(self.is_purpose, after - before))
            self._complain(self._check_write(process, before, after))
        return result

    def _is_colleagues_maintenance(self, setting: str) -> bool:
        """Tell whether this carries on a maintenance mode set by hand."""
        owners = find_owners(self.state, [setting])
        return _MAINTENANCE in setting and bool(owners & self._find_maintained(self.set_by_hand))

    def _find_maintained(self, settings: Iterable[str]) -> set[str]:
        return find_owners(self.state, [each for each in settings if _MAINTENANCE in each])

    def _note_holds(self, intended: Iterable[str]) -> None:
        holds = (each for each in intended if "name=maintenance" in each)
        self.held_on_purpose |= find_owners(self.state, holds)

    # What disturbances do

    def kill(self, successor: Operator) -> None:
        if (process := self._own()) is not None:
            process.kill()
            self._desert(process)
            self._successor = successor

    def interrupt(self) -> None:
        """Press Ctrl-C. The operator does not come back."""
        if (process := self._own()) is not None:
            if process in self.interrupted or process.quits_at_once:
                self._desert(process)
            process.interrupt()
            self.interrupted.add(process)
            self._successor = self.colleague

    def _desert(self, process: Process) -> None:
        self.deserters.add(process)
        self.out_of_sight |= list_out_of_sight(self.state)
        self.referee.lose_supervisor()

    def boot(self, node: str) -> None:
        if not any(host.alive for host in self.state.hosts.values()):
            self._successor = self._successor or self.operator  # it may have given up
        self.bring_back(node, self.world.boot)

    def bring_back(self, node: str, start: Callable[[str], None]) -> None:
        """Let a node return. The harm that follows is vmferry's fault if it needs a constraint that
        vmferry has left, or if vmferry has left something on that VM."""

        def list_own_faults() -> Iterator[Harm]:
            left = set() if self.awaits_colleague else self._leftovers()
            anyway = foresee(without_constraints(self.witness, map(get_id, left))).harms
            for harm in foresee(self.witness).harms:
                if harm not in anyway or harm.victim in find_owners(self.state, left):
                    yield harm

        with self.referee.disturbing(f"the return of {node}", list_own_faults):
            start(node)

    def lose_connection(self) -> None:
        self._is_lost = True

    def fail_command(self) -> None:
        self._is_failing = True

    def type_beside(self, line: str) -> None:
        """Let the colleague run a vmferry for a purpose of their own."""
        self._beside.add(self.start(self.colleague, line))

    def type_by_hand(self, line: str) -> None:
        with self.colleague_edits():
            clusters.by_hand(self.world, self.fill(line))

    @contextmanager
    def colleague_edits(self) -> Iterator[None]:
        before = self.witness.settings()
        yield
        after = self.witness.settings()
        self.set_by_hand |= after - before
        self.set_by_vmferry -= after - before
        self._removed_by_hand |= before - after
        if (
            self.main is not None
        ):  # This would also have overwritten a preference that is displaced.
            edited = {get_id(each) for each in before ^ after if " id=cli-prefer-" in each}
            self._given_up |= {each for each in self._before if get_id(each) in edited}
        self._note_holds(after - before)
