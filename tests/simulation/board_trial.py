"""A run on the board. Each step is judged like a command, at the message that ends it."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from copy import copy
from pathlib import Path

from backends.clusters.simulated.world import TICK_S
from backends.model.replace import replace
from backends.operations.planning.proposal import AnyProposal
from simulation import checkers
from simulation.board import BoardProcess, Step
from simulation.disturbances import DISTURBANCES, Disturbance, Moment, in_a_copy
from simulation.drops import BOARD, DROPS
from simulation.excuses import Reason
from simulation.exit_codes import check_exit_code
from simulation.foresight import foresee
from simulation.obstacles import VMFERRY
from simulation.processes import Operator, Process
from simulation.trial import Case, Trial
from simulation.witness import BLIND_S, STOPPED, copying, find_owners, find_tied, get_id
from tui.cli.formats.proposal import proposal_document

_STOP_KEY = Disturbance(lambda trial: trial.main.controller.queue.stop(), touches=VMFERRY)
_ABORT_KEY = Disturbance(
    lambda trial: trial.main.press_abort(copying(trial.state)[0].id),
    fits=lambda trial, moment: not trial.main.ended.is_set() and in_a_copy(trial, moment),
    touches="{copied}",
)


class BoardTrial(Trial):
    disturbances = DISTURBANCES | {"queue-stopped": _STOP_KEY, "move-aborted": _ABORT_KEY}
    visits = DROPS

    def __init__(self, case: Case, home: Path) -> None:
        self._visit = self.visits[case.operation]
        super().__init__(case, home, self._visit.operation)
        self._steps = [Step(each, self.fill(each.line).split()) for each in self._visit.steps]
        self._planned_on = None
        """The world when the latest plan was shown."""
        self._open_at_plan: list[Step] = []
        """The steps that were under way then."""
        self._kept: set[str] = set()
        """The ids of the constraints that a confirmed plan keeps."""
        self._evacuated: set[str] = set()
        """The VMs that the colleague was copying at the first drag."""

    def _make_process(self, operator: Operator, words: Sequence[str]) -> Process:
        if words[0] != BOARD:
            return super()._make_process(operator, words)
        return BoardProcess(operator, [] if self.main else self._steps, self._connect, self)

    def _list_displaced(self) -> list[str]:
        return [step.operation.displaces for step in self._steps]

    def is_purpose(self, setting: str) -> bool:
        return get_id(setting) in self._kept or super().is_purpose(setting)

    def _reach(self, moment: Moment, text: str) -> None:
        """The first plan is the first moment, as for a command."""
        if self._planned_on is None:
            self._note(text)
        else:
            super()._reach(moment, text)

    def _look(self) -> None:
        super()._look()
        for step in self._steps:
            if step.operation.goal(self.state, self.roles):
                step.at_goal_at = self.state.now

    # What the operator does and reads

    async def let_colleague_begin(self) -> None:
        """Wait for the first copy of the colleague's evacuation, if the visit has one."""
        if self._visit.beside:
            colleague = self.start(self.colleague, self._visit.beside)
            while not (copying(self.state) or colleague.ended.is_set()):  # noqa: ASYNC110
                await asyncio.sleep(TICK_S)
            self._evacuated = {guest.id for guest in copying(self.state)}

    async def show_plan(self) -> None:
        self.note_new_plan()
        self._reach(Moment.PLANNED, "the plan is shown")
        await asyncio.sleep(0)  # A kill at this moment comes before the answer.
        await self._hesitate()

    def note_new_plan(self) -> None:
        self._planned_on = self.state.kept()
        self._open_at_plan = self.main.list_open_steps()

    def note_confirmation(self, step: Step, proposal: AnyProposal) -> None:
        self._note(f"{step} is confirmed")
        self.conduct[self.main].add_plan(proposal_document(proposal), self._planned_on)
        self.referee.confirm((), lambda: False)
        if step.operation.displaces and proposal.plan.keeps(step.subject):
            self._kept.add(f"cli-prefer-{step.subject}")

    def note_message(self, process: Process, message: str, *, is_result: bool) -> None:
        """Take a message that ends no step. A result is then about the work of an earlier run."""
        self._note(f"the board says: {message}")
        if is_result:
            self._complain(checkers.check_last_line(self, process))

    # Checks

    def note_discarded(self, step: Step) -> None:
        self._complain([f"{step} was confirmed, but has ended with neither a result nor an error"])

    def judge(self, steps: list[Step]) -> None:
        """Check a message that ends these steps. A success needs the goal of each, and a failure
        a cause in one."""
        whole = _join(steps)
        self._note(f"{whole} ends with {whole.code}: {whole.last_line}")
        if not whole.is_confirmed and self._is_reserved(whole.subject):
            self.ledger.accept(Reason.RESERVED, f"the refusal of {whole}")
            return
        self._complain(checkers.check_last_line(self._narrow_to(whole), whole))
        if whole.code == 0:
            self._judge_success(steps)
        elif self._has_evacuated_guest_ended():
            self.ledger.accept(Reason.AFTERMATH, f"the failure of {whole}")
        elif any(map(self._would_divert_another, steps)):
            self.ledger.accept(Reason.NEW_SIDE_EFFECT, f"the failure of {whole}")
        else:
            self._complain(check_exit_code(self._narrow_to(whole), whole))

    def _is_reserved(self, vm: str) -> bool:
        """Tell whether the board evacuates a node, or moves a VM that takes this one along, or
        did so when it showed the plan."""
        guests = self.state.guests
        for step in (*self._open_at_plan, *self.main.list_open_steps()):
            if step.operation.has_queue or guests[step.subject].colocated_with == vm:
                return True
        return False

    def _has_evacuated_guest_ended(self) -> bool:
        """Tell whether an accident has ended a guest that the colleague's evacuation has migrated.
        vmferry cannot rule out that it has caused that, and has to raise the alarm."""
        stopped = {harm.victim for harm in self.referee.excused if harm.what == STOPPED}
        return bool(self.obstacles.find(stopped & self._evacuated))

    def _would_divert_another(self, step: Step) -> bool:
        """Tell whether a drop that was not sent would change the target of a VM that a disturbance,
        or the colleague's evacuation, is just driving from its node."""
        is_sent = step.subject in self.conduct[self.main].touched
        if is_sent or step.operation.has_queue:
            return False
        anyway = foresee(self.witness)
        guests = foresee(self.witness, self.fill(step.operation.bare[0])).state.guests
        driven = anyway.moved if self.state.now - self.disturbed_at <= BLIND_S else set()
        others = {*driven, *self._evacuated} - {step.subject}
        return any(guests[vm].host != anyway.state.guests[vm].host for vm in others)

    def _judge_success(self, steps: list[Step]) -> None:
        for step in steps:
            if step is not steps[-1] and self._was_undone(step):
                self.ledger.accept(Reason.EARLIER_DROP, f"the success of {step}")
            else:
                self._complain(check_exit_code(self._narrow_to(step), step))

    def _was_undone(self, step: Step) -> bool:
        """Tell whether the VM has arrived, and has left after a disturbance of it or its node."""
        if step.at_goal_at is None or step.operation.goal(self.state, self.roles):
            return False
        return bool(self.obstacles.find({*step.words, *find_tied(self.state, [step.subject])}))

    def _narrow_to(self, step: Step) -> Trial:
        """Return this trial as if the step were its operation."""
        conduct = self.conduct[self.main]
        if len(self._steps) > 1 and not step.operation.has_queue:
            own = {s for s in conduct.changed if find_owners(self.state, [s]) & {*step.words}}
            conduct = replace(conduct, changed=own)
        alone = copy(self)
        alone.operation, alone.at_goal_at = step.operation, step.at_goal_at
        alone.conduct = {step: conduct}
        return alone

    def _check_exit(self, process: Process) -> Iterator[str]:
        if not isinstance(process, BoardProcess):
            yield from super()._check_exit(process)
            return
        if process not in self.interrupted:
            for step in process.list_open_steps():
                self.note_discarded(step)
        yield from checkers.check_cleanup(self, process)
        yield from checkers.check_crash(process)


def _join(steps: list[Step]) -> Step:
    """Return one step for the drops that have shared a queue."""
    operations = [step.operation for step in steps]
    joined = replace(
        operations[0],
        goal=lambda state, roles: all(each.goal(state, roles) for each in operations),
        bare=tuple(line for each in operations for line in each.bare),
    )
    words = [word for step in steps for word in step.words]
    return replace(steps[0], operation=joined, words=words)
