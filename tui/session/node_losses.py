"""Keeps an answer to the question whether the cluster would survive the failure of a node."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable
from types import ModuleType

from backends.analysis.prediction_cache_key import deciding_state
from backends.model.cluster import Cluster, NodeState
from backends.model.errors import VmferryError
from backends.model.node_loss import Audit
from tui.session.action_runner import ActionRunner

GROUP = "audit"
REST_FACTOR = 100.0
"""The pause after an audit, as a multiple of the time that it took: it costs 1 % of a core."""
AT_ONCE = 3
"""So many audits need no pause between them, if there was none for long. An act, its end and what
follows are then seen at once."""


class AuditService:
    """Asks again only if the configuration, a node's state or the place of a VM has changed."""

    def __init__(
        self, runner: ActionRunner, monotonic: Callable[[], float] = time.monotonic
    ) -> None:
        self._runner = runner
        self._monotonic = monotonic
        self._audit: Audit | None = None
        self._ready = False
        self._asked: object = None
        """What the scheduler was last asked about; it may not have answered yet."""
        self._answered: object = None
        """What the answer belongs to."""
        self._nodes: list[tuple[str, NodeState]] = []
        self._asking = False
        self._next_at: deque[float] = deque([0.0] * AT_ONCE, maxlen=AT_ONCE)
        """When each of the next audits may begin."""

    @property
    def audit(self) -> Audit | None:
        """The answer for the cluster as it is now; `None` if there is none yet, or if the scheduler
        cannot be asked."""
        stale = self._runner.backend.cluster.stale_pacemaker() is not None
        return None if stale or self.is_outdated else self._audit

    @property
    def is_outdated(self) -> bool:
        """Whether the cluster has changed since the last answer. While something migrates, only a
        change of a node counts."""
        cluster = self._runner.backend.cluster
        if self._audit is None:
            return False
        if [(node.name, node.state) for node in cluster.nodes] != self._nodes:
            return True
        return not cluster.migrations and deciding_state(cluster) != self._answered

    def begin(self) -> None:
        """Ask from now on. Before, the first board and the doctor have precedence."""
        if not self._ready:
            self._ready = True
            self.follow(self._runner.backend.cluster)

    def follow(self, cluster: Cluster) -> None:
        """Ask again if necessary and the pause is over. While something migrates, the answer would
        soon be another."""
        if not self._ready or self._asking or self._monotonic() < self._next_at[0]:
            return
        if cluster.history_position or cluster.migrations or cluster.stale_pacemaker():
            return
        if deciding_state(cluster) != self._asked:
            self._asking = True
            self._runner.ui.run_in_background(GROUP, self._ask)

    async def _ask(self) -> None:
        began, backend = self._monotonic(), self._runner.backend
        cluster = backend.cluster
        self._asked = deciding_state(cluster)
        nodes = [(node.name, node.state) for node in cluster.nodes]
        try:
            workflow = await asyncio.to_thread(_load)
            audit = await workflow.audit(backend)
            self._answered, self._nodes = self._asked, nodes
            self._take(audit)
            if not audit.is_survived:
                self._take(await workflow.with_authors(backend, audit))
        except VmferryError:
            self._take(None)  # the command `audit` says why
        finally:
            self._asking = False
            ended = self._monotonic()
            self._next_at.append(max(ended, self._next_at[-1]) + REST_FACTOR * (ended - began))

    def _take(self, audit: Audit | None) -> None:
        self._audit = audit
        self._runner.ui.redraw()


def _load() -> ModuleType:
    """Imported late: the first board does not wait for it."""
    from backends.workflows import audit_node_losses

    return audit_node_losses
