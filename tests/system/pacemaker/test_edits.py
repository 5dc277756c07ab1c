"""vmferry predicts how a command changes a CIB, compared with the real command."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest
from lxml import etree

from backends.model.commands import (
    constraint_commands,
    guest_commands,
    history_commands,
    node_commands,
    op_commands,
    resource_commands,
)
from backends.model.plan import Command
from backends.pacemaker.cib.edits import apply_commands
from backends.pacemaker.cib.parser import parse_cib
from support.pacemaker.cibs import cib, history, op, vm

MIGRATE_TO = '<op id="vm1-migrate_to" name="migrate_to" interval="0s" timeout="60s"/>'
NAMED = {"id": "vm1-migrate_to", "name": "migrate_to", "interval": "0s"}
NEW = (("id", "vm1-from"), ("name", "migrate_from"), ("interval", "0s"), ("timeout", "90s"))
START = cib(
    vm("vm1", {"allow-migrate": "true"}, MIGRATE_TO) + vm("vm2"),
    constraints='<rsc_location id="loves" rsc="vm1" node="alpha" score="50"/>',
    status=history(1, "alpha", vm1=[op("vm1", "start", 5)], vm2=[op("vm2", "start", 6)]),
)


def meaning(text: bytes) -> tuple[object, ...]:
    """What counts in a CIB, without the ids that tools make up and the order they leave."""
    root = etree.fromstring(text)
    parsed = parse_cib(text)
    constraints = sorted(
        sorted((str(k), str(v)) for k, v in element.attrib.items())
        for element in root.iterfind("configuration/constraints/*")
    )
    pairs = sorted(
        (str(pair.getparent().getparent().get("id")), pair.get("name"), pair.get("value"))  # type: ignore[union-attr]
        for section in ("nodes", "resources")
        for pair in root.iterfind(f"configuration/{section}//nvpair")
    )
    return parsed.vms, constraints, pairs


@pytest.mark.usefixtures("tools")
@pytest.mark.parametrize(
    "sequence",
    [
        [constraint_commands.move("vm1", "bravo")],
        [constraint_commands.move("vm1", "bravo"), constraint_commands.move("vm1", "charlie")],
        [constraint_commands.move("vm1", "bravo"), constraint_commands.clear("vm1")],
        [constraint_commands.move("vm1", "bravo"), constraint_commands.clear_move("vm1", "bravo")],
        [
            constraint_commands.move("vm1", "bravo"),
            constraint_commands.clear_move("vm1", "charlie"),
        ],
        [
            constraint_commands.move("vm1", "bravo"),
            constraint_commands.move("vm2", "bravo"),
            constraint_commands.clear("vm1"),
        ],
        [constraint_commands.move_together({"vm1": "bravo", "vm2": "charlie"})],
        [
            constraint_commands.move("vm1", "charlie"),
            constraint_commands.move_together({"vm1": "bravo"}),
        ],
        [
            constraint_commands.move_together({"vm1": "bravo", "vm2": "bravo"}),
            constraint_commands.clear("vm2"),
        ],
        [resource_commands.set_maintenance("vm1")],
        [resource_commands.set_maintenance("vm2")],
        [
            resource_commands.set_maintenance("vm1"),
            resource_commands.restore_maintenance("vm1", None),
        ],
        [
            resource_commands.set_maintenance("vm1"),
            resource_commands.restore_maintenance("vm1", "false"),
        ],
        [
            op_commands.override_migration(
                "vm1",
                (("id", "vm1-migrate_to"),),
                NEW,
                block=True,
                timeout_s=240,
                parameters={"migrate_options": "--auto-converge"},
            )
        ],
        [op_commands.block_failed_migrations("vm1", [(("id", "vm1-migrate_to"),), NEW])],
        [
            constraint_commands.move("vm1", "bravo"),
            constraint_commands.delete_constraint("cli-prefer-vm1"),
        ],
        [constraint_commands.delete_constraint("cli-prefer-vm1")],
        [resource_commands.set_parameter("vm1", "migration_transport", "ssh")],
        [resource_commands.set_parameter("vm2", "config", "/vm/other.xml")],
        [op_commands.set_operation("vm1", {**NAMED, "timeout": "300s", "on-fail": "block"})],
        [op_commands.set_operation("vm2", {**NAMED, "id": "vm2-to", "timeout": "300s"})],
        [node_commands.standby("bravo", on=True)],
        [node_commands.standby("bravo", on=True), node_commands.standby("bravo", on=False)],
        [node_commands.standby("bravo", on=True), node_commands.delete_standby("bravo")],
        [node_commands.set_node_maintenance("bravo")],
        [
            node_commands.set_node_maintenance("bravo"),
            node_commands.end_node_maintenance("bravo"),
        ],
    ],
    ids=lambda sequence: " ; ".join(map(str, sequence)),
)
def test_edits_match_what_the_real_commands_write(
    tmp_path: Path, sequence: Sequence[Command]
) -> None:
    file = tmp_path / "cib.xml"
    file.write_bytes(START)
    for command in sequence:
        subprocess.run(
            command.argv,
            env={**os.environ, "CIB_file": str(file)},
            check=True,
            capture_output=True,
        )
    root = etree.fromstring(START)
    apply_commands(root, sequence)
    assert meaning(etree.tostring(root)) == meaning(file.read_bytes())


@pytest.mark.usefixtures("tools")
def test_a_ban_on_the_target_is_lifted_and_one_elsewhere_stays(tmp_path: Path) -> None:
    ban = '<rsc_location id="cli-ban-vm1-on-{0}" rsc="vm1" role="Started" node="{0}" {1}/>'
    minus = 'score="-INFINITY"'
    banned = START.replace(
        b"<rsc_location ",
        f"{ban.format('bravo', minus)}{ban.format('charlie', minus)}<rsc_location ".encode(),
        1,
    )
    file = tmp_path / "cib.xml"
    file.write_bytes(banned)
    move = constraint_commands.move("vm1", "bravo")
    environment = {**os.environ, "CIB_file": str(file)}
    subprocess.run(move.argv, env=environment, check=True, capture_output=True)
    root = etree.fromstring(banned)
    apply_commands(root, [move])
    assert meaning(etree.tostring(root)) == meaning(file.read_bytes())


@pytest.mark.usefixtures("tools")
def test_constraint_on_a_removed_node_survives_clear_but_can_be_deleted(tmp_path: Path) -> None:
    """Such constraints outlast their node, and the end of a move must not wait for them."""
    ban = (
        '<rsc_location id="cli-ban-vm1-on-{0}" rsc="vm1" role="Started" node="{0}" '
        'score="-INFINITY"/>'
    )
    both = f"{ban.format('bravo')}{ban.format('delta')}<rsc_location "
    banned = START.replace(b"<rsc_location ", both.encode(), 1)
    left: tuple[tuple[Command, list[str]], ...] = (
        (constraint_commands.clear("vm1"), ["cli-ban-vm1-on-delta"]),
        (constraint_commands.delete_constraint("cli-ban-vm1-on-delta"), []),
    )
    file = tmp_path / "cib.xml"
    file.write_bytes(banned)
    root = etree.fromstring(banned)
    for command, expected in left:
        environment = {**os.environ, "CIB_file": str(file)}
        subprocess.run(command.argv, env=environment, check=True, capture_output=True)
        apply_commands(root, [command])
        for text in (etree.tostring(root), file.read_bytes()):
            assert [each.id for each in parse_cib(text).constraints] == expected


def test_the_end_of_a_standby_ends_one_that_lasts_until_a_reboot() -> None:
    """`crm_standby` writes that one through a running daemon; it wins over the permanent one."""
    transient = (
        '<transient_attributes id="1"><instance_attributes id="status-1"><nvpair id="s" '
        'name="standby" value="on"/></instance_attributes></transient_attributes></node_state>'
    )
    root = etree.fromstring(START.replace(b"</node_state>", transient.encode(), 1))
    apply_commands(root, [node_commands.standby("alpha", on=False)])
    assert parse_cib(etree.tostring(root)).standby_until_reboot == {"alpha": True}
    apply_commands(root, [node_commands.delete_standby("alpha")])
    assert not parse_cib(etree.tostring(root)).standby_until_reboot


def test_a_command_that_is_not_known_is_not_guessed_at() -> None:
    with pytest.raises(ValueError, match="virsh"):
        apply_commands(etree.fromstring(START), [guest_commands.set_speed("vm1", "alpha", 5)])


def test_an_earlier_stay_is_forgotten_on_that_node_alone() -> None:
    """The real command asks a running controller; what it leaves behind was seen on the lab."""
    stay = [op("vm1", "start", 5), op("vm1", "stop", 7)]
    status = history(1, "alpha", vm1=stay, vm2=[op("vm2", "start", 6)])
    root = etree.fromstring(cib(vm("vm1") + vm("vm2"), status=status))
    apply_commands(root, [history_commands.clear_node_history("vm1", "alpha")])
    assert list(parse_cib(etree.tostring(root)).history) == ["vm2"]


def test_a_cleanup_forgets_failures_but_not_where_the_resource_runs() -> None:
    """The probe that follows finds it there."""
    root = etree.fromstring(START)
    apply_commands(root, [history_commands.cleanup("vm1", "alpha")])
    assert [each.task for each in parse_cib(etree.tostring(root)).history["vm1"]] == ["start"]
    apply_commands(root, [history_commands.clear_node_history("vm2", "bravo")])
    assert list(parse_cib(etree.tostring(root)).history) == ["vm1", "vm2"], "it never ran there"


def test_a_move_that_was_to_last_for_a_while_is_cleared_by_its_node() -> None:
    rule = (
        '<rsc_location id="cli-prefer-vm1" rsc="vm1"><rule id="r" score="INFINITY">'
        '<expression id="e" attribute="#uname" operation="eq" value="bravo"/>'
        '<date_expression id="d" operation="lt" end="2099-01-01"/></rule></rsc_location>'
    )
    root = etree.fromstring(cib(vm("vm1"), constraints=rule))
    apply_commands(root, [constraint_commands.clear_move("vm1", "alpha")])
    assert root.find("configuration/constraints/rsc_location") is not None
    apply_commands(root, [constraint_commands.clear_move("vm1", "bravo")])
    assert root.find("configuration/constraints/rsc_location") is None
