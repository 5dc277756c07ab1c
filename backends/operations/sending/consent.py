"""The part of a `Run` that refuses a write which harms a guest without the operator's consent."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Self

from msgspec import field

from backends.analysis.hosts import find_acting_nodes
from backends.analysis.moves.batches import list_restart_edits
from backends.analysis.states import immovable_text
from backends.analysis.stops import stopped_guests, why_fenced, why_start_fences
from backends.doctor.advice import restart_harmed
from backends.model.change import Hold
from backends.model.cluster import Cluster
from backends.model.consent import AcceptedLoss
from backends.model.errors import Refused
from backends.model.findings import Report
from backends.model.plan import Action, ActionKind, Command, Unchecked
from backends.model.replace import replace
from backends.operations.checks.feasibility import (
    examine_migrations,
    require_checked,
    require_harmless,
    require_live,
    require_newest_data,
)
from backends.operations.checks.hold_release import Keep, Release, examine_release, list_held
from backends.operations.checks.libvirt_down import why_target_is_fenced
from backends.operations.checks.side_effects import predict_diverted_starts, predict_side_effects
from backends.operations.checks.state_losses import find_losses, is_start_at_home, require_accepted
from backends.operations.progress import Progress, Stage
from backends.operations.sending.sender import Sender

NO_FINDINGS = Report(())


class ConsentChecker(Sender, frozen=True, kw_only=True):
    """What the operator has consented to, and the checks that compare a write with it."""

    unchecked: Collection[str] = ()
    """The VMs that may move without an answer about their data."""
    stoppable: Collection[str] = ()
    """The guests that may stop."""
    expected_to_fail: Collection[str] = ()
    """Further VMs whose migration is tried even if it is expected to fail."""
    overcommitted: Collection[str] = ()
    """The VMs whose plan says that the target has too little memory."""
    losses: Collection[AcceptedLoss] = ()
    """The losses of state that the operator has accepted."""
    restarting: Collection[str] = ()
    """The VMs that are stopped by one write, and started again by a later one."""
    findings: Report = NO_FINDINGS
    """The doctor's report at the time of the plan. A guest that a live migration would harm by this
    report never migrates, even if the nodes do not answer later."""
    doubts: set[Unchecked] = field(default_factory=set)
    """The unanswered checks that the operator has been told of. All copies of a run share them."""

    def allowing(self, stoppable: Collection[str]) -> Self:
        """Return a copy of this run that may stop these guests, and no others."""
        return replace(self, stoppable=stoppable)

    async def _simulate_and_check(
        self, commands: list[Command]
    ) -> tuple[list[Command], tuple[Action, ...]]:
        """Return these commands with the edits that prevent harmful migrations, and what Pacemaker
        would do after them. Raises `Refused` if that stops a guest without consent, gets a node
        fenced, or includes an unsafe move or start."""
        if not commands:
            return commands, ()
        hold_ended_by = {hold.end: hold for hold in list_held(self.cluster.records)}
        if all(each in hold_ended_by for each in commands):
            # The end of a hold has rules of its own, which let a failover pass.
            return commands, await self.require_release([hold_ended_by[each] for each in commands])

        actions = await predict_side_effects(self.backend, commands, at_once=True)
        if edits := await self._list_restart_edits(actions):
            commands = [*edits, *commands]
            actions = await predict_side_effects(self.backend, commands, at_once=True)
        for action in actions:
            require_harmless(self.findings, action)
        stopped = stopped_guests(self.cluster, actions)
        if unconfirmed := [vm for vm in stopped if vm not in self.stoppable]:
            names = ", ".join(_name_stopped(self.cluster, vm, actions) for vm in unconfirmed)
            raise Refused(f"Pacemaker would immediately stop {names}, which you did not confirm")

        diverted = await predict_diverted_starts(self.backend, commands)
        caused = (*actions, *diverted)
        await self.backend.wait_for_libvirt(find_acting_nodes(self.cluster, caused))
        if why := why_fenced(self.cluster, stopped) or why_start_fences(self.cluster, caused):
            raise Refused(why, fix="fix libvirt on that node first")
        if why := why_target_is_fenced(self.cluster, actions, stopped):
            raise Refused(why)

        # A diverted VM is down or is restarted anyway, so its stop needs no consent.
        stoppable = [*self.stoppable, *(each.resource for each in diverted)]
        await self.allowing(stoppable).require_live(caused)
        return commands, actions

    async def _list_restart_edits(self, actions: Sequence[Action]) -> tuple[Command, ...]:
        """Return the edits that turn harmful migrations into restarts, for the guests that may
        stop."""
        moves = [restart_harmed(self.findings, a) for a in actions if a.resource in self.stoppable]
        report = await examine_migrations(self.backend, moves)
        return list_restart_edits(restart_harmed(report, each) for each in moves)

    async def require_live(self, actions: Sequence[Action]) -> None:
        """Raises `Refused` if a move or a start among these would lose data, or if a move would
        fail without consent."""
        await require_newest_data(
            self.backend, (each for each in actions if each.resource not in self.unchecked)
        )
        targets = {
            action.resource: action.target
            for action in actions
            if action.target and action.source not in (None, action.target)
        }
        live = {action.resource for action in actions if action.kind is ActionKind.MIGRATE}
        await require_live(
            self.backend,
            targets,
            self._report_doubt,
            {*self.stoppable, *self.expected_to_fail},
            does_not_fit=self.overcommitted,
            unchecked=self.unchecked,
            restarted=targets.keys() - live,
        )

    async def _require_accepted_losses(self, actions: Sequence[Action]) -> None:
        """Ask the nodes what guests would lose by these actions now. Raises `Refused` if that is
        more than the operator has accepted, or if one is stopped for a start that cannot work."""
        # The stop has already lost whatever such a start lacks. A refusal would only keep it down.
        judged = [each for each in actions if not is_start_at_home(self.cluster, each)]
        stopped = stopped_guests(self.cluster, actions)
        losses = await find_losses(self.backend, stopped, judged, restarting=self.restarting)
        if losses.refusal is not None:
            raise Refused(losses.refusal)
        require_accepted(losses.known, self.losses)
        if any(vm not in self.unchecked for vm in stopped):
            require_checked(losses.not_checked)
        for doubt in losses.not_checked:
            self._report_doubt(self._subject, doubt)

    def _report_doubt(self, vm: str, doubt: Unchecked) -> None:
        """Say what could not be checked, unless the plan or an earlier write has."""
        if doubt not in self.doubts:
            self.doubts.add(doubt)
            self.report(Progress(vm, Stage.PREPARING, f"not checked: {doubt}", is_note=True))

    async def require_release(
        self, holds: Sequence[Hold], *, source: str | None = None, edits: Sequence[Command] = ()
    ) -> tuple[Action, ...]:
        """Return what Pacemaker would do if these resources left temporary maintenance mode. Raises
        `Refused` if that would endanger a guest."""
        release = Release(holds, self.stoppable, self.unchecked, source=source, edits=edits)
        verdict = await examine_release(self.backend, release)
        if isinstance(verdict, Keep):
            raise Refused(f"Pacemaker would {verdict.why}")
        return verdict.actions

    async def _add_releases(
        self, holds: Sequence[Hold], wanted: list[Command], actions: tuple[Action, ...]
    ) -> tuple[list[Command], tuple[Action, ...]]:
        """Extend a write's commands and predicted actions by ending temporary maintenance mode on
        those of these resources where that is safe. Try them together, then one by one."""
        with suppress(Refused):
            actions = await self.require_release(holds, edits=wanted)
            return [*(hold.end for hold in holds), *wanted], actions
        if len(holds) > 1:
            for each in holds:
                wanted, actions = await self._add_releases([each], wanted, actions)
        return wanted, actions


def _name_stopped(cluster: Cluster, name: str, actions: Sequence[Action]) -> str:
    """Return the VM's name. If Pacemaker leaves the VM itself alone, add why its guest ends."""
    vm = cluster.vm(name)
    reason = next((each.reason for each in actions if each.resource == name), None)
    return f"{name} ({reason})" if reason and vm and immovable_text(vm) else name
