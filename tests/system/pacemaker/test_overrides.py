"""`on-fail=block` that was set for a while is taken back, and leaves no trace in the CIB."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterable
from pathlib import Path

import pytest
from lxml import etree

from backends.model.commands import op_commands
from backends.model.plan import Command
from backends.operations.sending.marks import new_owner
from backends.pacemaker.cib.editor import Editor
from backends.pacemaker.cib.edits import apply_commands
from backends.pacemaker.cib.parser import parse_cib
from support.pacemaker.cibs import cib, vm

TEMPLATE = (
    '<template id="lent" class="ocf" provider="heartbeat" type="VirtualDomain"><operations>'
    '<op id="lent-to" name="migrate_to" interval="0s" timeout="180s" on-fail="stop"/>'
    "</operations></template>"
)
STOP = '<op id="vm1-stop" name="stop" interval="0s" timeout="90s"/>'
TO = '<op id="to" name="migrate_to" interval="0s" timeout="300s"{}/>'
FROM = '<op id="from" name="migrate_from" interval="0s"{}>{}</op>'
LONGER = (
    '<meta_attributes id="m">\n  <nvpair id="m-t" name="timeout" value="200s"/></meta_attributes>'
)
CASES = {
    "own": vm("vm1", operations=STOP + TO.format("") + FROM.format("", "")),
    "other value": vm("vm1", operations=TO.format(' on-fail="stop"') + FROM.format("", "")),
    "with its own sets": vm("vm1", operations=TO.format("") + FROM.format("", LONGER)),
    "half": vm("vm1", operations=TO.format("")),
    "only others": vm("vm1", operations=STOP),
    "template": f'{TEMPLATE}<primitive id="vm1" template="lent"/>',
}


def protection(text: bytes) -> Command:
    own = parse_cib(text).vms[0].settings
    assert own.migrate_to is not None and own.migrate_from is not None
    edit = op_commands.override_migration(
        "vm1", own.migrate_to, own.migrate_from, block=True, timeout_s=600, parameters={"a": "b"}
    )
    return Editor(text, new_owner("run")).write([edit])


def restoration(text: bytes) -> Command:
    """By a colleague, who has nothing but the CIB."""
    editor = Editor(text, new_owner("colleague"))
    return editor.write((), editor.list_records())


def after(text: bytes, commands: Iterable[Command]) -> bytes:
    root = etree.fromstring(text)
    apply_commands(root, commands)
    return etree.tostring(root)


def resources(text: bytes) -> str:
    root = etree.fromstring(text, etree.XMLParser(remove_blank_text=True))
    found = root.find("configuration/resources")
    assert found is not None
    return etree.canonicalize(etree.tostring(found, encoding="unicode"), strip_text=True)


@pytest.mark.usefixtures("tools")
@pytest.mark.parametrize("before", CASES.values(), ids=CASES)
def test_the_resources_are_as_before(tmp_path: Path, before: str) -> None:
    text, file = cib(before), tmp_path / "cib.xml"
    file.write_bytes(text)
    for write in (protection, restoration):
        environment, last = {**os.environ, "CIB_file": str(file)}, file.read_bytes()
        command = write(last)
        subprocess.run(command.argv, env=environment, check=True, capture_output=True)
        assert resources(file.read_bytes()) == resources(after(last, [command]))
        assert (resources(file.read_bytes()) == resources(text)) is (write is restoration)


@pytest.mark.parametrize("before", [CASES["own"], CASES["template"]], ids=["own", "template"])
def test_revert_keeps_a_colleagues_change(before: str) -> None:
    text = cib(before)
    protected = after(text, [protection(text)])
    ours = etree.fromstring(protected).find(".//primitive//op[@name='migrate_to']").get("id")
    longer = op_commands.set_operation(
        "vm1", {"id": ours, "name": "migrate_to", "interval": "0s", "timeout": "900s"}
    )
    changed = after(protected, [longer])
    known = parse_cib(after(changed, [restoration(changed)])).vms[0]
    assert (known.migrate_to_timeout_s, known.migrate_to_on_fail) == (900, "restart")
    other = op_commands.set_operation(
        "vm1", {"id": ours, "name": "migrate_to", "interval": "0s", "on-fail": "standby"}
    )
    changed = after(protected, [other])
    assert parse_cib(after(changed, [restoration(changed)])).vms[0].migrate_to_on_fail == "standby"
