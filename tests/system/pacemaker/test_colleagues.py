"""The real pcs and crmsh change a CIB file before, during and after a move.

The result has to be that of the same command without any move.
"""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path

import pytest
from lxml import etree

from backends.model.commands import edit_marks, resource_commands
from backends.model.plan import Command
from backends.operations.checks.safeguards import list_releases
from backends.operations.sending.marks import new_owner
from backends.pacemaker.cib.editor import Editor
from backends.pacemaker.cib.parser import parse_cib
from backends.pacemaker.config.resolver import ResolvedConfig
from support.pacemaker.records import CIB, after, begin_move, end_move, meaning
from support.paths import ROOT

pytestmark = [pytest.mark.lab, pytest.mark.usefixtures("tools")]

EVERYDAY = (
    "pcs resource meta held maintenance=true",
    "pcs resource meta held maintenance=false",
    "pcs resource meta bare maintenance=true priority=5",
    "pcs resource meta moving failure-timeout=300",
    "pcs resource update moving force_stop=1 op migrate_to timeout=900s migrate_from timeout=90s",
    "pcs resource disable moving held bare",
    "pcs resource disable moving bare; pcs resource enable moving bare",
    "pcs resource unmanage moving held bare",
    "pcs resource clear moving; pcs resource ban moving charlie",
    "pcs resource group add both moving bare",
    "crm resource stop moving held bare",
    "crm resource stop moving; crm resource start moving",
    "crm resource maintenance moving on",
    "crm resource maintenance held on",
    "crm resource maintenance held off",
    "crm resource unmanage held",
    "crm resource meta moving set failure-timeout 300",
    "crm resource move held charlie",
    "crm configure filter 'sed s,/a,/new,'",
    "crm configure show >text; sed -i s,/a,/new, text; crm configure load update text",
    "crm configure show >text; crm configure load replace text",
    "crm_resource -r held -m -p maintenance -v true; crm_resource -r bare -m -p priority -v 5",
)
AFTER_THE_DATE = (
    "pcs resource meta held maintenance=true; pcs resource disable moving bare",
    "pcs resource meta bare maintenance=true; pcs resource meta bare maintenance=",
    "pcs resource update moving op migrate_to on-fail=stop",
    "pcs resource utilization held cpu=2",
    "crm_resource -r held -m -p maintenance -v true; crm_resource -r fs -m -p maintenance -v true",
    "crm_resource -r moving -m -p target-role -v Stopped",
    "crm_resource -r bare -m -p maintenance -v true; crm_resource -r bare -m -d maintenance",
    "crm_resource -r held -z -p cpu -v 2",
    "crm resource maintenance held on; crm resource maintenance fs on; crm resource stop moving",
    "crm resource maintenance bare on; crm resource maintenance bare off",
    "crm resource stop moving; crm resource start moving",
    "crm resource stop held; crm configure show >text; crm configure load replace text",
    "crm configure delete held; pcs resource delete bare",
)
LONG_AGO = 1_600_000_000.0
ON_THE_FILE = 'pcs() { command pcs -f "$CIB_file" "$@"; }; crm() { command crm --force "$@"; }'


class CibFile:
    def __init__(self, folder: Path) -> None:
        self.path = folder / "cib.xml"
        self.path.write_bytes(CIB)

    @property
    def text(self) -> bytes:
        return self.path.read_bytes()

    def run(self, line: str | Command | None) -> None:
        folder = self.path.parent
        done = subprocess.run(
            ("sh", "-ec", f"{ON_THE_FILE}; {line or ':'}"),
            env={**os.environ, "CIB_file": str(self.path), "HOME": str(folder)},
            cwd=folder,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        )
        assert done.returncode == 0, done.stdout + done.stderr

    def move(self, meanwhile: str | None = None) -> None:
        self.run(begin_move(self.text))
        self.run(meanwhile)
        self.run(end_move(self.text))


@pytest.fixture
def file(tmp_path: Path) -> CibFile:
    return CibFile(tmp_path)


@pytest.mark.parametrize("line", EVERYDAY)
def test_command_has_the_same_result_during_a_move_as_between_two(file, line):
    file.move()
    assert meaning(file.text) == meaning(CIB)
    file.run(line)
    meant = meaning(file.text)
    file.move()
    assert meaning(file.text) == meant

    file.path.write_bytes(CIB)
    file.move(meanwhile=line)
    assert meaning(file.text) == meant
    assert b"vmferry" not in file.text


def leave_expired(file: CibFile) -> None:
    """Leave what a move, a restart and a rescue had set long ago."""
    stop = resource_commands.set_meta("moving", "target-role", "Stopped")
    edits = (edit_marks.for_now(stop, "moving", expires=True), resource_commands.hold("fs", "held"))
    file.run(begin_move(file.text, now=LONG_AGO))
    file.run(Editor(file.text, new_owner("3fa9c2d1"), LONG_AGO).write(edits))


def read_effect(file: CibFile) -> dict[str, object]:
    """Return what Pacemaker makes of each primitive."""
    file.run("crm_mon -1 -r --output-as=xml >status")
    shown = etree.parse(file.path.with_name("status")).iter("resource")
    effect = {each.get("id"): [each.get("managed"), each.get("target_role")] for each in shown}
    for each in ResolvedConfig(etree.fromstring(file.text)).primitives():
        on_fail = each.operation("migrate_to").get("on-fail")
        effect[each.id] += [on_fail, {**each.utilization()}, {**each.parameters("migrate_to")}]
    return effect


@pytest.mark.parametrize("line", AFTER_THE_DATE)
def test_expired_settings_change_nothing_for_a_command(file, line):
    clone = (
        '<clone id="fs"><primitive id="d" class="ocf" provider="pacemaker" type="Dummy"/></clone>'
    )
    file.path.write_bytes(site := CIB.replace(b"</resources>", f"{clone}</resources>".encode()))
    file.run(line)
    usual = read_effect(file)

    file.path.write_bytes(site)
    leave_expired(file)
    file.run(line)
    assert read_effect(file) == usual
    file.run(Editor(file.text, new_owner("next")).remove_expired())
    file.run(end_move(file.text))
    assert read_effect(file) == usual
    assert b"vmferry" not in file.text and b"1970" not in file.text.partition(b">")[2]


def test_the_manual_reverts_the_values_in_sets_of_their_own(file):
    file.run(begin_move(file.text))
    page = (ROOT / "docs/records.md").read_text()
    [command] = re.findall(r"^cibadmin .*vmferry-temporary.*", page, re.M)
    file.run(f"for VM in moving held bare; do {command}; done")
    assert b"vmferry-temporary" not in file.text and b"id-ref" not in file.text


def test_record_that_is_pushed_back_after_the_move_is_reverted_again(file):
    file.move(meanwhile="pcs cluster cib saved.xml")
    file.run("pcs cluster cib-push saved.xml --config")
    assert len(parse_cib(file.text).records) == 3
    file.run(end_move(file.text))
    assert meaning(file.text) == meaning(CIB)


def test_vm_that_crmsh_stopped_can_be_started_while_its_record_remains(file):
    file.run(begin_move(file.text))
    file.run("crm resource stop moving")
    start = resource_commands.delete_meta("moving", "target-role")
    file.run(Editor(file.text, new_owner("next")).write((), followed_by=[start]))
    file.run(start)
    file.run(end_move(file.text))
    assert meaning(file.text) == meaning(CIB)


def test_value_of_pcs_outlasts_the_hold_in_the_simulation_too(file):
    file.run(begin_move(file.text))
    file.run("pcs resource meta held maintenance=false")
    parsed = parse_cib(file.text)
    assert not any(each.settings.maintenance_in_the_way for each in parsed.vms)
    simulated = parse_cib(after(file.text, *list_releases(parsed.records)))
    assert {each.id: each.own_maintenance for each in simulated.vms}["held"] == "false"


@pytest.mark.parametrize("login", ["BÄR&CO\\anna", "jörg <j>"])
def test_login_outside_ascii_leaves_the_cib_readable(file, monkeypatch, login):
    monkeypatch.setenv("LOGNAME", login)
    file.run(begin_move(file.text))
    assert file.text.isascii()
    assert {each.by for each in parse_cib(file.text).records} == {new_owner("").by}
    file.run(end_move(file.text))
    assert meaning(file.text) == meaning(CIB)
