"""A cluster that is a CIB in a file: a release's own tools read, change and schedule it."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from backends.analysis.constraints import ids_kept_by_moves
from backends.backend import Backend, CommandResult
from backends.clusters.live.state import parse_state
from backends.clusters.live.transitions import simulate_states
from backends.model.findings import Facts, Probe
from backends.model.plan import Action, Command, FailedOperation, Prediction, Transition
from backends.pacemaker.scheduler import failures as simulate_failed_migration
from backends.pacemaker.scheduler import moves

CRM_MON = ("crm_mon", "-1", "--inactive", "--exclude=operations", "--output-as=xml")

IN_ROOT = r"""
root=$1 schema=$2; shift 2
mount -t tmpfs none "$root/tmp" && cd "$root/tmp" && mkdir schemas || exit
for name in 3.9 4.0; do printf '%s' "$schema" >"schemas/pacemaker-$name.rng"; done
[ -z "$CIB_file" ] || cat >cib.xml
exec chroot "$root" "$@"
"""
"""A POSIX shell's, in a mount namespace of its own: nothing is written to the root."""

ANY_XML = """<grammar xmlns="http://relaxng.org/ns/structure/1.0">
<start><ref name="any"/></start>
<define name="any"><element><anyName/><zeroOrMore><choice>
<attribute><anyName/></attribute><text/><ref name="any"/>
</choice></zeroOrMore></element></define>
</grammar>"""
"""To load the real schema takes twice as long as all else that a tool does. That the generated
clusters conform to it has a test of its own."""


@dataclass(frozen=True)
class Tools:
    """Pacemaker's command line tools in the root file system of a release."""

    root: Path

    @cached_property
    def schema(self) -> str:
        """The newest that the release knows; each tool converts an older one first."""
        newest = (self.root / "usr/share/pacemaker/pacemaker-4.0.rng").exists()
        return "pacemaker-4.0" if newest else "pacemaker-3.9"

    def run(self, *argv: str, cib: bytes) -> CommandResult:
        """A command for which this CIB is the cluster."""
        return self._run(argv, cib, {"CIB_file": "/tmp/cib.xml"})

    def ask(self, argv: Sequence[str], stdin: bytes) -> CommandResult:
        """A command as it is sent to a node."""
        return self._run(argv, stdin, {})

    def _run(
        self, argv: Sequence[str], stdin: bytes, environment: Mapping[str, str]
    ) -> CommandResult:
        common = {"CIB_shadow_dir": "/tmp", "PCMK_schema_directory": "/tmp/schemas"}
        done = subprocess.run(
            ("unshare", "--mount", "sh", "-c", IN_ROOT, "sh", self.root, ANY_XML, *argv),
            input=stdin,
            capture_output=True,
            cwd="/",
            env={"PATH": os.environ["PATH"], **common, **environment},
        )
        return CommandResult(done.returncode, done.stdout, done.stderr)


class RecordedCluster(Backend):
    """What vmferry says of a CIB is what it says of a cluster in that state."""

    def __init__(self, tools: Tools, cib: bytes) -> None:
        super().__init__(writer=None)
        self._tools = tools
        self._cib = cib

    async def open(self) -> None:
        seen = self._tools.run(*CRM_MON, cib=self._cib)
        cib = CommandResult(0, self._cib)
        answers = {"version": cib, "crm_mon": seen, "cibadmin": cib}
        state = parse_state("alpha", answers, self.agents)
        self._states.publish(state.cluster)

    async def close(self) -> None:
        self._states.close()

    async def refresh(self) -> None:
        pass

    async def predict(self, vms: Sequence[str], nodes: Sequence[str]) -> Mapping[str, Prediction]:
        kept = ids_kept_by_moves(self.cluster, vms, nodes)
        question = moves.moves_question(self._cib, vms, kept)
        answer = self._tools.ask(*question.about(nodes))
        return question.parse(answer.stdout, answer.stderr, nodes)

    async def simulate(self, commands: Sequence[Command]) -> tuple[Action, ...]:
        argv, stdin = moves.commands_request(self._cib, commands)
        answer = self._tools.ask(argv, stdin)
        return moves.parse_single(answer.stdout, answer.stderr, answer.exit_status)

    async def simulate_states(self, steps: Sequence[Sequence[Command]]) -> tuple[Transition, ...]:
        async def run(argv: Sequence[str], stdin: bytes) -> CommandResult:
            return self._tools.ask(argv, stdin)

        return await simulate_states(self._cib, steps, run)

    async def simulate_failures(
        self, commands: Sequence[Command], failures: Sequence[FailedOperation]
    ) -> Mapping[FailedOperation, tuple[Action, ...]]:
        argv, stdin = simulate_failed_migration.request(self._cib, commands, failures)
        answer = self._tools.ask(argv, stdin)
        return simulate_failed_migration.parse(answer.stdout, answer.stderr, failures)

    async def scores(self, vm: str) -> Mapping[str, int]:
        raise NotImplementedError

    async def configuration(self) -> bytes:
        return self._cib

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        raise NotImplementedError
