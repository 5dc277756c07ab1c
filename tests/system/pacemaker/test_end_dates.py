"""What the real scheduler does when the end date of a hold passes."""

import os
import re
import subprocess

import pytest

from backends.model.commands import constraint_commands, op_commands, resource_commands
from backends.model.record import format_date
from backends.operations.sending.marks import new_owner
from backends.pacemaker.cib.editor import Editor
from backends.pacemaker.cib.parser import parse_cib
from support.pacemaker.cibs import cib, history, op, vm
from support.pacemaker.records import LIVE, after, end_move

NOW = 4_000_000_000.0
BEFORE, AFTER = format_date(NOW + 100), format_date(NOW + 1000)
ORDER = '<rsc_order id="o" first="db" then="app"/>'
TRIP = {"source": "alpha", "target": "bravo"}


def absent(name):
    return op(name, "monitor", 1, rc=7, key="1:1:7:x")


ARRIVED = {
    "alpha": [op("db", "migrate_to", 3, **TRIP), op("db", "stop", 4)],
    "bravo": [op("db", "migrate_from", 2, **TRIP)],
}
COPYING = {
    "alpha": [op("db", "start", 2), op("db", "migrate_to", -1, rc=193, status=-1, **TRIP)],
    "bravo": [absent("db")],
}
COPIED = {
    "alpha": [op("db", "start", 2), op("db", "migrate_to", 3, **TRIP)],
    "bravo": [absent("db")],
}
FAILED = {
    "alpha": [op("db", "start", 2), op("db", "migrate_to", 3, rc=1, **TRIP)],
    "bravo": [absent("db")],
}


def leave(path, db, *, has_dependent=True, tuning=None):
    """Write the CIB that a move of db to bravo leaves if vmferry is killed."""
    status = (
        history(1, "alpha", db=db["alpha"], app=[absent("app")]),
        history(2, "bravo", db=db["bravo"], app=[absent("app")]),
        history(3, "charlie", db=[absent("db")], app=[op("app", "start", 2)]),
    )
    sticky = {**LIVE, "resource-stickiness": "100"}
    text = cib(
        vm("db", sticky) + vm("app", sticky),
        constraints=ORDER if has_dependent else "",
        status="".join(status),
    )
    own = parse_cib(text).vms[0].settings
    edits = [
        constraint_commands.moves({"db": "bravo"}),
        op_commands.override_migration(
            "db",
            own.migrate_to,
            own.migrate_from,
            block=True,
            timeout_s=None,
            parameters=tuning or {},
        ),
    ]
    edits += [resource_commands.hold("app", "db")] if has_dependent else []
    path.write_bytes(text)
    run(path, *Editor(text, new_owner("run"), NOW).write(edits).argv)
    return path


def run(path, *argv):
    env = {**os.environ, "CIB_file": str(path)}
    return subprocess.run(argv, capture_output=True, text=True, check=True, env=env).stdout


def decide(path, at, *more):
    said = run(path, "crm_simulate", "--run", "--xml-file", path, "--set-datetime", at, *more)
    summary = said.partition("Transition Summary:")[2]
    return sorted(re.findall(r"\* (\w+) +(db|app) (?!.*blocked)", summary))


def test_after_a_good_migration_the_date_only_brings_the_failover_back(tmp_path):
    path = leave(tmp_path / "cib.xml", ARRIVED)
    assert decide(path, BEFORE) == decide(path, AFTER) == []
    assert decide(path, BEFORE, "--node-down", "charlie") == []
    assert decide(path, AFTER, "--node-down", "charlie") == [("Start", "app")]


def test_a_blocked_vm_is_recovered_when_the_hold_of_its_dependent_ends(tmp_path):
    path = leave(tmp_path / "cib.xml", FAILED)
    assert decide(path, BEFORE) == []
    assert decide(path, AFTER) == [("Recover", "db"), ("Restart", "app")]


def test_a_blocked_vm_without_dependents_keeps_running(tmp_path):
    assert decide(leave(tmp_path / "cib.xml", FAILED, has_dependent=False), AFTER) == []


@pytest.mark.parametrize("db", [COPYING, COPIED, ARRIVED, FAILED])
def test_the_end_of_tuning_disturbs_no_migration(tmp_path, db):
    tuning = {"migrate_options": "--auto-converge", "migrateuri": "tcp://bravo"}
    path = leave(tmp_path / "cib.xml", db, has_dependent=False, tuning=tuning)
    assert decide(path, BEFORE) == decide(path, format_date(NOW + 1e6))


def test_a_later_migration_gets_no_leftover_tuning(tmp_path):
    resting = {"alpha": [op("db", "start", 2)], "bravo": [absent("db")]}
    tuning = {"migrate_options": "--auto-converge"}
    path = leave(tmp_path / "cib.xml", resting, has_dependent=False, tuning=tuning)
    for at, is_tuned in ((BEFORE, True), (format_date(NOW + 1e6), False)):
        assert decide(path, at, "--save-graph", tmp_path / "graph") == [("Migrate", "db")]
        assert ("--auto-converge" in (tmp_path / "graph").read_text()) is is_tuned


@pytest.mark.parametrize("has_dependent", [True, False])
def test_a_colleagues_own_block_outlasts_the_move(tmp_path, has_dependent):
    path = leave(tmp_path / "cib.xml", ARRIVED, has_dependent=has_dependent)
    own = '<op id="db-migrate_to-interval-0s" on-fail="block"/>'
    run(path, "cibadmin", "--modify", "--xml-text", own)
    text = path.read_bytes()
    db = parse_cib(after(text, end_move(text))).vms[0]
    assert (db.migrate_to_on_fail, db.migrate_from_on_fail) == ("block", "restart")
