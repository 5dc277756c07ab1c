"""Ends the standby of a node, and offers to move its former VMs back."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from backends.analysis.moves.batches import with_history_cleared
from backends.analysis.moves.queue import Move
from backends.analysis.preconditions import ending_standby, standby_unended
from backends.analysis.states import node_state_text
from backends.analysis.stops import stopped_guests
from backends.model.cluster import Cluster, NodeState
from backends.model.errors import VmferryError
from backends.model.plan import Action
from backends.operations.evacuation.run import last_evacuees
from backends.operations.unstandby import end_standby, plan_return_moves, predict_end_of_standby
from tui.action import ActionSpec, Scope
from tui.actions.clear import predicted_lines
from tui.actions.summary import risks_and_commands
from tui.dialogs.content import Answer, Confirmation, commands_lines, heading, plain, point, refused
from tui.session.doctor import DoctorService
from tui.session.queue import QueueService
from tui.session.runner import NO_NODE, ActionRunner, RunningAction, names
from widgets.base.marks import WOULD_REBOOT, Tone
from widgets.base.selection import Selection

WORD = "REBOOT"
_THEN_BACK = "Afterwards, press b again to move its VMs back."
_NONE_KNOWN = "vmferry has not seen VMs leave it; afterwards, press B to balance the load."


def end_standby_dialog(
    cluster: Cluster,
    node: str,
    predicted: Sequence[Action],
    then: Callable[[tuple[str, ...]], None],
    away: Sequence[str],
) -> Confirmation:
    """The dialog for ending a standby. It shows what Pacemaker will do by itself; the VMs that are
    `away` are offered afterwards."""
    known = cluster.node(node)
    ending = [ending_standby(known)] if known is not None else []
    stopped = stopped_guests(cluster, predicted)
    label = "End standby and reboot guests" if stopped else "End standby"
    answer = Answer(label, lambda: then(stopped))
    title = "What Pacemaker will then do by itself"
    return Confirmation(
        lines=(
            plain(f"{node} will be able to run VMs again. {_THEN_BACK if away else _NONE_KNOWN}"),
            *predicted_lines(cluster, predicted, title),
            *commands_lines(with_history_cleared(ending, cluster, predicted)),
        ),
        enter=None if stopped else answer,
        typed=answer if stopped else None,
        words=(WORD,),
        bad=bool(stopped),
        version=cluster.version,
    )


def bring_back_dialog(
    cluster: Cluster,
    node: str,
    moves: Sequence[Move],
    others: Sequence[str],
    then: Callable[[Sequence[Move]], None],
) -> Confirmation:
    """The dialog for moving VMs back to the node they were on before, if they can migrate live.
    `others`: those that cannot."""
    return Confirmation(
        lines=(
            plain(f"These VMs were on {node} before it was evacuated, and can migrate back live."),
            heading(f"{len(moves)} VMs" if len(moves) > 1 else "1 VM"),
            *(point(f"{move.vm} → {move.node}", Tone.OK, "✔") for move in moves),
            *(point(_NOT_LIVE.format(vm, node), Tone.WARN, WOULD_REBOOT.glyph) for vm in others),
            plain(""),
            plain("The moves are queued.", Tone.MUTED),
            *risks_and_commands(cluster, moves),
        ),
        enter=Answer("Move them back", lambda: then(moves)),
    )


_NOT_LIVE = "{0} was on {1} too, and stays where it is: it cannot migrate back live"


def _move_back_label(cluster: Cluster, chosen: Selection) -> str | None:
    node = cluster.node(chosen.node) if chosen.node is not None else None
    return None if node is None or node.standby else "Move VMs back"


BRING_BACK = ActionSpec(
    "bring_back",
    "End standby",
    "End the standby of the selected node, and move its VMs back",
    Scope.NODE,
    key="b",
    show=True,
    urgent=True,
    by_state=_move_back_label,
    listed="End the standby of node {0}",
    help="Then offer to move its VMs back",
    command="unstandby",
)


class EndStandbyAction:
    """Ends a standby; the next press moves the VMs back that were there before."""

    def __init__(
        self,
        runner: ActionRunner,
        *,
        doctor: DoctorService,
        queue: QueueService,
        seen: Mapping[str, tuple[str, ...]],
    ) -> None:
        self._seen = seen
        """The VMs that were on each node when its standby began."""
        self._runner = runner
        self._doctor = doctor
        self._queue = queue
        self._returning: dict[str, tuple[str, ...]] = {}
        """The VMs that can be moved back, by the node that they were on before its standby."""

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        node = cluster.node(chosen.node) if chosen.node is not None else None
        return node is not None and (node.standby or node.name in self._returning)

    def objection(self, chosen: Selection) -> str | None:
        return NO_NODE if chosen.node is None else self._why_not(chosen.node)

    def begin(self, chosen: Selection) -> None:
        node = self._runner.node_or_warn(chosen)
        known = self._runner.backend.cluster.node(node) if node is not None else None
        if known is not None and not known.standby and self._away(known.name):
            self._propose_return(known.name)
        elif node is not None:
            self._propose(node)

    def _why_not(self, name: str) -> str | None:
        if reason := self._queue.objection(alone=True):
            return reason
        cluster = self._runner.backend.cluster
        node = cluster.node(name)
        if node is not None and node.state is NodeState.ONLINE and self._away(name):
            return None
        if node is None or not node.standby:
            state = node.state if node is not None else NodeState.OFFLINE
            told = f"{name} is not in standby: it is {node_state_text(state)}"
            return f"{told}. There are no VMs to move back"
        if unmet := standby_unended(cluster, node):
            return str(unmet)
        migrating = [m.vm for m in cluster.migrations if name in (m.source, m.target)]
        return (
            f"a migration from or to it is running ({', '.join(migrating)})" if migrating else None
        )

    def _away(self, name: str) -> tuple[str, ...]:
        """The VMs that were on a node before it was emptied, and that run elsewhere now."""
        cluster = self._runner.backend.cluster
        evacuated = (each.vm for each in last_evacuees(self._runner.journal, cluster, name))
        known = map(cluster.vm, dict.fromkeys((*evacuated, *self._seen.get(name, ()))))
        return tuple(vm.id for vm in known if vm is not None and vm.node not in (None, name))

    def _propose(self, name: str) -> None:
        async def make(_variant: int) -> Confirmation:
            if reason := self._why_not(name):
                return refused(reason)
            cluster = self._runner.backend.cluster
            predicted = await predict_end_of_standby(self._runner.backend, name)
            return end_standby_dialog(
                cluster,
                name,
                predicted,
                lambda stopped: self._return(name, stopped),
                self._away(name),
            )

        self._runner.propose(f"End the standby of {name}", make)

    def _return(self, node: str, confirmed: tuple[str, ...]) -> None:
        action = RunningAction(
            confirmed, f"ending the standby of {node}", f"the standby of {node} was not ended", True
        )
        workflow = partial(
            end_standby, self._runner.backend, node, self._runner.journal, confirmed=confirmed
        )
        self._runner.carry_out(action, workflow, lambda: self._start_offer_to_return(node))

    def _start_offer_to_return(self, node: str) -> None:
        self._runner.ui.run_in_background("offer to return", partial(self._offer_return, node))

    async def _offer_return(self, node: str) -> None:
        try:
            moves = await self._return_moves(node)
        except VmferryError as error:
            self._runner.show_failure("the VMs that were there before are not known", error)
            return
        if moves:
            self._returning[node] = tuple(move.vm for move in moves)
            can = f"{names(self._returning[node])} can move back to {node}"
            self._runner.ui.notify(f"{can}: press b.", "Move VMs back", timeout_s=20)

    async def _return_moves(self, node: str) -> Sequence[Move]:
        return await plan_return_moves(
            self._runner.backend, node, self._runner.journal, self._doctor.report, self._away(node)
        )

    def _propose_return(self, node: str) -> None:
        async def make(_variant: int) -> Confirmation:
            moves = await self._return_moves(node)
            if not moves:
                self._returning.pop(node, None)
                return Confirmation((plain(f"No VM can move back to {node} any more."),))
            cluster = self._runner.backend.cluster
            others = [vm for vm in self._away(node) if all(vm != move.vm for move in moves)]
            return bring_back_dialog(cluster, node, moves, others, self._move_back)

        self._runner.propose(f"Move VMs back to {node}", make)

    def _move_back(self, moves: Sequence[Move]) -> None:
        for node in {move.node for move in moves}:
            self._returning.pop(node, None)
        self._queue.enqueue(moves)
