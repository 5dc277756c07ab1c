"""Reboots the nodes one after the other, or goes on with a rolling reboot that has stopped."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import chain, repeat

from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.errors import Refused
from backends.model.reboot import Pause
from backends.model.replace import replace
from backends.model.text import some_of
from backends.operations.core.marks import new_mark
from backends.operations.core.protection import protections
from backends.operations.evacuation.rules import on_node
from backends.operations.reboot.outdated import outdated
from backends.operations.reboot.plan import plan_rolling_reboot
from backends.operations.reboot.progress import unfinished_reboot
from backends.operations.reboot.proposal import (
    propose_end,
    propose_reboot,
    propose_rest,
)
from backends.operations.reboot.readiness import Examination, find_problems
from backends.operations.reboot.rules import Turn, members
from tui.action import ActionSpec, Scope
from tui.actions.plan_editor import PlanEditor
from tui.dialogs.content import (
    Choices,
    Confirmation,
    Switch,
    Then,
    plain,
    refused,
)
from tui.dialogs.proposal import proposal_dialog
from tui.session.queue import QueueService
from tui.session.reboot import RebootService
from tui.session.runner import ActionRunner
from widgets.base.selection import Selection

ROLLING_REBOOT = ActionSpec(
    "rolling_reboot",
    "Rolling reboot",
    "Reboot the nodes one after the other, while their VMs keep running elsewhere",
    Scope.CLUSTER,
    command="rolling-reboot",
)
_RUNS = "A rolling reboot is running. Press z to stop it after the current node."


@dataclass(slots=True)
class _Draft:
    """What the operator chooses while the dialog is open, and what is asked only once for it."""

    mark: str
    nodes: Choices
    is_protected: bool
    """Whether `on-fail=block` is set without being chosen."""
    editor: PlanEditor
    options: Choices = field(default_factory=Choices)
    examination: Examination | None = None
    fixes: int = 0
    """How many of the editor's fixes the examination has seen."""
    needing: Mapping[str, str] = field(default_factory=dict)
    """The nodes that need a reboot, and why."""

    def switches(
        self, cluster: Cluster, turns: Sequence[Turn], undecided: Sequence[str] = ()
    ) -> Iterator[Switch]:
        planned = {turn.node for turn in turns}
        nodes, chosen = members(cluster), self.chosen_nodes(cluster)
        if undecided:  # first, so that many nodes do not push them out of sight
            yield self.options.switch("restart", "r", f"restart {some_of(undecided)} elsewhere")
            yield self.options.switch("shut down", "w", "or shut down while the node is away")
        for node, key in zip(nodes, chain("123456789", repeat("")), strict=False):
            why = self.needing.get(node)
            switch = self.nodes.switch(node, key, f"{node} ({why})" if why else node)
            if node in chosen and node not in planned:  # unchosen, it would hide what it needs
                vms = [vm.id for vm in on_node(cluster, node)]
                switch = replace(switch, turn=partial(self.editor.include, vms))
            yield replace(switch, on=node in planned)
        if 0 < len(self.needing) < len(nodes):
            yield self.options.switch("outdated", "n", "only outdated nodes")
        yield self.options.switch("pause", "e", "pause each time a node is back")
        if not self.is_protected and protections(cluster.vms):
            yield self.options.switch("protect", "b", "on-fail=block during each migration")

    def chosen_nodes(self, cluster: Cluster) -> list[str]:
        nodes = self.needing if "outdated" in self.options else members(cluster)
        return [node for node in nodes if node in self.nodes]


async def _needing_reboot(backend: Backend) -> Mapping[str, str]:
    """The nodes that need a reboot, and why. Empty if a node does not tell."""
    try:
        return await outdated(backend, ())
    except Refused:
        return {}


class RollingRebootAction:
    def __init__(
        self,
        runner: ActionRunner,
        queue: QueueService,
        reboot: RebootService,
        on_fixed: Then = lambda: None,
    ) -> None:
        self._on_fixed = on_fixed
        self._runner = runner
        self._reboot = reboot
        self._queue = queue

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return len(cluster.nodes) > 1

    def objection(self, chosen: Selection) -> str | None:
        return _RUNS if self._reboot.action is not None else self._queue.objection(alone=True)

    def begin(self, chosen: Selection, nodes: Sequence[str] = ()) -> None:
        """Open the plan, with only these nodes ticked if any are given."""
        runner = self._runner
        if self._reboot.action is not None:
            runner.warn(_RUNS)
        elif unfinished_reboot(runner.journal, runner.backend.cluster) is not None:
            runner.propose(
                "Continue the rolling reboot", partial(self._make_rest, Choices("start"))
            )
        else:
            make = partial(
                self._make,
                _Draft(
                    new_mark(),
                    Choices(*nodes or members(runner.backend.cluster)),
                    runner.policy.protect,
                    PlanEditor(runner, self._on_fixed),
                ),
            )
            runner.propose("Reboot the nodes one after the other", make)

    async def _make(self, draft: _Draft, _variant: int) -> Confirmation:
        self._queue.require_free(alone=True)
        backend = self._runner.backend
        if draft.examination is None or draft.fixes != draft.editor.fixes:  # it takes seconds
            draft.examination, draft.needing = await asyncio.gather(
                find_problems(backend), _needing_reboot(backend)
            )
            draft.fixes = draft.editor.fixes
        context = replace(draft.editor.context, report=draft.examination.report)
        if not (nodes := draft.chosen_nodes(backend.cluster)):
            switches = tuple(draft.switches(backend.cluster, ()))
            return Confirmation((plain("Choose at least one node."),), switches=switches)
        make = partial(
            plan_rolling_reboot,
            backend,
            nodes,
            pauses=(Pause.AFTER,) if "pause" in draft.options else (),
            protect="protect" in draft.options,
            policy=self._runner.policy,
            mark=draft.mark,
            found=draft.examination,
            edits=context.edits,
        )
        plan = await make()
        undecided = [vm for vms in plan.undecided.values() for vm in vms]
        if undecided and "shut down" in draft.options:
            plan = await make(shut_down=undecided)
        elif undecided and "restart" in draft.options:
            plan = await make(restarted=undecided)
        proposal = await propose_reboot(context, plan, self._queue.watch)
        switches = tuple(draft.switches(backend.cluster, plan.turns, undecided))
        return draft.editor.dialog(proposal, self._reboot.start, switches)

    async def _make_rest(self, choices: Choices, _variant: int) -> Confirmation:
        self._queue.require_free(alone=True)
        context = self._runner.context
        switches = [choices.switch("end", "g", "give up, and leave the nodes as they are")]
        if "end" in choices and (off := self._reboot.list_left_off(context.backend.cluster)):
            switches.append(choices.switch("start", "r", f"start {some_of(off)} again"))
        try:
            if "end" in choices:
                proposal = await propose_end(context, start="start" in choices)
            else:
                proposal = await propose_rest(context, self._queue.watch)
        except Refused as error:
            return replace(refused(error.text), switches=tuple(switches))
        return proposal_dialog(proposal, self._reboot.start, switches)
