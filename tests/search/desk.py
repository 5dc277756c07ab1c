"""Runs vmferry on a lab as an operator would, with or without a mishap."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryFile

from lab import Lab
from lab.pace import ENDLESS_MIB_PER_S, SLOW_MIB_PER_S, UNLIMITED_MIB_PER_S
from search.board import evacuate_with_pause
from search.calls import CONSENT, Call, Command
from search.copies import is_copying, set_speed
from search.oracle import Observation, read_roles
from search.spelling import respell
from search.steps import (
    AT_ONCE,
    COLLEAGUE,
    CTRL_C,
    FAILING,
    FAILING_BACK,
    RACED,
)
from support.terminal import Terminal
from support.waiting import PATIENCE_S

OPERATOR = "operator"
RACE_S = 10
_OPTIONS = {
    "check": ("--timeout", f"{PATIENCE_S:.0f}"),
    "report": (),
    **dict.fromkeys(("doctor", "audit", "why", "since"), ("--json",)),
}
"""Those of the commands that change nothing."""


@dataclass(frozen=True)
class Desk:
    lab: Lab
    program: Path
    spelling: Mapping[str, str] = field(default_factory=dict)
    """What the operator types in place of these names of resources."""

    @property
    def log(self) -> Path:
        return self.lab.base / "vmferry.log"

    @property
    def argv(self) -> tuple[str, ...]:
        """The program, and how it logs in."""
        hosts = self.lab.hosts if self.lab.is_site else self.lab.hosts[:1]
        return (str(self.program), *(f"--host={host}" for host in hosts), *self.lab.login_options)

    def environment(self, who: str) -> dict[str, str]:
        return {"PATH": os.environ["PATH"], "HOME": str(self.lab.base / who), "LANG": "C.UTF-8"}

    def run(self, command: Command, who: str = OPERATOR) -> Call:
        with self._start(command, who) as (_, finish):
            return finish()

    def run_slowly(
        self,
        vm: str,
        command: Command,
        before: Observation,
        meanwhile: Callable[[], None],
        mib_per_s: int = SLOW_MIB_PER_S,
    ) -> Call:
        """Call `meanwhile` during the copy of a VM, if that begins."""
        lab = self.lab
        with (
            self._slowed(vm, mib_per_s=mib_per_s) as speed,
            self._start(command) as (process, finish),
        ):
            lab.wait(
                lambda: process.poll() is not None or is_copying(lab, vm, before),
                3 * PATIENCE_S,
                f"the {command.text}",
            )
            if process.poll() is None:
                meanwhile()
            speed(UNLIMITED_MIB_PER_S)
            return finish()

    def evacuate_with_pause(self, node: str, before: Observation) -> str:
        """Return what the board shows in the end."""
        lab, vms = self.lab, before.guests_on(node)

        def set_speeds(mib_per_s: int) -> None:
            for vm in vms:
                set_speed(lab, vm, mib_per_s, (node,))

        def is_any_copying() -> bool:
            return any(is_copying(lab, vm, before) for vm in vms)

        set_speeds(SLOW_MIB_PER_S)
        argv = (*self.argv, f"--log={self.log}")
        with Terminal(argv, self.environment(OPERATOR), columns=140, lines=36) as terminal:
            hurry = partial(set_speeds, UNLIMITED_MIB_PER_S)
            evacuate_with_pause(terminal, node, is_any_copying, hurry)
            return terminal.text

    def run_with_mishap(self, mishap: str, vm: str, text: str, before: Observation) -> list[Call]:
        """Return the call, and that of a colleague who races it."""
        lab = self.lab
        own, _, other = text.partition(" & ")
        if other.endswith(CONSENT):
            own += f" {CONSENT}"
        if vm == AT_ONCE:
            epoch = self._read_epoch()
            has_begun = lambda: self._read_epoch() != epoch  # noqa: E731
        else:
            has_begun = partial(is_copying, lab, vm, before)
        with ExitStack() as running:
            if mishap != FAILING_BACK:
                speed = running.enter_context(self._slowed(vm))
            process, finish = running.enter_context(self._start(Command(own)))
            finishes, failed_copy = [finish], ""
            if mishap == FAILING_BACK:
                before = self._wait_until_away(vm, before, process)
                has_begun = partial(is_copying, lab, vm, before)
                speed = running.enter_context(self._slowed(vm, before.processes[vm]))
            lab.wait(
                lambda: process.poll() is not None or has_begun(), 3 * PATIENCE_S, f"the {text}"
            )
            if process.poll() is not None:
                return [finish()]
            if mishap == CTRL_C:
                process.send_signal(signal.SIGINT)
                with suppress(subprocess.TimeoutExpired):  # It may see a copy to its end.
                    process.wait(RACE_S)
            elif mishap in (FAILING, FAILING_BACK):
                source = before.processes[vm][0]
                lab.run(source, "virsh", "domjobabort", lab.domains[vm], check=False)
                failed_copy = vm
            elif mishap == RACED:
                rival, finish = running.enter_context(self._start(Command(other), COLLEAGUE))
                finishes.append(finish)
                with suppress(subprocess.TimeoutExpired):  # It may wait for the copy.
                    rival.wait(RACE_S)
            else:
                process.kill()
            speed(UNLIMITED_MIB_PER_S)
            return [replace(finish(), failed_copy=failed_copy) for finish in finishes]

    def _wait_until_away(
        self, vm: str, before: Observation, process: subprocess.Popen[bytes]
    ) -> Observation:
        """Return the state with the node that the VM has moved to."""

        def find_place() -> tuple[str, ...] | None:
            if process.poll() is not None:
                return before.processes[vm]
            node = self.lab.where(vm)
            return (node,) if node and node not in before.processes[vm] else None

        place = self.lab.wait(find_place, 3 * PATIENCE_S, f"{vm} has left its node")
        return replace(before, processes={**before.processes, vm: place})

    def _read_epoch(self) -> str:
        return self.lab.cib().get("epoch")

    @contextmanager
    def _slowed(
        self, vm: str, nodes: Sequence[str] = (), mib_per_s: int = ENDLESS_MIB_PER_S
    ) -> Iterator[Callable[[int], None]]:
        speed = partial(set_speed, self.lab, vm, nodes=nodes) if vm != AT_ONCE else lambda _: None
        speed(mib_per_s)
        yield speed
        speed(UNLIMITED_MIB_PER_S)  # The end of a job may have restored the old limit.

    @contextmanager
    def _start(
        self, command: Command, who: str = OPERATOR
    ) -> Iterator[tuple[subprocess.Popen[bytes], Callable[[], Call]]]:
        """Yield the process, and a function that waits for its end."""
        lab = self.lab
        options = _OPTIONS.get(command.verb, ("--yes", "--json", "--log", self.log))
        with TemporaryFile("w+") as stdout, TemporaryFile("w+") as stderr:
            process = subprocess.Popen(
                (*self.argv, *respell(command.text, self.spelling).split(), *options),
                env=self.environment(who),
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                # Linux shares the CPU among sessions, and each daemon of the lab has its own.
                start_new_session=True,
                # A shell that runs the search in the background has it ignore Ctrl-C.
                preexec_fn=partial(signal.signal, signal.SIGINT, signal.SIG_DFL),
            )

            def finish() -> Call:
                process.wait(3 * PATIENCE_S)
                roles = {} if command.verb in _OPTIONS else read_roles(lab)
                stdout.seek(0)
                stderr.seek(0)
                return Call(command, process.returncode, stdout.read(), stderr.read(), roles)

            try:
                yield process, finish
            finally:
                process.kill()
