"""End the standby of a node, and offer to move its VMs back."""

from __future__ import annotations

import shlex
import time
from collections.abc import Collection, Iterable, Sequence
from contextlib import aclosing

from backends.analysis.moves.batches import with_history_cleared
from backends.analysis.moves.queue import Move
from backends.analysis.preconditions import ending_standby, standby_unended
from backends.analysis.stops import stopped_guests
from backends.backend import Backend, ticking
from backends.doctor.advice import adjust_verdict
from backends.journal.store import Intent, Journal, JournalEntry
from backends.model import findings as doctor
from backends.model.cluster import Cluster
from backends.model.errors import Refused, WorkflowFailed
from backends.model.plan import Action
from backends.operations.core.preflight import require_permission, wait_until_safe
from backends.operations.core.steps import (
    Progress,
    ProgressCallback,
    Stage,
    require_node,
    require_writer,
    send,
    sending,
    settled,
    wait_until_no_migration,
)
from backends.operations.evacuation.run import BACK, last_evacuees

KIND = BACK
NOTICED_WITHIN_S = 30.0


async def predict_end_of_standby(backend: Backend, node: str) -> tuple[Action, ...]:
    """What Pacemaker would do by itself after the end of the standby."""
    known = backend.cluster.node(node)
    return await backend.simulate([ending_standby(known)] if known is not None else [])


async def end_standby(
    backend: Backend,
    node: str,
    journal: Journal,
    report: ProgressCallback,
    *,
    confirmed: Collection[str] = (),
) -> None:
    """End the standby of a node. `confirmed`: the VMs whose restart the operator has confirmed.

    Raises `Unknown`; `Refused` before anything was sent; `WorkflowFailed` afterwards.
    """
    require_writer(backend)
    cluster = backend.cluster
    require_endable(cluster, node)
    predicted = await predict_end_of_standby(backend, node)
    if stopped := _unconfirmed_stops(cluster, predicted, confirmed):
        raise Refused(f"Pacemaker would immediately stop and start {stopped}", where=node)
    needed = with_history_cleared([ending_standby(require_node(cluster, node))], cluster, predicted)
    await require_permission(backend, "", needed, report)
    reboot = bool(confirmed)
    entry = journal.create_entry(
        Intent(KIND, cluster.name, "", node, None, reboot, time.time()), cluster
    )
    try:
        await finish_end_standby(backend, entry, report, confirmed)
    finally:
        entry.release()


def require_endable(cluster: Cluster, node: str) -> None:
    """Raises `Unknown` or `Refused` if the standby of this node cannot be ended now."""
    known = require_node(cluster, node)
    if not known.standby:
        raise Refused("it is not in standby", where=node)
    if reason := standby_unended(cluster, known):
        raise Refused(reason.reason, fix=reason.fix)
    if migrating := [migration.vm for migration in cluster.migrations]:
        raise Refused(
            f"a migration to or from it is running ({', '.join(migrating)})",
            fix="wait until it has ended",
            where=node,
        )


def _unconfirmed_stops(
    cluster: Cluster, predicted: Sequence[Action], confirmed: Collection[str]
) -> str:
    """The names of the VMs whose guests would be stopped without a confirmation."""
    return ", ".join(sorted(set(stopped_guests(cluster, predicted)) - set(confirmed)))


async def finish_end_standby(
    backend: Backend, entry: JournalEntry, report: ProgressCallback, confirmed: Collection[str] = ()
) -> None:
    """End the standby if it has not ended yet, and wait for the VMs that go back by themselves.

    A later run does not begin a restart that was confirmed, since whoever confirmed it may be gone.
    Raises `WorkflowFailed` if the end of the standby would cause such a restart, or if a VM that
    goes back by itself cannot be prepared for that.
    """
    node = entry.intent.source or ""
    await wait_until_no_migration(backend)
    known = backend.cluster.node(node)
    if known is not None and known.standby:
        command = ending_standby(known)
        predicted: list[Sequence[Action]] = []
        try:
            await wait_until_safe(
                backend, entry, command, report, confirmed, on_predicted=predicted.append
            )
        except Refused as error:
            entry.close("its standby was not ended")
            raise WorkflowFailed(
                f"it stays in standby: {error.what}",
                where=node,
                fix="try again to end the standby, and review the new plan",
            ) from error
        report(sending("", Stage.MOVING, command))
        await send(backend, entry, Stage.MOVING, command)
        await _ended(backend, node)
        await settled(backend, {action.resource for action in predicted[-1]})
        await wait_until_no_migration(backend)
    entry.close("taken back")
    report(Progress("", Stage.DONE, f"{node} is out of standby"))


async def _ended(backend: Backend, node: str) -> None:
    """Wait until the cluster state shows the end of the standby. Raises `WorkflowFailed`."""
    left_s, last = NOTICED_WITHIN_S, time.monotonic()
    async with aclosing(ticking(backend)) as states:
        async for cluster in states:
            known = cluster.node(node)
            if known is None or not known.standby:
                return
            now = time.monotonic()
            if cluster.stale_pacemaker() is None:
                left_s -= now - last
            last = now
            if left_s <= 0:
                raise WorkflowFailed(
                    f"it is still in standby {NOTICED_WITHIN_S:.0f} s after the command to end it",
                    where=node,
                    fix=(
                        f"check what keeps it there: crm_standby --node {shlex.quote(node)} --query"
                    ),
                )


async def plan_return_moves(
    backend: Backend,
    node: str,
    journal: Journal,
    report: doctor.Report | None = None,
    also: Iterable[str] = (),
) -> tuple[Move, ...]:
    """The live migrations that would bring the evacuated VMs back to this node.

    With the doctor's `report`, VMs whose migration is expected to fail are left out. Offer these
    moves after `end_standby`, since a node in standby accepts no VMs. `also`: other VMs that were
    there before.
    """
    cluster = backend.cluster
    moves = []
    evacuated = (evacuee.vm for evacuee in last_evacuees(journal, cluster, node))
    known = map(cluster.vm, dict.fromkeys((*evacuated, *also)))
    away = [vm.id for vm in known if vm is not None and vm.node not in (None, node)]
    for name, verdicts in (await backend.preview_separately(away, [node])).items():
        verdict = verdicts[node]
        live = verdict.kind.is_live
        fails = report is not None and adjust_verdict(cluster, verdict, report) != verdict
        if live and not verdict.reboots and not fails:
            moves.append(Move(name, node, verdict.kind))
    return tuple(moves)
