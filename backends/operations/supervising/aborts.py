"""Tell which of an operation's migrations vmferry has aborted.

The journal has each abort, also one that the operator has sent from another terminal.
"""

from __future__ import annotations

import math
import time

from backends.journal.authorship import was_aborted
from backends.journal.store import Journal
from backends.model.cluster import Cluster, Phase


class Aborts:
    """Notes when each VM's latest migration has run, by this machine's clock."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        self._seen_at = 0.0
        self._periods: dict[str, tuple[str, float, float]] = {}
        """The source of each migration, its beginning and its end."""

    def observe(self, cluster: Cluster) -> None:
        """Update the periods with a new cluster state."""
        now = time.time()
        for migration in cluster.migrations:
            _, _, ended = self._periods.get(migration.vm, ("", 0.0, 0.0))
            if migration.phase is Phase.COPYING and ended != math.inf:
                self._periods[migration.vm] = migration.source, self._seen_at or now, math.inf
        for vm, (source, began, ended) in self._periods.items():
            if ended == math.inf and cluster.migration(vm) is None:
                self._periods[vm] = source, began, now
        self._seen_at = now

    def has_hit(self, cluster: Cluster, name: str) -> bool:
        """Return whether the VM's latest migration was aborted while it ran. A later abort only
        ends the job of a migration that has failed by itself."""
        vm = cluster.vm(name)
        if vm is None or name not in self._periods:
            return False
        source, began, ended = self._periods[vm.id]
        sent = self._journal.notes(cluster)
        return was_aborted(vm.domain or vm.id, source, began, ended, sent)
