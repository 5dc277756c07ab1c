"""Reboots the nodes one after the other, or goes on with a rolling reboot that has stopped."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial

from backends.backend import Backend
from backends.journal.store import JournalEntry
from backends.model.cluster import Cluster
from backends.model.errors import Refused
from backends.model.reboot import Pause
from backends.operations.core.protection import protections
from backends.operations.core.steps import RunWorkflow
from backends.operations.evacuation.rules import Outcome
from backends.operations.reboot.outdated import outdated
from backends.operations.reboot.plan import new_mark, plan_rolling_reboot
from backends.operations.reboot.progress import standing, unfinished_reboot
from backends.operations.reboot.readiness import Examination, find_problems
from backends.operations.reboot.remaining import commands_to_end, plan_rest
from backends.operations.reboot.rules import WAY, RollingRebootPlan, Turn, members
from backends.operations.reboot.run import (
    continue_rolling_reboot,
    end_rolling_reboot,
    rolling_reboot,
)
from tui.action import ActionSpec, Scope
from tui.dialogs.content import (
    Answer,
    Confirmation,
    Line,
    Switch,
    commands_lines,
    heading,
    plain,
    point,
    refused,
    warning,
)
from tui.session.queue import QueueService
from tui.session.runner import ActionRunner, RunningAction
from widgets.base.marks import WOULD_REBOOT, Tone
from widgets.base.selection import Selection

WORD = "REBOOT"
ROLLING_REBOOT = ActionSpec(
    "rolling_reboot",
    "Rolling reboot",
    "Reboot the nodes one after the other, while their VMs keep running elsewhere",
    Scope.CLUSTER,
    listed="Reboot the nodes one after the other",
    help="Rolling reboot; their VMs keep running",
    command="rolling-reboot",
)
_PAUSES = (
    "vmferry pauses each time a node is back, still in standby and without VMs. Choose the same "
    "action again to continue."
)
_PROTECTED = (
    "With on-fail=block, a failed migration does not restart its guest. At the end, on-fail is "
    "restored."
)
_LEAVE_OUT, _RESTART, _SHUT_DOWN = range(3)
_OPTIONS = {
    _LEAVE_OUT: "VMs that cannot migrate live: leave their nodes out",
    _RESTART: "VMs that cannot migrate live: restart them",
    _SHUT_DOWN: "VMs that cannot migrate live: shut them down meanwhile",
}


@dataclass(slots=True)
class _Draft:
    """What the operator chooses while the dialog is open, and what is asked only once for it."""

    mark: str
    outdated: bool = False
    protect: bool = False
    pause: bool = False
    found: Examination | None = None
    needing: Mapping[str, str] = field(default_factory=dict)
    """The nodes that need a reboot, and why."""

    def switches(self, cluster: Cluster) -> Iterator[Switch]:
        if 0 < len(self.needing) < len(members(cluster)):
            yield self._switch("n", "only outdated nodes", "outdated")
        if protections(cluster.vms):
            yield self._switch("b", "on-fail=block", "protect")
        yield self._switch("t", "pause each time", "pause")

    def _switch(self, key: str, text: str, name: str) -> Switch:
        on = getattr(self, name)
        return Switch(key, text, on, partial(setattr, self, name, not on))


def rolling_reboot_dialog(
    plan: RollingRebootPlan,
    variant: int,
    answer: Answer,
    *,
    selectable: bool,
    needing: Mapping[str, str],
    switches: Iterable[Switch],
) -> Confirmation:
    """The dialog for one variant. `selectable`: whether there are VMs to decide about. `needing`:
    the nodes that need a reboot, and why."""
    return Confirmation(
        lines=tuple(_lines(plan, needing)),
        enter=answer if plan.turns and not plan.stopped else None,
        typed=answer if plan.turns and plan.stopped else None,
        words=(WORD,),
        option=_OPTIONS[variant] if selectable else None,
        variants=len(_OPTIONS),
        switches=tuple(switches),
        bad=bool(plan.stopped),
    )


def _lines(plan: RollingRebootPlan, needing: Mapping[str, str]) -> Iterator[Line]:
    yield plain(
        "Each node in turn is emptied and rebooted, and gets its VMs back; the DC comes last."
    )
    if plan.reboot.pauses:
        yield plain(_PAUSES)
    for turn in plan.turns:
        yield heading(turn.node)
        if turn.node in needing:
            yield point(needing[turn.node], Tone.MUTED)
        yield from _fates(turn)
    if plan.left_out:
        yield heading("Not rebooted")
    for node, why in plan.left_out.items():
        yield point(f"{node}: {why}", Tone.WARN, "‖")
    if plan.problems or plan.duration_text or plan.last:
        yield heading("Risks")
    if plan.duration_text:
        yield point(plan.duration_text, Tone.MUTED)
    for problem in plan.problems:
        yield warning(problem.text)
    if plan.last:
        yield point(_PROTECTED, Tone.OK, "✔")
    yield from commands_lines(plan.commands)


def _fates(turn: Turn) -> Iterator[Line]:
    bad = WOULD_REBOOT.glyph
    for vm in turn.shut_down:
        yield point(f"{vm} is shut down until {turn.node} is back", Tone.BAD, bad)
    for each in turn.evacuation.vms:
        where = f" → {each.goes_to(WAY)}" if each.goes_to(WAY) else ""
        if each.fate(WAY) is Outcome.LIVE:
            yield point(f"{each.vm} moves live{where}, and back", Tone.OK, "✔")
        else:
            text = f"{each.vm} {each.fate(WAY).value}{where}, and again when it returns"
            yield point(text, Tone.BAD, bad)
    if not turn.shut_down and not turn.evacuation.vms:
        yield point("no VM runs there", Tone.MUTED)


async def _needing_reboot(backend: Backend) -> Mapping[str, str]:
    """The nodes that need a reboot, and why. Empty if a node does not tell."""
    try:
        return await outdated(backend, ())
    except Refused:
        return {}


class RollingRebootAction:
    def __init__(self, runner: ActionRunner, queue: QueueService) -> None:
        self._runner = runner
        self._queue = queue

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return len(cluster.nodes) > 1

    def objection(self, chosen: Selection) -> str | None:
        return self._queue.objection(alone=True)

    def begin(self, chosen: Selection) -> None:
        runner = self._runner
        if unfinished_reboot(runner.journal, runner.backend.cluster) is not None:
            runner.propose("Continue the rolling reboot", partial(self._propose_rest, chosen))
        else:
            make = partial(self._propose, chosen, _Draft(new_mark()))
            runner.propose("Reboot the nodes one after the other", make)

    async def _propose(self, chosen: Selection, draft: _Draft, variant: int) -> Confirmation:
        if reason := self.objection(chosen):
            return refused(reason)
        backend, variant = self._runner.backend, variant % len(_OPTIONS)
        if draft.found is None:  # it takes seconds
            draft.found, draft.needing = await asyncio.gather(
                find_problems(backend), _needing_reboot(backend)
            )
        make = partial(
            plan_rolling_reboot,
            backend,
            tuple(draft.needing) if draft.outdated else (),
            pauses=(Pause.AFTER,) if draft.pause else (),
            protect=draft.protect,
            mark=draft.mark,
            found=draft.found,
        )
        plan = await make()
        open_ = [vm for vms in plan.undecided.values() for vm in vms]
        if open_ and variant != _LEAVE_OUT:
            plan = await make(
                restarted=open_ if variant == _RESTART else (),
                shut_down=open_ if variant == _SHUT_DOWN else (),
            )
        journal = self._runner.journal
        work = partial(rolling_reboot, backend, plan, journal, on_queue=self._queue.watch)
        answer = Answer("Reboot the nodes", lambda: self._carry_out(work))
        return rolling_reboot_dialog(
            plan,
            variant,
            answer,
            selectable=bool(open_),
            needing=draft.needing,
            switches=draft.switches(backend.cluster),
        )

    async def _propose_rest(self, chosen: Selection, variant: int) -> Confirmation:
        if reason := self.objection(chosen):
            return refused(reason)
        runner = self._runner
        found = unfinished_reboot(runner.journal, runner.backend.cluster)
        entry = runner.journal.lock(found[0]) if found is not None else None
        if found is None or entry is None:
            return refused("it has ended, or another vmferry is carrying it out")
        give_up, path = bool(variant % 2), found[0]

        def confirmed(accepted: tuple[str, ...] = ()) -> None:
            again = runner.journal.lock(path)
            if again is not None:
                self._carry_out(self._rest(again, accepted, give_up=give_up))

        lines = [
            plain("A rolling reboot has paused or stopped. vmferry has changed nothing since then.")
        ]
        enter: Answer | None = Answer("Give up", confirmed)
        try:
            lines += map(point, standing(runner.backend.cluster, entry).split("; "))
            if not give_up:
                plan = await plan_rest(runner.backend, runner.journal, entry)
                keys = tuple(each.key for each in plan.problems)
                enter = Answer("Continue", partial(confirmed, keys))
                lines += (warning(f"new since the plan: {each.text}") for each in plan.problems)
                lines += commands_lines(plan.commands)
            else:
                lines += commands_lines(await commands_to_end(runner.backend, entry))
        except Refused as error:
            enter = None
            lines.append(warning(error.text))
        finally:
            entry.release()
        return Confirmation(
            lines=tuple(lines),
            enter=enter,
            option="leave the nodes as they are" if give_up else "continue with the next step",
        )

    def _rest(
        self, entry: JournalEntry, accepted: tuple[str, ...], *, give_up: bool
    ) -> RunWorkflow:
        backend = self._runner.backend
        if give_up:
            return partial(end_rolling_reboot, backend, entry)
        return partial(
            continue_rolling_reboot,
            backend,
            entry,
            self._runner.journal,
            on_queue=self._queue.watch,
            accepted=accepted,
        )

    def _carry_out(self, work: RunWorkflow) -> None:
        action = RunningAction(
            (),
            "rebooting the nodes one after the other",
            "The rolling reboot has stopped",
            whole_node=True,
        )
        self._runner.carry_out(action, work)
