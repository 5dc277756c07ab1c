"""`--dry-run` prints the plan with the exact commands, and writes nothing."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.intents import UnstandbyIntent
from backends.journal.store import Journal
from backends.model.commands import constraint_commands, node_commands
from support.cli.fixtures import Vmferry
from support.cli.scene import calm, copying
from support.workflow_helpers import written


def moved() -> SimulatedBackend:
    """A move has left its constraint on `web1`."""
    backend = calm()
    backend.world.execute(constraint_commands.move("web1", "bravo").argv)
    backend.world.advance(600)
    return backend


def in_standby() -> SimulatedBackend:
    backend = calm()
    backend.world.execute(node_commands.standby("charlie", on=True).argv)
    backend.world.advance(600)
    return backend


ACTS: list[tuple[str, Callable[[], SimulatedBackend]]] = [
    ("migrate web1 bravo", calm),
    ("migrate legacy-erp bravo", calm),
    ("migrate web1 bravo --protect", calm),
    ("evacuate charlie", calm),
    ("evacuate bravo --standby", calm),
    ("rolling-reboot charlie", calm),
    ("clear web1", moved),
    ("abort web1", copying),
    ("unstandby charlie", in_standby),
]


@pytest.mark.parametrize("options", [[], ["--yes", "--allow-reboot"], ["--read-only"]], ids=str)
@pytest.mark.parametrize(("act", "scene"), ACTS, ids=[act for act, _ in ACTS])
def test_it_prints_the_plan_and_writes_nothing(
    vmferry: Vmferry,
    home: Path,
    act: str,
    scene: Callable[[], SimulatedBackend],
    options: list[str],
) -> None:
    backend = scene()
    ended = vmferry(*act.split(), "--dry-run", "--verbose", *options, on=backend)
    assert ended.code == 0, ended.err
    assert "  $ crm_" in ended.out or "  $ cibadmin --patch" in ended.out
    assert written(backend) == [] and list(home.iterdir()) == []


@pytest.mark.parametrize(("act", "scene"), ACTS, ids=[act for act, _ in ACTS])
def test_its_json_is_the_plan_that_the_act_itself_tells_first(
    vmferry: Vmferry, act: str, scene: Callable[[], SimulatedBackend]
) -> None:
    ended = vmferry(*act.split(), "--dry-run", "--json", on=scene())
    (plan,) = map(json.loads, ended.out.splitlines())
    assert (ended.code, plan["event"]) == (0, "plan")
    refused = vmferry(*act.split(), "--json", on=scene())  # there is no terminal to confirm on
    assert json.loads(refused.out.splitlines()[0]).keys() == plan.keys()


@pytest.mark.parametrize(
    ("act", "code"),
    [
        ("migrate web1 alpha", 0),
        ("migrate staging bravo", 4),
        ("migrate nosuch bravo", 2),
        ("abort web1", 0),
        ("abort nosuch", 2),
        ("clear web1", 0),
        ("clear nosuch", 2),
        ("evacuate nosuch", 2),
        ("unstandby nosuch", 2),
    ],
)
def test_its_exit_code_says_whether_it_could_be_done(vmferry: Vmferry, act: str, code: int) -> None:
    assert vmferry(*act.split(), "--dry-run", on=calm()).code == code


def test_what_an_earlier_run_left_open_is_told_and_left(vmferry: Vmferry, home: Path) -> None:
    backend = in_standby()
    journal = Journal(home / ".local/state/vmferry/acts")
    journal.create_entry(UnstandbyIntent(cluster="demo", node="charlie", at=time.time())).release()
    ended = vmferry("migrate", "web1", "bravo", "--dry-run", "--yes", on=backend)
    assert ended.code == 0 and "taking charlie out of standby" in ended.err
    assert written(backend) == []
    (left,) = journal.interrupted()
    left.release()
