"""Commands, options and keys that scripts rely on may be added, but not removed or renamed.

The fields of JSON documents and their types are in `schema.py`, and the documents of each command
are held to it by the tests of that command.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum
from pathlib import Path

import click
import msgspec
import pytest

from backends.journal.store import Journal
from backends.model.cluster import NodeState, Phase, VMState
from backends.model.findings import Family, State, Topic
from backends.model.impact import Effect
from backends.model.plan import ActionKind, VerdictKind
from backends.operations.progress import Stage
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.evacuation.plan import EvacuationWay, Outcome
from support.cli.fixtures import Vmferry
from support.cli.still_backend import StillBackend
from tui.cli.config import AgentEntry, ClusterEntry, Configuration
from tui.cli.exits import ExitCode
from tui.cli.group import NOT_YET
from tui.cli.group import vmferry as group

COMMON = (
    *("--host", "-c", "--cluster", "--read-only", "--config", "--ssh-config", "--known-hosts"),
    *("--identity", "--user", "--sudo", "--log", "-h", "--help"),
)
OPTIONS = {
    "status": ("--json",),
    "watch": ("--json",),
    "since": ("--json", "--all"),
    "why": ("--json", "--at"),
    "logs": (
        *("--json", "--vm", "--since", "--until", "--follow"),
        *("--source", "--level", "--grep"),
    ),
    "report": ("--since",),
    "preview": ("--json",),
    "doctor": ("--json", "--vm"),
    "audit": ("--json", "--pairs"),
    "migrate": ("--json", "--yes", "--allow-reboot", "--protect", "--keep", "--dry-run"),
    "move": ("--json", "--yes", "--allow-reboot", "--protect", "--keep", "--dry-run"),
    "console": (),
    "fix": ("--json", "--yes", "--dry-run"),
    "adopt": (
        *("--json", "--yes", "--dry-run", "--name", "--like", "--agent", "--template"),
        *("--transport", "--timeout", "--definition", "--needs", "--from"),
    ),
    "release": ("--json", "--yes", "--dry-run"),
    "abort": ("--json", "--yes", "--allow-reboot", "--dry-run"),
    "clear": ("--json", "--yes", "--allow-reboot", "--dry-run"),
    "evacuate": (
        *("--json", "--yes", "--allow-reboot", "--dry-run"),
        *("--protect", "--standby", "--at-once"),
    ),
    "balance": ("--json", "--yes", "--dry-run"),
    "failback": ("--json", "--yes", "--dry-run"),
    "unstandby": ("--json", "--yes", "--allow-reboot", "--dry-run"),
    "rolling-reboot": (
        *("--json", "--yes", "--allow-reboot", "--dry-run", "--reboot", "--no-reboot"),
        *("--pause", "--restart", "--shut-down", "--continue", "--end"),
    ),
    "shutdown-cluster": ("--json", "--yes", "--until", "--poweroff-command", "--storage-prepared"),
    "start-cluster": ("--json", "--yes", "--at-once", "--wait", "--without"),
    "fence-test": ("--json", "--yes", "--allow-reboot", "--dry-run"),
    "start": ("--json", "--yes", "--allow-reboot", "--dry-run"),
    "stop": ("--json", "--yes", "--allow-reboot", "--dry-run", "--power-off"),
    "restart": ("--json", "--yes", "--allow-reboot", "--dry-run"),
    "maintenance": ("--json", "--yes", "--allow-reboot", "--dry-run", "--end"),
    "manage": ("--json", "--yes", "--allow-reboot", "--dry-run"),
    "unmanage": ("--json", "--yes", "--allow-reboot", "--dry-run"),
    "cleanup": ("--json", "--yes", "--allow-reboot", "--dry-run"),
    "ban": ("--json", "--yes", "--allow-reboot", "--dry-run", "--for", "--lift"),
    "prefer": ("--json", "--yes", "--allow-reboot", "--dry-run", "--for", "--lift"),
    "refresh": ("--json", "--yes", "--allow-reboot", "--dry-run"),
    "undo": ("--json", "--yes", "--allow-reboot", "--dry-run", "--list", "--number"),
    "confirm-fencing": ("--json", "--yes", "--allow-reboot", "--dry-run", "--powered-off"),
    "fenced": ("--json", "--yes", "--allow-reboot", "--dry-run", "--powered-off"),
    "completion": (),
    "demo": ("--nodes", "--vms", "--seed", "--speed", "--scenario", "--at"),
}


def options_of(command: click.Command) -> set[str]:
    with click.Context(command, help_option_names=["-h", "--help"]) as ctx:
        return {name for each in command.get_params(ctx) for name in each.opts}


@pytest.mark.parametrize("name", OPTIONS)
def test_each_command_has_its_options(name: str) -> None:
    with click.Context(group) as ctx:
        command = group.get_command(ctx, name)
    assert command is not None
    assert options_of(command) >= {*OPTIONS[name], *COMMON}


def test_so_has_vmferry_alone() -> None:
    assert options_of(group) >= {*COMMON, "--at", "--version"}
    assert {"record", "replay"} <= NOT_YET


def test_the_exit_codes() -> None:
    assert {code.name: code.value for code in ExitCode} == {
        "DONE": 0,
        "FAILED": 1,
        "USAGE": 2,
        "NOT_REACHABLE": 3,
        "REFUSED": 4,
        "INTERRUPTED": 130,
    }


@pytest.mark.parametrize(
    ("values", "promised"),
    [
        (VerdictKind, "LIVE|LIVE WITH SIDE EFFECTS|LIVE, DOES NOT FIT|REBOOT|REFUSED"),
        (Phase, "requested|waiting|copying|switching over|stopping the source"),
        (
            VMState,
            "running|paused|starting|stopping|migrating|stopped|failed|blocked|unknown",
        ),
        (NodeState, "online|standby|maintenance|pending|unclean|offline"),
        (
            ActionKind,
            "migrate|move|restart|start|stop|recover|reload|promote|demote|fence|other",
        ),
        (EvacuationWay, "VM by VM|by standby"),
        (Outcome, "moves live|is restarted elsewhere|is stopped|stays"),
        (RescueMode, "abort|recover|cut"),
        (State, "wrong|unknown|warning|ok|not used"),
        (
            Topic,
            "node|libvirt|transport|names|resource|cpu|devices|memory|storage|locking",
        ),
        (Effect, "restarts|sending fails|arriving fails|harms"),
        (Family, "any|debian|rhel|suse"),
        (
            Stage,
            "preparing|moving|curing|following|proving|clearing|guarding|aborting|probing|"
            "releasing|done",
        ),
    ],
    ids=lambda each: each.__name__ if isinstance(each, type) else "",
)
def test_words_in_json_that_scripts_compare_stay(values: Iterable[StrEnum], promised: str) -> None:
    assert {each.value for each in values} >= set(promised.split("|"))


def test_the_keys_of_the_configuration() -> None:
    def keys(kind: type[msgspec.Struct]) -> set[str]:
        return {field.name for field in msgspec.structs.fields(kind)}

    assert keys(Configuration) >= {"default", "read_only", "log", "theme", "agents", "clusters"}
    assert keys(ClusterEntry) >= {
        *("hosts", "user", "identity", "ssh_config", "known_hosts", "sudo", "read_only", "agents"),
    }
    assert keys(AgentEntry) >= {
        *("agent", "domain", "config", "hypervisor", "transport", "options"),
    }


def test_the_environment_says_where_configuration_and_journal_are(
    vmferry: Vmferry, home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(home / "etc"))
    monkeypatch.setenv("XDG_STATE_HOME", str(home / "var"))
    (home / "etc/vmferry").mkdir(parents=True)
    (home / "etc/vmferry/config.toml").write_text("read_only = true")
    assert vmferry("status", on=StillBackend()).code == 0
    assert vmferry.target is not None and vmferry.target.read_only
    Journal.default().last_viewed.note("demo", 1.0)
    assert (home / "var/vmferry/acts/looks.json").exists()
