"""A plan has what the operator has to decide. `--verbose` and `--json` have the rest."""

from __future__ import annotations

import asyncio
import json

import pytest

from backends.operations.workflows.power.deadline import proposal as deadline
from support.cli.scene import calm


def list_words(text):
    return text.replace(",", " ").split()


@pytest.mark.parametrize("command", ["move web1 bravo", "restart web1", "ban web1 alpha"])
def test_xml_and_standing_notes_need_verbose(vmferry, command):
    words = (*command.split(), "--dry-run")
    brief = vmferry(*words, on=calm()).out
    assert len(brief) < 600
    verbose = vmferry(*words, "--verbose", on=calm()).out
    for part in ("<diff", "note:"):
        assert part in verbose and part not in brief


@pytest.mark.parametrize("options", [[], ["--verbose"]], ids=str)
def test_preview_prints_the_plan_of_a_dry_run(vmferry, options):
    preview = vmferry("preview", "web1", "bravo", *options, on=calm()).out
    assert preview == vmferry("move", "web1", "bravo", "--dry-run", *options, on=calm()).out


def test_a_stop_warns_only_of_a_short_timeout_and_json_has_both(vmferry):
    ended = vmferry("stop", "web1,legacy-erp", "--dry-run", "--json", on=calm())
    assert "warning: legacy-erp has 15 s" in ended.err
    for needless in ("175 s", "Memory", "STOPS OR REBOOTS"):
        assert needless not in ended.err
    warnings = json.loads(ended.out)["warnings"]
    assert "web1 has 175 s to shut down before the power is cut" in warnings


@pytest.mark.parametrize(
    "command",
    [
        "shutdown-cluster",
        "stop mail-ip",
        "move legacy-erp bravo",
        "evacuate alpha --allow-reboot",
        "rolling-reboot --restart mail --shut-down legacy-erp",
    ],
)
def test_every_guest_that_stops_is_named(vmferry, command):
    ended = vmferry(*command.split(), "--dry-run", "--json", on=calm())
    stopped = json.loads(ended.out)["stopped"]
    assert stopped and set(stopped) <= set(list_words(ended.err))
    assert "STOPS OR REBOOTS" not in ended.err


def test_a_shutdown_without_time_to_plan_names_each_guest_once(vmferry, monkeypatch):
    monkeypatch.setattr(deadline, "propose_shutdown", lambda *_: asyncio.Event().wait())
    monkeypatch.setattr(deadline, "_ATTENDED_PLAN_S", 0.01)
    monkeypatch.setattr(deadline, "_UNATTENDED_PLAN_S", 0.01)
    ended = vmferry("shutdown-cluster", "--within", "5m", "--yes", "--json", on=calm())
    stopped = json.loads(ended.out.splitlines()[0])["stopped"]
    assert f"✖ {len(stopped)} VMs stop" in ended.err and "NOT CHECKED" in ended.err
    plan = ended.err.partition("\nvmferry:")[0]
    assert {list_words(plan).count(vm) for vm in stopped} == {1}, ended.err


def test_a_move_reports_its_arrival_once_and_no_bookkeeping(vmferry):
    said = vmferry("move", "web1", "bravo", "--yes", on=calm()).err
    assert said.count("web1 is now running on bravo") == 1
    assert "constraint" not in said
