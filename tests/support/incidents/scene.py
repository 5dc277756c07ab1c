"""A lab with fresh records, and the actions and faults that cause the incidents."""

from __future__ import annotations

import json
import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from backends.history.inputs.pe_files import DIRECTORY
from cluster.live.test_command_line import vmferry
from lab import Lab
from lab.reset import ADD
from lab.system import call
from support.incidents.guest_watch import GuestWatch
from support.incidents.saved_incident import keep
from support.incidents.truth import NEAR_S, Answer, Truth, errors_s, outages_in

KEPT = "VMFERRY_KEEP_INCIDENTS"
"""Names a directory that gets what each incident left behind; see tests/samples/incidents."""
LONG_S = 180.0


@dataclass(frozen=True, slots=True)
class Scene:
    lab: Lab
    state: Path
    guests: GuestWatch

    def begin(self, **timeouts_s: int) -> None:
        """Let the record begin now, whatever happened before. Timeouts are of "VM_operation"."""
        for name, seconds in timeouts_s.items():
            operation = f'<op id="{name.replace("_", "-", 1)}" timeout="{seconds}s"/>'
            self.lab.cluster.ask("cibadmin", "--modify", "--xml-text", operation)
        self.lab.cluster.ask("crm_attribute", "--name", "cluster-recheck-interval", "--delete")
        self.rest()
        for node in self.lab.nodes:
            self.lab.run(node, "sh", "-c", f"rm -f {DIRECTORY}/pe-*.bz2")
        stamp = ("crm_attribute", "--type", "crm_config", "--name", "record", "--update")
        self.lab.cluster.ask(*stamp, time.time_ns())
        self.until(self._has_begun, "the first decision on record")
        self.rest()
        self.guests.begin()

    def configure(self, section: str, xml: str) -> None:
        """Add to a section of the configuration, or change what has the same id there."""
        self.lab.cluster.ask(*ADD, f"<{section}>{xml}</{section}>")

    def option(self, name: str, value: str) -> None:
        self.lab.cluster.ask("crm_attribute", "--name", name, "--update", value)

    def meta(self, resource: str, name: str, value: str) -> None:
        words = ("--meta", "--set-parameter", name, "--parameter-value", value)
        self.lab.cluster.ask("crm_resource", "--resource", resource, *words)

    def monitor_often(self, resource: str) -> None:
        often = f'<op id="{resource}-monitor" interval="8s"/>'
        self.lab.cluster.ask("cibadmin", "--modify", "--xml-text", often)

    def _has_begun(self) -> bool:
        list_ = f"ls {DIRECTORY}/pe-*.bz2"
        return any(self.lab.run(n, "sh", "-c", list_, check=False) for n in self.lab.nodes)

    def until(self, predicate: Callable[[], object], what: str) -> None:
        self.lab.wait(predicate, LONG_S, what)

    def rest(self) -> None:
        self.until(self.lab.cluster.is_idle, "nothing is under way any more")

    def move(self, vm: str, node: str, by: str) -> None:
        """A colleague on another node moves a VM."""
        self.lab.run(by, "crm_resource", "--move", "--resource", vm, "--node", node)

    def copying(self, vm: str, source: str) -> None:
        """Wait for the middle of its copy."""

        def runs() -> bool:
            job = self.lab.run(source, "virsh", "domjobinfo", vm, check=False)
            return "Data processed" in job

        self.until(runs, f"{vm} is copied from {source}")

    def rebooted(self, vm: str, boots: int) -> None:
        self.until(lambda: self.lab.guest(vm).boots > boots, f"the guest of {vm} boots anew")

    @contextmanager
    def rebooting(self, vm: str) -> Iterator[None]:
        """Wait afterwards until the guest has booted anew, and the cluster is at rest."""
        boots = self.lab.guest(vm).boots
        yield
        self.rebooted(vm, boots)
        self.rest()

    def is_lost(self, node: str) -> bool:
        """Whether the others have noticed, and fenced it."""
        return self.lab.members[node].init_pid is None and not self._online(node)

    def _online(self, node: str) -> bool:
        status = self.lab.crm_mon().find(f"./nodes/node[@name='{node}']")
        return status is not None and (
            status.get("online") == "true" or status.get("unclean") == "true"
        )

    def back(self, node: str) -> None:
        """Give a node its power again; for now nothing returns to it."""
        self.lab.run(self._standing()[0], "crm_standby", "--node", node, "--update", "on")
        self.lab.start(node)
        self.lab.wait_online()
        self.rest()

    def dc(self) -> str:
        current = self.lab.crm_mon().find("summary/current_dc")
        assert current is not None
        return current.get("name", "")

    @contextmanager
    def rule(self, node: str, *words: str) -> Iterator[None]:
        """A rule of a node's packet filter, as long as it has power."""
        pid = self.lab.members[node].init_pid
        inside = ("nsenter", f"--target={pid}", "--net", "iptables", "--wait")
        call(*inside, "--append", *words)
        try:
            yield
        finally:
            call(*inside, "--delete", *words, check=False)

    def judge(self, truth: Truth) -> None:
        """The outages of all guests must be right to a second. Cause, object and who must be right
        also without the nodes' logs."""
        seen = self.guests.outages()
        self._keep(truth)
        answer, told = self.why(truth.subject), outages_in(self._ask("since", "-1h"))
        errors = errors_s(told, seen)
        sys.stdout.write(f"{answer['summary']}\ntold too late, in seconds: {errors}\n")
        objections = [*truth.objections(answer), *truth.objections_to_words(answer)]
        objections += [f"{what}: {s:+} s" for what, s in errors.items() if abs(s) > NEAR_S]
        if answer["outage"] not in ([e for e in told if e["vm"] == truth.subject] or [None]):
            objections.append("why and since tell different outages")
        assert not objections, "\n".join([*objections, json.dumps(answer, ensure_ascii=False)])
        for node in self._standing():
            self.lab.run(node, "sh", "-c", "find /var/log -type f -exec truncate -s 0 {} +")
        answer = self.why(truth.subject)
        assert not truth.objections(answer), f"without logs: {answer}"

    def why(self, subject: str) -> Answer:
        return self._ask("why", subject)

    def _ask(self, *words: str) -> Answer:
        done = vmferry(self.lab, *words, "--json", state=self.state, host=self._standing()[0])
        assert done.returncode == 0, done.stderr
        answer: Answer = json.loads(done.stdout)
        return answer

    def _standing(self) -> list[str]:
        return [node for node in self.lab.nodes if self.lab.members[node].init_pid]

    def _keep(self, truth: Truth) -> None:
        if (directory := os.environ.get(KEPT)) is not None:
            test = os.environ["PYTEST_CURRENT_TEST"].rpartition("::")[2].partition("[")[0]
            file = Path(directory) / f"{test.removeprefix('test_')}.tar.xz"
            keep(self.lab, self._standing(), truth, file, time.time())
