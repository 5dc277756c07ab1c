"""A run in which what vmferry says is judged, and not what it does.

The operation is that of any other run. A `watch` with a hook runs beside it. Afterwards a node is
lost and returns, and `why`, `since` and `report` have to tell all that has happened.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import NamedTuple

from backends.clusters.simulated.op_history import MONITOR, NOT_RUNNING
from backends.clusters.simulated.state import State
from backends.model.cluster import StaleSource
from backends.model.replace import replace
from simulation.board_trial import BoardTrial
from simulation.chronicle import Chronicle
from simulation.connection import Connection
from simulation.disturbances import DISTURBANCES, Disturbance, Moment
from simulation.drops import DROPS, Visit
from simulation.onlookers import HistoryWithQemuLogs, IdleBoard, read_header, recording_hook
from simulation.operations import OPERATIONS, Operation
from simulation.processes import Process
from simulation.trial import Case, Trial
from simulation.witness import is_changing
from support.statements import alarms, events, forecasts, outages, reasons
from support.statements.record import Document

PREFIX = "said:"
"""Before the name of the operation in a case."""
TOLERANCE_S = 1.5
"""Pacemaker's operation history has whole seconds."""
VISITS = DROPS | {"board-evacuate": Visit((OPERATIONS["evacuate-many"],))}
_AWAY_S = 30.0
_NOTED = 300
"""So many characters of an answer go into the trace."""
_TAKE_NODES_DOWN = ("fence-test", "rolling-reboot", "shutdown-cluster")


def _later(trial: StatementTrial, *steps: tuple[float, Callable[[], object]]) -> None:
    """Take each step so many seconds after the one before."""

    async def play() -> None:
        for delay_s, step in steps:
            await asyncio.sleep(delay_s)
            step()
            trial.chronicle.look()

    trial.scripts.append(asyncio.create_task(play()))


def _lose_all_connections(trial: StatementTrial) -> None:
    """As on the lab, the node that was asked is silent first, and then all are."""
    state, world = trial.state, trial.world
    asked = next((host.name for host in state.hosts.values() if host.online), None)
    state.pacemaker_stale = StaleSource("pacemaker", asked, state.now, "the connection was lost")
    _later(
        trial,
        (5, lambda: world.stop_pacemaker_answers("no node is responding")),
        (_AWAY_S, world.resume_pacemaker_answers),
    )


def _restart_in_maintenance(trial: StatementTrial) -> None:
    """Restart Pacemaker on the source as for an update, so that no guest stops."""
    world, node = trial.world, trial.roles.source
    trial.type_by_hand("crm_attribute -n maintenance-mode -v true")
    _later(
        trial,
        (2, lambda: world.stop_pacemaker(node)),
        (_AWAY_S, lambda: world.start_pacemaker(node)),
        (10, lambda: trial.type_by_hand("crm_attribute -n maintenance-mode -v false")),
    )


def _pause_queue(trial: StatementTrial) -> None:
    queue = trial.main.controller.queue
    queue.toggle_pause()
    _later(trial, (_AWAY_S, queue.resume))


def _is_idle(trial: Trial, moment: Moment) -> bool:
    return moment is not Moment.SENDING and not trial.state.busy


OWN_DISTURBANCES = {
    "connections-lost": Disturbance(_lose_all_connections),
    "restart-in-maintenance": Disturbance(_restart_in_maintenance, fits=_is_idle),
}
PAUSE = {"queue-paused": Disturbance(_pause_queue)}


class _Answers(NamedTuple):
    """What the monitoring has seen at one time. `None`: there was no answer."""

    start: float
    end: float
    check: str
    audit: Document | None


class StatementTrial(Trial):
    """The other checkers do not complain here, since each case has a twin without the prefix."""

    disturbances = DISTURBANCES | OWN_DISTURBANCES

    def __init__(self, case: Case, home: Path) -> None:
        self._config = home / "hook.toml"
        self.scripts: list[asyncio.Task[None]] = []
        self._is_calm = not case.strikes
        self._is_in_transition = False
        self._board: IdleBoard | None = None
        self._headers: dict[str, float] = {}
        """When each header was first seen."""
        self._answers: list[_Answers] = []
        super().__init__(case._replace(operation=case.operation.removeprefix(PREFIX)), home)
        self.result.case = case._replace(strikes=())

    def _set_up(self) -> None:
        self.chronicle = Chronicle(self.world.state)
        self.record = self.chronicle.record
        self.world.consoles.append(self.chronicle.look)
        super()._set_up()
        self.chronicle.look()

    async def _operate(self, limit: asyncio.Timeout) -> None:
        self.chronicle.is_planned = self._is_calm and _takes_nodes_down(self.operation)
        with recording_hook(self._config) as hooks:
            watch = self._open("watch", "--json", "--config", str(self._config))
            await super()._operate(limit)
            await self._settle()
            self.chronicle.is_planned = False
            if self._is_calm and self.result.code == 0:
                await self._judge_alarms()
            await self._judge_present(self.roles.vm)
            await self._lose_node()
            await self._judge_history()
        if watch.ended.is_set():
            self._object([f"watch has ended: {watch.last_line}"])
        told = [*map(json.loads, watch.output["stdout"].splitlines())]
        self._object(events.judge_watch(self.record, told, hooks, tolerance_s=TOLERANCE_S))

    async def _begin(self) -> None:
        if self._is_calm:
            self._board = IdleBoard(self.colleague, self._connect)
            self._tasks.append(asyncio.create_task(self._board.run()))
            self._first_answers = await self._ask_monitoring()
            await asyncio.sleep(0.01)
            self._first_header = read_header(self._board.controller)
        await super()._begin()

    async def _settle(self) -> None:
        await asyncio.gather(*self.scripts)
        await self._rest()
        await asyncio.sleep(2 * TOLERANCE_S)

    # During the operation

    def _look(self) -> None:
        self.chronicle.look()
        _record_failed_monitors(self.state)
        if self._is_in_transition and self.state.busy:
            self.state.unsettled = False  # Pacemaker ends a transition before it decides again.
        super()._look()

    def _reach(self, moment: Moment, text: str) -> None:
        super()._reach(moment, text)
        if self._is_calm and self._own() is not None and moment is Moment.WAITING:
            self.scripts.append(asyncio.create_task(self._monitor()))

    def _strike(self, name: str, disturbance: Disturbance) -> None:
        super()._strike(name, disturbance)
        self.scripts.append(asyncio.create_task(self._judge_present(self.roles.vm, after_s=2)))

    async def _monitor(self) -> None:
        await asyncio.sleep(0.01)  # The boards have the new state now.
        for board in (self._board, self.main):
            if hasattr(board, "controller") and not board.ended.is_set():
                self._headers.setdefault(read_header(board.controller), self.state.now)
        self._answers.append(await self._ask_monitoring())

    async def _ask_monitoring(self) -> _Answers:
        start = self.state.now
        audit, check = await self._ask_json("audit"), await self._ask("check")
        return _Answers(start, self.state.now, check, audit)

    # The judgements

    async def _judge_alarms(self) -> None:
        at_rest = (self._first_answers, await self._ask_monitoring())
        checks, audits = [each.check for each in at_rest], [each.audit for each in at_rest]
        for start, end, check, audit in self._answers:
            when = {"start": start, "end": end, "tolerance_s": TOLERANCE_S}
            self._object(alarms.judge_check(self.record, check, checks, **when))
            if audit is not None and None not in audits:
                self._object(alarms.judge_audit(self.record, audit, audits, **when))
        headers = (self._first_header, read_header(self._board.controller))
        for header, at in self._headers.items():
            when = {"start": at, "end": at, "tolerance_s": TOLERANCE_S}
            self._object(alarms.judge_header(self.record, header, headers, **when))
        self._board.interrupt()

    async def _judge_present(self, vm: str, after_s: float = 0) -> None:
        await asyncio.sleep(after_s)
        when = {"asked_at": self.state.now, "tolerance_s": TOLERANCE_S}
        if (why := await self._ask_json("why", vm)) is not None:
            self._object(reasons.judge_reasons(self.record, why, **when))

    async def _lose_node(self) -> None:
        """Cut the power of the VM's node for a while, and compare that with the forecast."""
        hosts = self.state.hosts
        if is_changing(self.state) or not all(host.online for host in hosts.values()):
            return
        node = self.chronicle.list_places()[self.roles.vm] or self.roles.source
        audit, lost_at = await self._ask_json("audit"), self.state.now
        self._note(f"!! {node} is lost")
        self.world.kill(node)
        self.state.unsettled = False  # Like Pacemaker, decide on the whole recovery at once.
        self.chronicle.look()
        self._is_in_transition = True
        await self._wait_for_rest()
        self._is_in_transition = False
        if audit is not None:
            places = self.chronicle.list_places()
            when = {"lost_at": lost_at, "settled_at": self.state.now, "tolerance_s": TOLERANCE_S}
            self._object(forecasts.judge_forecast(self.record, audit, node, places, **when))
            when = {"at": lost_at - TOLERANCE_S, "tolerance_s": 0}
            self._object(forecasts.judge_failover(self.record, audit, **when))
        await self._judge_present(self.roles.vm)
        self.world.boot(node)
        await self._wait_for_rest()

    async def _wait_for_rest(self) -> None:
        for _ in range(200):  # A start that waits for another VM may wait for ever.
            await asyncio.sleep(1)
            if not is_changing(self.state):
                break
        await asyncio.sleep(2 * TOLERANCE_S)

    async def _judge_history(self) -> None:
        if not all(host.online for host in self.state.hosts.values()):
            return  # A part of the history is on a node that is away.
        record, when = self.record, {"asked_at": self.state.now, "tolerance_s": TOLERANCE_S}
        span = f"{self.state.now - record.began + TOLERANCE_S:.0f}s"
        since = await self._ask_json("since", span)
        if since is None:
            self._object(["since has no answer"])
            return
        self._object(outages.judge_since(record, since, **when))
        self._object(reasons.judge_entries(record, since, tolerance_s=TOLERANCE_S))
        for subject in (self.roles.vm, self.roles.other, self.roles.source):
            if (why := await self._ask_json("why", subject)) is not None:
                self._object(outages.judge_why(record, why, **when))
                self._object(reasons.judge_reasons(record, why, **when))
        report = await self._ask("report", "-", "--since", f"-{span}")
        self._object(outages.judge_report(record, report, **when))

    # The vmferrys that only look

    def _connect(self, process: Process) -> Connection:
        connection = super()._connect(process)
        connection.record = HistoryWithQemuLogs(self.world, self.record)
        return connection

    def _open(self, *words: str) -> Process:
        process = Process(self.operator, words, self._connect)
        self._tasks.append(asyncio.create_task(process.run()))
        return process

    async def _ask(self, *words: str) -> str:
        process = self._open(*words)
        await process.ended.wait()
        if "a bug in vmferry" in "".join(process.output.values()):
            self._object([f"{process} has crashed: {process.last_line}"])
        self._note(f"{process} exits with {process.code}: {process.last_line[:_NOTED]}")
        return process.output["stdout"]

    async def _ask_json(self, *words: str) -> Document | None:
        """Return `None` if it has no answer, as while no node responds."""
        output = await self._ask(*words, "--json")
        return json.loads(output) if output else None

    def notice_plan(self, process: Process) -> None:
        if process in self.conduct:
            super().notice_plan(process)

    def _complain(self, complaints: Iterable[str]) -> None:
        self._object(text for text in complaints if text.startswith("in the loop"))

    def _object(self, complaints: Iterable[str]) -> None:
        super()._complain(complaints)


class BoardStatementTrial(StatementTrial, BoardTrial):
    disturbances = BoardTrial.disturbances | OWN_DISTURBANCES | PAUSE
    visits = VISITS


def _record_failed_monitors(state: State) -> None:
    """The simulated Pacemaker only counts such a failure. A real one has it in its history."""
    for guest in state.guests.values():
        last = guest.history.get((guest.host, MONITOR)) if guest.has_died and guest.failed else None
        if last is not None and last.succeeded:
            guest.history[guest.host, MONITOR] = replace(last, rc=NOT_RUNNING, at=state.now)
            state.happened()


def _takes_nodes_down(operation: Operation) -> bool:
    return any(line.startswith(_TAKE_NODES_DOWN) for line in (operation.line, operation.earlier))
