"""One sequence of steps on a lab of its own, until the first fault."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from random import Random
from tempfile import TemporaryFile
from xml.etree.ElementTree import tostring

from lab import Lab
from lab.pace import DOMAINS, ENDLESS_MIB_PER_S, UNLIMITED_MIB_PER_S
from lab.reset import REPLACE
from search.oracle import find_faults, observe, read_log
from search.steps import (
    ABANDONED,
    COLLEAGUE,
    CONSENT,
    FAILING,
    HAND,
    MISHAPS,
    RACED,
    do_by_hand,
    draw_steps,
    is_copying,
    set_speed,
)
from search.traits import DAMPEN_S, configure, draw_traits, other_resources
from support.paths import PROGRAM
from support.plans import warned_of
from support.waiting import PATIENCE_S

FAILED, REFUSED = 1, 4
OPERATOR = "operator"
ABANDONED_WITHIN_S = 60
RACE_S = 10
NODES = ("alpha", "bravo", "charlie")


@dataclass(frozen=True)
class Script:
    """All that it takes to repeat a trial. As text: `NODES | TRAIT, … | STEP, …`."""

    nodes: int
    traits: tuple[str, ...]
    steps: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.nodes} | {', '.join(self.traits)} | {', '.join(self.steps)}"

    @classmethod
    def parse(cls, text: str) -> Script:
        nodes, traits, steps = (
            tuple(filter(None, map(str.strip, part.split(",")))) for part in text.split("|")
        )
        return cls(int(*nodes), traits, steps)


@dataclass
class Result:
    script: Script
    operations: list[tuple[str, int, str]] = field(default_factory=list)
    """Each command of vmferry, its exit code, and its reason if it gave one."""
    faults: list[str] = field(default_factory=list)
    warned: int = 0
    """How many guests the failed copy of another VM has restarted, as the plan had warned."""
    evidence: str = ""
    """What vmferry and Pacemaker said during the step with the faults."""

    def __str__(self) -> str:
        return "\n".join((*self.faults, f"  make test-search REPLAY='{self.script}'"))


def search(seed: int, operations: int, program: Path = PROGRAM, mishaps: bool = False) -> Result:
    random = Random(seed)
    nodes = NODES[: random.choice((2, 3))]
    traits = draw_traits(random, nodes)
    with _begin(Script(len(nodes), tuple(traits)), program) as trial:
        steps = draw_steps(
            random, nodes, other_resources(traits), lambda: trial.state, mishaps=mishaps
        )
        while len(trial.result.operations) < operations and not trial.result.faults:
            trial.take(next(steps))
        return trial.result


def replay(script: Script, program: Path = PROGRAM) -> Result:
    with _begin(replace(script, steps=()), program) as trial:
        for step in script.steps:
            if not trial.result.faults:
                trial.take(step)
        return trial.result


def shorten(result: Result, program: Path) -> Result:
    """The same fault with only the last steps, and without the traits that it does not need."""

    def retry(**parts: Sequence[str]) -> Result | None:
        shorter = replay(replace(result.script, **parts), program)
        return shorter if set(shorter.faults) & set(result.faults) else None

    steps = result.script.steps
    tails = (retry(steps=steps[-count:]) for count in (1, 2, 3, 6) if count < len(steps))
    result = next(filter(None, tails), result)
    for trait in result.script.traits:
        result = retry(traits=tuple(t for t in result.script.traits if t != trait)) or result
    return result


@contextmanager
def _begin(script: Script, program: Path) -> Iterator[_Trial]:
    with Lab.up(script.nodes, base=f"search-{os.getpid()}", owner=os.getpid()) as lab:
        lab.enter_network()
        lab.wait_guests()
        for node in lab.nodes:  # the nodes have no ping, and the agent only needs its exit code
            lab.run(node, "ln", "-sf", "/bin/true", "/usr/bin/ping")
        configuration = lab.cib().find("configuration")
        configure(configuration, script.traits)
        lab.cluster.ask(*REPLACE, stdin=tostring(configuration, encoding="unicode"))
        yield _Trial(lab, script, program)


@dataclass
class _Call:
    """A command of vmferry. Its code and output are there once it has ended."""

    words: Sequence[str]
    process: subprocess.Popen[bytes]
    stdout: str = ""
    stderr: str = ""

    @property
    def code(self) -> int:
        return self.process.returncode

    @property
    def documents(self) -> list[dict]:
        return [json.loads(line) for line in self.stdout.split("\n")[:-1]]

    @property
    def plans(self) -> list[dict]:
        return [each for each in self.documents if each["event"] == "plan"]

    @property
    def reason(self) -> str:
        return self.documents[-1].get("reason", "") if self.documents else self.stderr.strip()


class _Trial:
    def __init__(self, lab: Lab, script: Script, program: Path) -> None:
        self._lab, self._program = lab, program
        self._quiet_s = 0.3 + DAMPEN_S * ("ping" in other_resources(script.traits))
        self._log = lab.base / "vmferry.log"
        self.result = Result(script)
        self._wait_idle()
        self.state = observe(lab)

    def take(self, step: str) -> None:
        lab, result, before = self._lab, self.result, self.state
        result.script = replace(result.script, steps=(*result.script.steps, step))
        if step.startswith(HAND):
            if not do_by_hand(lab, step, before, self._is_idle):
                self._wait_idle()
            self.state = observe(lab)
            return
        logged = {node: len(read_log(lab, node)) for node in lab.nodes}
        printed = lab.consoles.sizes()
        self._log.write_text("")
        first, *rest = words = step.split()
        if first in MISHAPS:
            calls = self._run_with_mishap(first, rest[0], rest[1:])
        else:
            calls = [self._run(rest, COLLEAGUE) if first == COLLEAGUE else self._run(words)]
        main = calls[0]
        result.operations.append((step, main.code, main.reason))
        failed = first == FAILING or any(call.words[0] == "abort" for call in calls[1:])
        for vm in dict.fromkeys(re.findall(r"(\w+) stays blocked", main.reason) if failed else ()):
            calls.append(self._run(["abort", vm, CONSENT]))  # as it advises
        consent = {vm for call in calls for vm in _read_consent(call)}
        plans = (plan for call in calls if failed and call.code != REFUSED for plan in call.plans)
        warned = {vm for plan in plans for vm in warned_of(plan, rest[0])} - consent
        if main.words[0] == "abort":
            set_speed(lab, main.words[1], UNLIMITED_MIB_PER_S)
            if main.code == REFUSED:  # the move by hand goes on, with all its effects
                consent = set(before.boot_ids)
        self._wait_idle()
        self.state = observe(lab)
        result.warned += sum(
            before.boot_ids.get(vm) != self.state.boot_ids.get(vm) for vm in warned
        )
        consent |= warned
        result.faults += find_faults(before, self.state, main.words[0], consent, failed=failed)
        result.faults += (f"two guests of {vm} ran" for vm in lab.consoles.ran_twice(printed))
        for call in calls:
            is_usual = call.code in (0, FAILED, REFUSED) or (first in MISHAPS and call.code < 0)
            if not is_usual or "bug in vmferry" in call.stderr:
                result.faults.append(f"exit code {call.code}: {call.reason}")
        if result.faults:
            said = (text for call in calls for text in (call.stdout, call.stderr))
            logs = (read_log(lab, node)[start:] for node, start in logged.items())
            result.evidence = "\n".join((*said, self._log.read_text(), *logs))

    def _run_with_mishap(self, mishap: str, vm: str, words: Sequence[str]) -> list[_Call]:
        """The command, and those that follow from the mishap. It needs a copy of the VM."""
        lab, before = self._lab, self.state
        consent = [CONSENT] * (CONSENT in words)
        commands = " ".join(word for word in words if word != CONSENT).split(" & ")
        own, *other = ([*command.split(), *consent] for command in commands)
        calls = []
        set_speed(lab, vm, ENDLESS_MIB_PER_S)
        with ExitStack() as running:
            calls.append(call := running.enter_context(self._start(own)))
            lab.wait(
                lambda: call.process.poll() is not None or is_copying(lab, vm, before),
                3 * PATIENCE_S,
                f"the copy of {vm}",
            )
            if call.process.poll() is not None:
                pass
            elif mishap == FAILING:
                lab.run(before.processes[vm][0], "virsh", "domjobabort", DOMAINS[vm], check=False)
            elif mishap == RACED:
                calls.append(running.enter_context(self._start(*other, COLLEAGUE)))
                with suppress(subprocess.TimeoutExpired):  # it may wait for the copy
                    calls[-1].process.wait(RACE_S)
            else:
                call.process.kill()
            set_speed(lab, vm, UNLIMITED_MIB_PER_S)
        set_speed(lab, vm, UNLIMITED_MIB_PER_S)  # the end of a job may have restored the old limit
        if call.code == -signal.SIGKILL:
            calls += self._take_back(vm, consent, without_journal=mishap == ABANDONED)
        return calls

    def _take_back(self, vm: str, consent: Sequence[str], *, without_journal: bool) -> list[_Call]:
        """`clear` for each VM that has something left."""
        self._wait_idle()
        if not without_journal:
            return [self._run(["clear", vm, *consent])]
        shutil.rmtree(self._lab.base / OPERATOR)
        calls, end = [], time.monotonic() + ABANDONED_WITHIN_S
        while time.monotonic() < end:
            left = {owner for owner, *_ in observe(self._lab).settings - self.state.settings}
            if not (vms := sorted(left & DOMAINS.keys())):
                break
            calls += (self._run(["clear", name, *consent], COLLEAGUE) for name in vms)
        return calls

    def _run(self, words: Sequence[str], who: str = OPERATOR) -> _Call:
        with self._start(words, who) as call:
            return call

    @contextmanager
    def _start(self, words: Sequence[str], who: str = OPERATOR) -> Iterator[_Call]:
        """The block ends when the command has."""
        login = ("--host", "alpha", *self._lab.login_options)
        with TemporaryFile("w+") as stdout, TemporaryFile("w+") as stderr:
            process = subprocess.Popen(
                (self._program, *login, *words, "--yes", "--json", "--log", self._log),
                env={"PATH": os.environ["PATH"], "HOME": str(self._lab.base / who)},
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
            )
            call = _Call(words, process)
            try:
                yield call
                process.wait(3 * PATIENCE_S)
            finally:
                process.kill()
            stdout.seek(0)
            stderr.seek(0)
            call.stdout, call.stderr = stdout.read(), stderr.read()

    def _wait_idle(self) -> None:
        self._lab.wait(self._is_idle, PATIENCE_S, f"the cluster is idle: {self.result.script}")

    def _is_idle(self) -> bool:
        """The DC rests, and no attribute is still on its way. Blocked actions may remain."""
        ask = self._lab.cluster.ask
        version = ask("cibadmin", "--query", "--no-children")
        time.sleep(self._quiet_s)
        dc = self._lab.crm_mon().find("summary/current_dc").get("name")
        resting = dc is not None and "S_IDLE" in ask("crmadmin", "--status", dc)
        return resting and ask("cibadmin", "--query", "--no-children") == version


def _read_consent(call: _Call) -> set[str]:
    """The guest that the command is to stop; with `CONSENT` also those that the plan names."""
    if call.code == REFUSED:
        return set()
    words = call.words
    consent = {words[1]} if words[0] in ("stop", "restart") else set()
    for plan in call.plans:
        if CONSENT in words:
            consent.update(plan.get("stopped", ()), plan.get("reboots", ()))
            if words[0] == "evacuate":
                consent.update(vm["vm"] for vm in plan["vms"] if vm["fate"].startswith("is "))
    return consent
