"""Find out whether a plan changes which nodes the cluster can lose. Changes nothing."""

from __future__ import annotations

import asyncio

from backends.aio.race import cancel
from backends.audit.text import audit_change
from backends.backend import Backend
from backends.model.audit import Audit, AuditChange, PlannedMoves
from backends.model.errors import VmferryError

WITHIN_S = 10.0
"""How long a plan waits for the answer."""
_NOT_KNOWN = "not known which nodes the cluster can lose afterwards"


async def audit_moves(
    backend: Backend, planned: PlannedMoves, before: Audit | None = None, when: str = "afterwards"
) -> AuditChange:
    """What these moves would break or mend. `before`: the audit of the cluster as it is, if the
    caller has it. If the scheduler fails or needs too long, a warning says so."""
    # Imported here, so that the board appears before all this is loaded.
    from backends.audit.run import audit

    if not planned.commands:
        return AuditChange()
    after = asyncio.create_task(audit(backend, planned=planned))
    try:
        async with asyncio.timeout(limit_s := backend.limit_s(WITHIN_S)):
            before = before or await audit(backend)
            return audit_change(before, await after, backend.cluster.taken_at, when)
    except TimeoutError:
        return AuditChange((f"{_NOT_KNOWN}: the scheduler did not answer within {limit_s:g} s",))
    except VmferryError as error:
        return AuditChange((f"{_NOT_KNOWN}: {error.what}",))
    finally:
        await cancel(after)
