"""Findings about failed migrations, and how their fixes change the configuration."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from backends.doctor.checks.resource import on_fail
from backends.doctor.context import CheckContext
from backends.doctor.resources import parse_configuration
from backends.model.findings import Finding, State
from support.doctor.cases import make, only, resource, vm
from support.pacemaker.cibs import cib

BLOCK = {"on-fail": "block"}


def judged(to: dict[str, str], arriving: dict[str, str] = BLOCK) -> Finding:
    own = resource(
        operations={"migrate_to": to, "migrate_from": arriving},
        meta={"allow-migrate": "true"},
    )
    return only(on_fail.judge, make(vms=[(vm(), own)]), "on-fail")


@pytest.mark.parametrize(
    ("value", "state"),
    [
        (None, State.WARNING),
        ("restart", State.WARNING),
        ("block", State.OK),
        ("ignore", State.WRONG),
        ("fence", State.WARNING),
        ("stop", State.WARNING),
    ],
)
def test_on_fail_of_migrate_to(value: str | None, state: State) -> None:
    finding = judged({"on-fail": value} if value else {})
    assert finding.state is state
    assert bool(finding.fixes) is (state is not State.OK)


def test_both_halves_of_a_migration_must_block() -> None:
    finding = judged(BLOCK, {})
    assert finding.state is State.WARNING and "not set for migrate_from" in finding.seen
    (fix,) = finding.fixes
    assert "migrate_from-op" in fix.lines[0] and "migrate_to-op" not in fix.lines[0]
    (fix,) = judged({}, {}).fixes
    assert "migrate_from-op" in fix.lines[0] and "migrate_to-op" in fix.lines[0]


def test_a_block_that_runs_out_is_told() -> None:
    finding = only(on_fail.judge, context(cib(TEMPLATE, op_defaults=DEFAULT)), "failure-timeout")
    assert finding.state is State.WARNING and "failure-timeout is 60 s" in finding.seen
    assert len(finding.fixes) == 1


DEFAULT = """
<meta_attributes id="defaults">
  <nvpair id="default-on-fail" name="on-fail" value="block"/>
</meta_attributes>"""
TEMPLATE = """
<template id="tmpl" class="ocf" provider="heartbeat" type="VirtualDomain">
  <operations>
    <op id="tmpl-to" name="migrate_to" interval="0s" timeout="180s" record-pending="true"/>
    <op id="tmpl-from" name="migrate_from" interval="0s">
      <meta_attributes id="tmpl-from-meta">
        <nvpair id="tmpl-from-timeout" name="timeout" value="70s"/>
      </meta_attributes>
    </op>
  </operations>
</template>
<primitive id="web1" template="tmpl">
  <meta_attributes id="web1-meta">
    <nvpair id="web1-allow" name="allow-migrate" value="true"/>
    <nvpair id="web1-expires" name="failure-timeout" value="60s"/>
  </meta_attributes>
</primitive>"""


def context(text: bytes) -> CheckContext:
    return make(vms=[(vm(), parse_configuration(text).resources["web1"])])


def test_a_fix_keeps_all_that_a_template_has_set(tmp_path: Path) -> None:
    """An operation of the VM's own takes the place of the template's as a whole."""
    file = tmp_path / "cib.xml"
    file.write_bytes(cib(TEMPLATE))
    environment = {**os.environ, "CIB_file": str(file)}
    for check in ("on-fail", "failure-timeout"):
        for fix in only(on_fail.judge, context(file.read_bytes()), check).fixes:
            assert fix.command is not None
            subprocess.run(fix.command.argv, env=environment, check=True, capture_output=True)
    after = context(file.read_bytes())
    operations = after.configuration.resources["web1"].operations
    assert operations["migrate_to"]["timeout"] == "180s"
    assert operations["migrate_from"]["timeout"] == "70s"
    assert [each.state for each in on_fail.judge(after)] == [State.OK]


@pytest.mark.parametrize(("value", "count"), [("fence", 1), ("standby", 1), ("restart", 0)])
def test_a_monitor_whose_failure_would_harm_the_other_guests_of_the_node(
    value: str, count: int
) -> None:
    own = resource(operations={"monitor": {"on-fail": value}, "stop": {"on-fail": "fence"}})
    found = [each.check for each in on_fail.judge(make(vms=[(vm(), own)]))]
    assert found.count("on-fail of monitor") == count and "on-fail of stop" not in found
