"""A lab behind a UPS: its battery runs out on time, and nobody types anything."""

from __future__ import annotations

import os
import time
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from lab import VM, Lab, power
from lab.program import ON_NODE, install_program
from lab.system import spawn
from support.engine.aftermath import configuration
from support.engine.guest_witness import list_qemus, list_started_twice, read_boots
from support.waiting import PATIENCE_S

BATTERY_S = 90
SHUTDOWN_S = 4
"""What a guest needs. One that is off at once would hide a node that powers off too early."""
STARTED = "the unit has succeeded"
FAILED = "the unit has failed"
UNIT = f"""
echo $$ >/run/start-unit.pid
until "$@"; do echo "{FAILED} with $?"; sleep 10; done
rm /run/start-unit.pid
echo {STARTED}
"""
"""Stands in for vmferry-start.service."""
HOOK = """
if unit=$(cat /run/start-unit.pid 2>/dev/null); then
  kill -- "-$unit"
  while kill -0 -- "-$unit" 2>/dev/null; do sleep 0.1; done
fi
"$@"
echo "vmferry has ended with $?"
systemctl poweroff
"""
"""Stands in for the hook that the UPS software calls."""
SHOW_MEMBERSHIP = """
pgrep -l 'corosync|pacemaker'; timeout 5 corosync-quorumtool -l
grep -E '(notice|warning|error|crit):' /var/log/pacemaker/pacemaker.log | tail -n 60
"""
WITH_TIMES = (
    """exec > >(trap '' TERM; while read -r; do printf '%(%T)T %s\\n' -1 "$REPLY"; done) 2>&1"""
)


@contextmanager
def behind_ups(vms: Sequence[VM], stacks: Sequence[str] = (), nodes: int = 3) -> Iterator[Ups]:
    """Build a lab whose nodes start the cluster at boot. A failed test shows what vmferry said."""
    pid = os.getpid()
    with Lab.up(nodes, f"ups-{pid}", owner=pid, fleet=vms, stacks=stacks) as lab:
        power.install_systemctl(lab)
        for node in lab.nodes:
            install_program(lab.members[node].root)
            lab.run(node, "systemctl", "enable", *power.CLUSTER_UNITS)
            # The first such call is so slow that it looks like a hang.
            lab.run(node, "virsh", "version; domstats")
        lab.wait_guests()
        ups = Ups(lab)
        try:
            yield ups
        finally:
            for log in ups.logs:
                print(f"--- {log.stem}\n{log.read_text()}")  # noqa: T201
            for node in power.list_powered(lab):
                state = lab.run(node, "sh", "-c", SHOW_MEMBERSHIP, check=False)
                print(f"--- Pacemaker on {node}\n{state}")  # noqa: T201


class Ups:
    """Fails and restores the power of a lab, and checks what that does to the guests."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.logs: list[Path] = []
        self._units: dict[str, Path] = {}
        self._excused: set[Path] = set()
        self._crashed: set[tuple[str, bytes]] = set()
        self._qemus: list[tuple[str, str]] = []
        self._configuration: list[str] = []

    def sh(self, node: str, script: str) -> str:
        return self.lab.run(node, "sh", "-ec", script)

    def settle(self) -> None:
        self.lab.wait(self.lab.cluster.is_idle, PATIENCE_S, "the cluster is idle")

    def remember(self) -> None:
        """Note the guests and the configuration that have to come back."""
        self.settle()
        self._qemus = list_qemus(self.lab)
        self._configuration = configuration(self.lab)

    def run_down(
        self,
        *,
        hooks: Sequence[str] = (),
        battery_s: int = BATTERY_S,
        crashed: Collection[str] = (),
    ) -> str:
        """Call the hook on these nodes or on all, and cut the power when the battery is empty.

        Assert that the nodes were off by then, and that all guests but the `crashed` ones had shut
        down. Return what vmferry has said.
        """
        lab, began = self.lab, time.monotonic()
        words = ("shutdown-cluster", "--until=nodes", f"--within={battery_s}s", "--yes")
        logs = [self._spawn(node, HOOK, words) for node in hooks or power.list_powered(lab)]
        while (still_on := power.list_powered(lab)) and time.monotonic() < began + battery_s:
            time.sleep(0.1)
        print(f"on battery for {time.monotonic() - began:.0f} of {battery_s} s")  # noqa: T201
        found = self.cut_power()
        assert found == sorted(crashed), f"ended without a shutdown: {found}"
        assert not still_on, f"still on when the battery was empty: {still_on}"
        said = "".join(log.read_text() for log in logs)
        assert "Traceback" not in said
        return said

    def cut_power(self) -> list[str]:
        """Cut the power now. Return the guests that have crashed since it was last cut."""
        power.cut_power(self.lab)
        self._units.clear()
        self._assert_none_ran_twice()
        boots = self._list_unfinished_boots()
        self._crashed |= boots
        return sorted(guest for guest, _ in boots)

    def restore_power(
        self, *nodes: str, options: Sequence[str] = (), may_fail: bool = False
    ) -> None:
        """Boot these nodes or all. `may_fail`: whether their start units may need a restart."""

        def boot(node: str) -> None:
            power.boot(self.lab, node)
            words = ("start-cluster", "--at-boot", "--yes", *options)
            self._units[node] = self._spawn(node, UNIT, words)
            if may_fail:
                self._excused.add(self._units[node])

        with ThreadPoolExecutor(len(self.lab.nodes)) as pool:
            list(pool.map(boot, nodes or self.lab.nodes))

    def wait_for_units(self) -> None:
        def have_succeeded() -> bool:
            return all(STARTED in log.read_text() for log in self._units.values())

        self.lab.wait(have_succeeded, PATIENCE_S, "all start units have succeeded")
        for log in set(self._units.values()) - self._excused:
            assert FAILED not in log.read_text(), f"{log.stem} needed a restart"

    def assert_guests_are_back(self, *, moved: Collection[str] = ()) -> None:
        """Assert that the remembered guests run once each, and in place unless `moved`."""
        self.wait_for_units()
        self.settle()
        qemus, guests = list_qemus(self.lab), [guest for guest, _ in self._qemus]
        assert [guest for guest, _ in qemus] == guests, f"{qemus} run instead of {self._qemus}"
        away = {guest for guest, _ in set(qemus) - set(self._qemus)}
        assert away <= set(moved), f"{qemus} run instead of {self._qemus}"
        self.lab.consoles.wait_all({guest: self.lab.guest(guest) for guest in guests})
        unfinished = sorted(guest for guest, _ in self._list_unfinished_boots())
        assert unfinished == guests, f"a guest has crashed during the start: {unfinished}"
        self._assert_none_ran_twice()

    def assert_all_is_back(
        self, *, moved: Collection[str] = (), fenced: Collection[str] = ()
    ) -> None:
        """Assert that guests, nodes and configuration are as remembered."""
        lab = self.lab
        self.assert_guests_are_back(moved=moved)
        assert set(power.list_fenced(lab)) == set(fenced), f"fenced: {power.list_fenced(lab)}"
        lab.wait_online()
        changed = set(configuration(lab)) ^ set(self._configuration)
        assert not changed, f"the configuration has changed: {changed}"
        for node in lab.nodes:
            enabled = power.list_enabled(lab, node)
            assert enabled == list(power.CLUSTER_UNITS), f"only {enabled} enabled on {node}"

    def _list_unfinished_boots(self) -> set[tuple[str, bytes]]:
        boots = read_boots(self.lab)
        return {boot for boot, has_shut_down in boots.items() if not has_shut_down} - self._crashed

    def _assert_none_ran_twice(self) -> None:
        twice = list_started_twice(self.lab)
        assert not twice, f"started twice: {twice}"

    def _spawn(self, node: str, script: str, words: Sequence[str]) -> Path:
        log = self.lab.base / f"{words[0]}-on-{node}-{len(self.logs)}.log"
        self.logs.append(log)
        shell = ("setsid", "bash", "-c", WITH_TIMES + script, "bash")
        spawn(*self.lab.members[node].command(*shell, ON_NODE, *words), log=log)
        return log
