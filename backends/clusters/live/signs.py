"""Signs of life of running operations: private node attributes, which never reach the CIB.

The value is the time by the clock of the node that took it, or 0 once the operation has ended and
has left records. If it has left none, the attribute is deleted.
Nothing waits for such a sign, so a vmferry that has died blocks nobody.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Awaitable, Callable, Collection, Mapping
from contextlib import suppress

from backends.analysis.power.state import is_pacemaker_silent
from backends.clusters.ssh import Host
from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from backends.model.power import POWER_RUNS
from backends.model.record import ABANDONED_AFTER_S, SIGN_EVERY_S, Life, sign_name
from backends.model.replace import replace

_GIVE = 'exec attrd_updater --private --name "$1" --update "${2:-$(date +%s)}"'
_DELETE = 'exec attrd_updater --private --name "$1" --delete'
_ASK = r"""
command -v attrd_updater >/dev/null || PATH=$PATH:/usr/sbin
command -v attrd_updater >/dev/null || exit
date +%s
for name; do
    attrd_updater --query --all --name "$name" 2>/dev/null
    case $? in 0 | 78 | 105) ;; *) exit 1 ;; esac
done
"""
"""78, or 105 in older releases, says that there is no such attribute. All else is no answer."""
_SIGN = re.compile(r'^name="([^"]*)" host="([^"]*)" value="(\d{1,20})"', re.MULTILINE)


class Signs:
    """Gives this vmferry's signs, and follows those of the operations that have records.
    `queried`: the node that is asked for Pacemaker. `host_of`: any node by its name."""

    def __init__(
        self,
        queried: Callable[[], Awaitable[Host]],
        host_of: Callable[[str], Host],
        on_change: Callable[[], None],
    ) -> None:
        self._queried = queried
        self._host_of = host_of
        self._on_change = on_change
        self._own: dict[str, Life] = {}
        self._others: Mapping[str, Life] = {}
        self._wanted: Collection[str] = ()
        self._is_due = asyncio.Event()
        self._recorded: Collection[str] | None = None
        """The operations that have records; `None` if the cluster state is not current."""
        self._is_pacemaker_silent = False
        self._unsent: set[str] = set()
        """The heartbeats that are due as soon as Pacemaker answers again."""
        self._last_seen: dict[str, tuple[str, float]] = {}
        """By operation, the node that had its last fresh heartbeat, and when that was read."""

    @property
    def is_giving(self) -> bool:
        """Whether an operation of this vmferry is running."""
        return bool(self._own)

    async def give(self, run: str, *, is_running: bool) -> None:
        is_new = run not in self._own
        self._own[run] = Life.RUNNING
        if is_new and run in POWER_RUNS:
            self._on_change()
        if not is_running:
            del self._own[run]
            self._others = {**self._others, run: Life.ABANDONED}
            self._on_change()
        if run in POWER_RUNS and self._is_pacemaker_silent:
            self._unsent.add(run)
            return  # These go on while Pacemaker is stopped, and must not wait for it.
        is_needed = is_running or self._recorded is None or run in self._recorded
        script = _GIVE if is_needed else _DELETE
        argv = ("sh", "-c", script, "vmferry", sign_name(run), "" if is_running else "0")
        await (await self._queried()).run(argv)

    def add_to(self, cluster: Cluster) -> Cluster:
        """Return the cluster with the life of each record, and of a shutdown or a start."""
        runs = {each.run for each in cluster.records}
        self._is_pacemaker_silent = is_pacemaker_silent(cluster)
        if self._unsent and not self._is_pacemaker_silent:
            self._is_due.set()
        if cluster.shutdown and not self._is_pacemaker_silent:
            runs.update(POWER_RUNS)
        else:
            self._others = {r: life for r, life in self._others.items() if r not in POWER_RUNS}
        self._recorded = runs if cluster.stale_pacemaker() is None else None
        self._wanted = sorted(runs - self._own.keys())
        if not cluster.records and not cluster.shutdown:
            return cluster
        if self._wanted and not self._others.keys() >= {*self._wanted}:
            self._is_due.set()
        lives = {**self._others, **self._own}
        records = (replace(r, life=lives.get(r.run, Life.NOT_ASKED)) for r in cluster.records)
        running = tuple(run for run in POWER_RUNS if lives.get(run) is Life.RUNNING)
        is_asking = not running and any(run in runs and run not in lives for run in POWER_RUNS)
        return replace(cluster, records=tuple(records), power_runs=None if is_asking else running)

    async def follow(self) -> None:
        """Until it is cancelled."""
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(SIGN_EVERY_S):
                    await self._is_due.wait()
            await self._give_unsent()
            if runs := self._wanted:
                try:
                    self._others = await self._ask(await self._queried(), runs)
                except VmferryError:
                    self._others = dict.fromkeys(runs, Life.UNKNOWN)
                self._is_due.clear()
                self._on_change()
            else:
                self._is_due.clear()

    async def _give_unsent(self) -> None:
        unsent, self._unsent = self._unsent, set()
        for run in unsent:
            if run in self._own:
                with suppress(VmferryError):
                    await self.give(run, is_running=True)

    async def _ask(
        self, host: Host, runs: Collection[str], *, again: bool = True
    ) -> dict[str, Life]:
        answer = await host.run(("sh", "-c", _ASK, "vmferry", *map(sign_name, runs)))
        now, _, text = answer.stdout.decode(errors="replace").partition("\n")
        if answer.exit_status != 0 or not now.isdecimal():
            return dict.fromkeys(runs, Life.UNKNOWN)
        lives = dict.fromkeys(runs, Life.ABANDONED)
        for run in runs:
            signs = [
                (int(at), by) for name, by, at in _SIGN.findall(text) if name == sign_name(run)
            ]
            at, by = max(signs, default=(0, ""))
            if abs(int(now) - at) <= ABANDONED_AFTER_S:
                lives[run] = Life.RUNNING
                self._last_seen[run] = by, time.monotonic()
            elif self._has_just_vanished(run, signs):
                lives[run] = Life.RUNNING
            elif at and again and self._host_of(by) is not host:  # its clock may differ
                with suppress(VmferryError):
                    lives |= await self._ask(self._host_of(by), [run], again=False)
        return lives

    def _has_just_vanished(self, run: str, signs: Collection[tuple[int, str]]) -> bool:
        """Return whether the operation still has time to send its heartbeat through another node.
        Pacemaker drops the attributes of a lost node at once."""
        if run not in self._last_seen:
            return False
        node, seen_at = self._last_seen[run]
        is_gone = all(at != 0 and by != node for at, by in signs)
        return is_gone and time.monotonic() - seen_at <= SIGN_EVERY_S + ABANDONED_AFTER_S
