"""Watch DRBD during a migration, so that no guest arrives unnoticed on a stale replica."""

from __future__ import annotations

import asyncio

from backends.aio.race import cancel
from backends.backend import Backend
from backends.model.cluster import LOST, Cluster
from backends.model.errors import TimedOut
from backends.model.findings import Facts

ANSWER_WITHIN_S = 8.0
SECOND_ANSWER_WITHIN_S = 0.5
"""How long to wait for one end of the migration after the other end has reported its state."""


def is_disconnected_anyway(cluster: Cluster, source: str) -> bool:
    """Return whether DRBD is expected to lose the node that a VM has just left: the node is down,
    or its standby makes Pacemaker stop DRBD there."""
    node = cluster.node(source)
    is_managed = any((each.agent or "").endswith(":drbd") for each in cluster.resources)
    return node is None or node.state in LOST or (node.standby and is_managed)


class ReplicaWatch:
    """Asks both ends of a migration for DRBD's status. The doctor judges the answers.

    The doctor is imported late, so that the board appears before the doctor is loaded.
    """

    def __init__(self, backend: Backend) -> None:
        self._backend = backend
        self._surveyed: set[str] = set()

    async def find_stale(self, vm: str, source: str, target: str) -> str | None:
        """Return why the target's replica of the VM's disks is not current, or `None`.

        Raises `TimedOut` if the VM is on DRBD and neither end reports the state of its disks.
        """
        from backends.doctor import drbd_watch

        backend = self._backend
        if vm not in backend.drbd_disks and vm not in self._surveyed:
            await drbd_watch.survey_disks(backend, vm, (source, target))
            self._surveyed.add(vm)
        disks = backend.drbd_disks.get(vm)
        if disks is None or not disks.minors:
            return None
        answers: list[Facts] = []
        limit_s, state = ANSWER_WITHIN_S, None
        asking = (backend.collect(node, drbd_watch.PROBES) for node in (source, target))
        pending = {asyncio.create_task(each) for each in asking}
        try:
            while pending:
                done, pending = await asyncio.wait(
                    pending, timeout=backend.limit_s(limit_s), return_when=asyncio.FIRST_COMPLETED
                )
                if not done:
                    break
                answers += (each.result() for each in done)
                state = drbd_watch.judge_target(backend.cluster, disks, source, target, answers)
                if state is not None:
                    limit_s = SECOND_ANSWER_WITHIN_S
        finally:
            await cancel(*pending)
        if state is None:
            raise TimedOut(
                f"neither {source} nor {target} reports the state of DRBD for {vm}",
                fix="run `drbdadm status` on both nodes",
            )
        return f"the replica of {vm} on {target} is not up to date: {state[0]}" if state else None
