"""Propose to move the former VMs of a node back to it."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from backends.aio.race import cancel
from backends.analysis.moves.homes import find_vms_away
from backends.model.errors import Refused
from backends.model.overview import Fate, Row
from backends.model.plan import Verdict
from backends.operations.checks.measurements import sample_guests
from backends.operations.planning.completion import with_report
from backends.operations.planning.proposal import (
    Context,
)
from backends.operations.states import require_vm
from backends.operations.workflows.former_vms import FormerVMs
from backends.operations.workflows.move.proposal import MoveOptions, MoveProposal, propose_moves
from backends.operations.workflows.move.returns import plan_returns


class NothingReturns(Refused):
    """The VMs that are still away stay there for ordinary reasons, and not because of a fault."""


async def propose_return(context: Context, former: FormerVMs) -> MoveProposal:
    """Propose to move a node's former VMs back. If none can return, raises `NothingReturns`, or a
    plain `Refused` if a fault is the cause or only some of the VMs that have left are known."""
    if not former.away:
        former.require_complete()
        raise NothingReturns(former.describe_none_away())
    away = filter(None, map(context.backend.cluster.vm, former.away))
    able = [vm for vm in away if vm.node and vm.live_migration.possible]
    sampling = asyncio.create_task(sample_guests(context.backend, able))  # for the forecast
    try:
        context = await with_report(context, awaits_jobs=True)
        cluster, node = context.backend.cluster, former.node
        returns = await plan_returns(context, dict.fromkeys(former.away, node))
        await sampling
    finally:
        await cancel(sampling)
    verdicts, staying = returns.verdicts, {vm: each.why for vm, each in returns.staying.items()}
    if not verdicts:
        reasons = "".join(f". {vm} stays ({why})" for vm, why in staying.items())
        what = f"no VM can move back to {node} any more{reasons}"
        if any(each.is_fault for each in returns.staying.values()):
            raise Refused(what)
        former.require_complete()
        raise NothingReturns(what)
    staying |= dict.fromkeys(filter(cluster.vm, former.down), "it is not running")
    rows = [
        Row(vm, Fate.STAYS, require_vm(cluster, vm).node, why=why) for vm, why in staying.items()
    ]
    title, options = f"Move VMs back to {node}", MoveOptions(are_optional=True)
    proposal = await propose_moves(context, title, returns.moves, options, rows=rows)
    if former.doubt:
        return proposal.with_leading_warnings(former.describe_doubt())
    return proposal


async def find_returns(context: Context, node: str, vms: Sequence[str]) -> dict[str, Verdict]:
    """Return the verdicts of those VMs that can migrate back live, and fit together."""
    homes = dict.fromkeys(vms, node)
    if not find_vms_away(context.backend.cluster, homes):
        return {}
    return (await plan_returns(await with_report(context), homes)).verdicts
