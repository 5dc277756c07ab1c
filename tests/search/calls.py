"""A command line of vmferry, and what it has printed."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from itertools import pairwise

FAILED, REFUSED, INTERRUPTED = 1, 4, 130
CONSENT = "--allow-reboot"
_TAKE_A_VALUE = ("--for", "--name", "--definition", "--until", "--at-once", "--within", "--pause")
_NAME_A_NODE = ("evacuate", "unstandby", "failback", "rolling-reboot")

Roles = dict[str, dict[str, str]]
"""By resource and node: its role there, or the operation that is pending."""


@dataclass(frozen=True)
class Command:
    """The parts of a command line such as `move web1,web2 bravo --keep`."""

    text: str

    @property
    def words(self) -> list[str]:
        return self.text.split()

    @property
    def verb(self) -> str:
        verb = self.text.partition(" ")[0]
        return "move" if verb == "migrate" else verb

    @property
    def names(self) -> list[str]:
        """The resources that it is about; for `maintenance` also a node, or `cluster`."""
        if self.verb == "adopt" and self.has("--name"):
            return [dict(pairwise(self.words))["--name"]]
        if self.verb in _NAME_A_NODE or not self._arguments:
            return []
        return self._arguments[0].split(",")

    @property
    def node(self) -> str | None:
        nodes = self._arguments if self.verb in _NAME_A_NODE else self._arguments[1:]
        return nodes[0] if nodes else None

    def has(self, option: str) -> bool:
        return option in self.words

    @property
    def _arguments(self) -> list[str]:
        return [
            word
            for previous, word in pairwise(self.words)
            if not word.startswith("--") and previous not in _TAKE_A_VALUE
        ]


@dataclass(frozen=True)
class Call:
    """A command that has ended. All but `check` run with `--json`."""

    command: Command
    code: int
    stdout: str = ""
    stderr: str = ""
    roles: Roles = field(default_factory=dict)
    """What Pacemaker showed at the moment of its exit."""
    failed_copy: str = ""
    """The VM whose copy the search has made fail meanwhile."""

    @property
    def documents(self) -> list[dict]:
        return [json.loads(line) for line in self.stdout.split("\n")[:-1] if line[:1] == "{"]

    @property
    def stray_lines(self) -> list[str]:
        """What it has printed among its JSON documents."""
        return [line for line in self.stdout.splitlines() if line[:1] != "{"]

    @property
    def plans(self) -> list[dict]:
        return [each for each in self.documents if each["event"] == "plan"]

    @property
    def last_words(self) -> str:
        """What it said at its end, with its advice."""
        reports = [each["text"] for each in self.documents if each["event"] == "progress"]
        if self.code == 0 and reports:
            return reports[-1]
        _, complaint, words = self.stderr.rpartition("vmferry: ")
        return " ".join(words.split()) if complaint else self.last_line

    @property
    def last_line(self) -> str:
        return self.stderr.strip().rpartition("\n")[2]

    @property
    def consent(self) -> set[str]:
        """The guests that the command is to stop; with `CONSENT` also those in its plan."""
        if self.code == REFUSED:
            return set()
        command = self.command
        consent = set(command.names) if command.verb in ("stop", "restart") else set()
        for plan in self.plans:
            if command.verb == "shutdown-cluster":
                consent.update(action["resource"] for action in plan["actions"])
            if not command.has(CONSENT):
                continue
            consent.update(plan.get("stopped", ()), plan.get("reboots", ()))
            if command.verb == "evacuate":
                consent.update(vm["vm"] for vm in plan["vms"] if vm["fate"].startswith("is "))
        return consent
