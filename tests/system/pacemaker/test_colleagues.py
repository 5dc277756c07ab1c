"""The real pcs and crmsh change a CIB file before, during and after a move.

The result has to be that of the same command without any move.
"""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from backends.model.commands import resource_commands
from backends.model.plan import Command
from backends.operations.checks.safeguards import list_releases
from backends.operations.sending.marks import new_owner
from backends.pacemaker.cib.editor import Editor
from backends.pacemaker.cib.parser import parse_cib
from support.pacemaker.records import CIB, after, begin_move, end_move, meaning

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


def test_hold_that_overrides_a_value_of_pcs_ends_in_the_simulation_too(file):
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
