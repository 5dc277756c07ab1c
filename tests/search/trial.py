"""One sequence of steps on a lab of its own, until the first fault."""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from random import Random
from xml.etree.ElementTree import tostring

from lab import Lab
from lab.pace import UNLIMITED_MIB_PER_S
from lab.reset import REPLACE
from search.oracle import find_faults, observe, read_log
from search.steps import CONSENT, HAND, do_by_hand, draw_steps, set_speed
from search.traits import DAMPEN_S, configure, draw_traits, other_resources
from support.paths import PROGRAM
from support.waiting import PATIENCE_S

FAILED, REFUSED = 1, 4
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
    evidence: str = ""
    """What vmferry and Pacemaker said during the step with the faults."""

    def __str__(self) -> str:
        return "\n".join((*self.faults, f"  make test-search REPLAY='{self.script}'"))


def search(seed: int, operations: int, program: Path = PROGRAM) -> Result:
    random = Random(seed)
    nodes = NODES[: random.choice((2, 3))]
    traits = draw_traits(random, nodes)
    with _begin(Script(len(nodes), tuple(traits)), program) as trial:
        steps = draw_steps(random, nodes, other_resources(traits), lambda: trial.state)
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
        words = step.split()
        done = self._run(words)
        documents = [json.loads(line) for line in done.stdout.splitlines()]
        reason = documents[-1].get("reason", "") if documents else done.stderr.strip()
        result.operations.append((step, done.returncode, reason))
        consent = set() if done.returncode == REFUSED else _read_consent(words, documents)
        if words[0] == "abort":
            set_speed(lab, words[1], UNLIMITED_MIB_PER_S)
            if done.returncode == REFUSED:  # the move by hand goes on, with all its effects
                consent = set(before.boot_ids)
        self._wait_idle()
        self.state = observe(lab)
        result.faults += find_faults(before, self.state, words[0], consent)
        result.faults += (f"two guests of {vm} ran" for vm in lab.consoles.ran_twice(printed))
        if done.returncode not in (0, FAILED, REFUSED) or "bug in vmferry" in done.stderr:
            result.faults.append(f"exit code {done.returncode}: {reason}")
        if result.faults:
            logs = (read_log(lab, node)[start:] for node, start in logged.items())
            result.evidence = "\n".join((done.stdout, done.stderr, self._log.read_text(), *logs))

    def _run(self, words: Sequence[str]) -> subprocess.CompletedProcess[str]:
        self._log.write_text("")
        login = ("--host", "alpha", "--ssh-config", self._lab.ssh_config)
        return subprocess.run(
            (self._program, *login, *words, "--yes", "--json", "--log", self._log),
            env={"PATH": os.environ["PATH"], "HOME": str(self._lab.base / "home")},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=3 * PATIENCE_S,
        )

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


def _read_consent(words: Sequence[str], documents: Sequence[dict]) -> set[str]:
    """The guest that the command is to stop; with `CONSENT` also those that the plan names."""
    consent = {words[1]} if words[0] in ("stop", "restart") else set()
    for plan in documents:
        if CONSENT in words and plan["event"] == "plan":
            consent.update(plan.get("stopped", ()), plan.get("reboots", ()))
            if words[0] == "evacuate":
                consent.update(vm["vm"] for vm in plan["vms"] if vm["fate"].startswith("is "))
    return consent
