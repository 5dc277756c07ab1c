"""Find out whether a plan changes which nodes the cluster can lose. Changes nothing."""

from __future__ import annotations

import asyncio
from typing import Any

from backends.aio.race import cancel
from backends.audit.text import audit_change
from backends.backend import Backend
from backends.model.audit import Audit, AuditChange, PlannedMoves
from backends.model.commands.node_commands import standby
from backends.model.errors import VmferryError
from backends.model.text import with_reason

WITHIN_S = 10.0
"""How long a plan waits for the answer."""
_NOT_KNOWN = "cannot tell which node failures the cluster would survive afterwards"


async def audit_moves(
    backend: Backend,
    planned: PlannedMoves,
    before: Audit | None = None,
    when: str = "afterwards",
    beside: asyncio.Future[Any] | None = None,
) -> AuditChange:
    """What these moves would break or mend. If the scheduler fails or needs too long, a warning
    says so.

    `before`: the audit of the cluster as it is, if the caller has it. `beside`: other work for the
    same plan. It keeps the nodes busy, so the time limit counts from its end.
    """
    # Imported here, so that the board appears before all this is loaded.
    from backends.audit.run import audit, audit_before_and_after, examine_unbanned

    async def audit_both() -> tuple[Audit, Audit]:
        if before is None:
            present, after = await audit_before_and_after(backend, planned)
        else:
            present, after = before, await audit(backend, planned=planned)
        return present, await examine_unbanned(backend, after)

    if not planned.commands:
        return AuditChange()
    nodes = (node.name for node in backend.cluster.nodes)
    emptied = [node for node in nodes if standby(node, on=True) in planned.commands]
    auditing = asyncio.create_task(audit_both())
    try:
        if beside is not None:
            await asyncio.wait([beside])
        async with asyncio.timeout(limit_s := backend.limit_s(WITHIN_S)):
            present, after = await auditing
            return audit_change(present, after, backend.cluster.taken_at, when, emptied)
    except TimeoutError:
        return AuditChange((f"{_NOT_KNOWN}: the scheduler did not respond within {limit_s:g} s",))
    except VmferryError as error:
        return AuditChange((with_reason(_NOT_KNOWN, error.what),))
    finally:
        await cancel(auditing)
