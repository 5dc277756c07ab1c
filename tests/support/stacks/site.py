"""A lab with stacks: vmferry on it, its faults, and judges that use none of vmferry's code."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from backends.doctor.check import Check
from backends.model.findings import Probe
from lab import VM, Lab, LabError, stacks
from lab.cib import domain_xml
from lab.faults import Fault
from support.doctor.pasting import list_steps
from support.paths import PROGRAM
from support.stacks import recorder
from support.storage.recordings import HEALTHY, STORAGE_CHECKS
from support.waiting import PATIENCE_S


@dataclass(frozen=True)
class Site:
    lab: Lab
    home: Path

    def sh(self, node: str, script: str, check: bool = True) -> str:
        """Run a script that may use `lab/files/stacks/common.sh`, and return its output."""
        print(f"{node}# {script}", flush=True)
        return stacks.run(self.lab.members[node], script, check=check)

    @contextmanager
    def fault(self, fault: Fault) -> Iterator[None]:
        try:
            self.sh(fault.node, fault.cause)
            yield
        finally:
            self.sh(fault.node, fault.mend)

    def settle(self) -> None:
        self.lab.wait(self.lab.cluster.is_idle, PATIENCE_S, "the cluster is idle")

    def command(self, *words: str) -> list[str]:
        hosts = (f"--host={node}" for node in self.lab.nodes)
        return [str(PROGRAM), *words, *self.lab.login_options, *hosts]

    @property
    def environment(self) -> dict[str, str]:
        return {"PATH": "/usr/bin:/bin", "HOME": str(self.home), "PYTHONUNBUFFERED": "1"}

    def vmferry(self, *words: str, timeout_s: float = 600) -> subprocess.CompletedProcess[str]:
        """Run the installed program. A failed test shows what it printed."""
        done = self._run(words, timeout_s)
        print(done.stdout, flush=True)
        return done

    def json(self, *words: str) -> Any:
        return json.loads(self.vmferry(*words, "--json").stdout)

    def problems(self, *topics: str) -> list[dict[str, Any]]:
        """Return the doctor's errors, warnings and doubts, of these topics or of all."""
        findings = json.loads(self._run(("doctor", "--json"), 2 * PATIENCE_S).stdout)["findings"]
        findings = [each for each in findings if each["state"] not in ("ok", "not used")]
        for each in findings:
            print("{state}: {topic}: {check} ({node}): {seen}".format_map(each), flush=True)
        return [each for each in findings if not topics or each["topic"] in topics]

    def paste(self, findings: Sequence[dict[str, Any]]) -> None:
        """Apply the advice of these findings as an administrator would."""
        for node, script in list_steps(findings):
            self.sh(node, script)
        self.settle()

    def record(
        self,
        name: str,
        state: str = HEALTHY,
        checks: Sequence[Check] = STORAGE_CHECKS,
        extra: Sequence[Probe] = (),
    ) -> None:
        """Store the nodes' answers for `make test`, if VMFERRY_RECORD is set."""
        if os.environ.get("VMFERRY_RECORD"):
            recorder.record(self.lab, name, state, checks, extra)

    @contextmanager
    def guests_survive(self, *vms: str) -> Iterator[None]:
        """Check that these guests, or all, keep their boot ids and their writes, and go on."""
        names = vms or [vm.name for vm in self.lab.vms]
        boot_ids = {vm: self.lab.guest(vm).boot_id for vm in names}
        lost = {vm: self._count(vm, "DISK lost") for vm in names}
        yield
        for vm in names:
            assert self.writes(vm, PATIENCE_S), f"{vm} does not write any more"
            assert self.lab.guest(vm).boot_id == boot_ids[vm], f"{vm} was restarted"
            assert self._count(vm, "DISK lost") == lost[vm], f"{vm} has lost a write"

    def writes(self, vm: str, within_s: float = 10) -> bool:
        """Return whether the guest completes a write from now on."""
        before = self._count(vm, "DISK kept")
        try:
            return self.lab.wait(lambda: self._count(vm, "DISK kept") > before, within_s, "a write")
        except LabError:
            return False

    def starts(self, vm: str, node: str, timeout_s: int = 20) -> bool:
        """Return whether libvirt starts a twin of the VM on that node. The twin ends at once."""
        twin = stacks.twin(self._find(vm))
        self.lab.run(node, "tee", "/tmp/twin.xml", stdin=domain_xml(twin))
        has_started = self._virsh(node, timeout_s, "create --autodestroy /tmp/twin.xml")
        self.lab.run(node, "timeout", timeout_s, "virsh", "destroy", twin.name, check=False)
        return has_started

    def migrates(self, vm: str, node: str, timeout_s: int = 30) -> bool:
        """Return whether libvirt migrates the guest to that node. It ends up where it was."""
        home = self.lab.wait(lambda: self.lab.where(vm), PATIENCE_S, f"{vm} is Started")
        own = self._find(vm)
        there = f"migrate --live {own.migrate_options} {vm} qemu+{own.transport}://{node}/system"
        with self._in_maintenance(vm):
            has_migrated = self._virsh(home, timeout_s, there)
            if has_migrated:  # back without TLS, which may be broken in that direction
                self.sh(node, f"virsh migrate --live --unsafe {vm} qemu+tcp://{home}/system")
            elif self.sh(home, f"virsh domstate {vm}").strip() == "running":
                self._virsh(node, timeout_s, f"destroy {vm}")  # it may still wait for its disk
        return has_migrated

    @contextmanager
    def _in_maintenance(self, vm: str) -> Iterator[None]:
        meta = ("crm_resource", "--resource", vm, "--meta")
        self.lab.cluster.ask(*meta, "--set-parameter", "maintenance", "--parameter-value", "true")
        try:
            self.settle()
            yield
        finally:
            self.lab.cluster.ask(*meta, "--delete-parameter", "maintenance")
            self.settle()

    def _virsh(self, node: str, timeout_s: int, words: str) -> bool:
        try:
            self.sh(node, f"timeout {timeout_s} virsh {words}")
        except LabError as error:
            print(error, flush=True)
            return False
        return True

    def _run(self, words: Sequence[str], timeout_s: float) -> subprocess.CompletedProcess[str]:
        print("$ vmferry", shlex.join(words), flush=True)
        done = subprocess.run(
            self.command(*words),
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout_s,
        )
        print(f"{done.stderr}exit code {done.returncode}", flush=True)
        return done

    def _find(self, name: str) -> VM:
        return next(vm for vm in self.lab.vms if vm.name == name)

    def _count(self, vm: str, text: str) -> int:
        return self.lab.consoles.path(vm).read_bytes().count(text.encode())
