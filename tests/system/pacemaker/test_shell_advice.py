"""Advice for the real pcs and crmsh changes a CIB file as Pacemaker's own tools would."""

from __future__ import annotations

import os
import shutil
import subprocess

import pytest
from lxml import etree

from backends.backend import CommandResult
from backends.clusters.live.fetch import COMMAND, split_answers
from backends.clusters.live.state import parse_state
from backends.model.cluster_shell import ClusterShell, in_shell
from backends.model.commands import (
    cib_commands,
    constraint_commands,
    node_commands,
    resource_commands,
)
from backends.pacemaker.agents import KNOWN

pytestmark = [pytest.mark.lab, pytest.mark.usefixtures("tools")]

CIB = """<cib validate-with="pacemaker-3.7" crm_feature_set="3.11.0" epoch="1" num_updates="0"
admin_epoch="0"><configuration>
<crm_config><cluster_property_set id="cib-bootstrap-options">
  <nvpair id="o1" name="stop-all-resources" value="true"/>
</cluster_property_set></crm_config>
<nodes><node id="2" uname="bravo"/><node id="1" uname="alpha"><instance_attributes id="nodes-1">
  <nvpair id="n1" name="standby" value="on"/>
  <nvpair id="n2" name="vmferry-rolling-reboot" value="x"/>
</instance_attributes></node></nodes>
<resources>
  <primitive id="web" class="ocf" provider="heartbeat" type="VirtualDomain">
    <instance_attributes id="p">
      <nvpair id="p1" name="config" value="/web.xml"/><nvpair id="p2" name="force_stop" value="1"/>
    </instance_attributes>
    <meta_attributes id="m"><nvpair id="m1" name="target-role" value="Stopped"/></meta_attributes>
    <operations><op id="to" name="migrate_to" interval="0s" timeout="600s" on-fail="block">
      <instance_attributes id="t">
        <nvpair id="t1" name="migration_transport" value="ssh"/>
      </instance_attributes>
    </op></operations>
  </primitive>
  <primitive id="ipmi" class="stonith" type="fence_ipmilan">
    <meta_attributes id="f"><nvpair id="f1" name="target-role" value="Stopped"/></meta_attributes>
  </primitive>
  <clone id="disks"><primitive id="disk" class="ocf" provider="pacemaker" type="Stateful"/>
    <meta_attributes id="c"><nvpair id="c1" name="promotable" value="true"/></meta_attributes>
  </clone>
</resources>
<constraints>
  <rsc_location id="cli-ban-web-on-alpha" rsc="web" node="alpha" score="-INFINITY"/>
  <rsc_location id="cli-ban-web-on-bravo" rsc="web" node="bravo" score="-INFINITY"/>
</constraints></configuration><status/></cib>"""
CONSTRAINTS = (
    '<rsc_order id="new" first="disks" then="web"/>',
    '<rsc_order id="new" first="disks" then="web" first-action="promote" then-action="start"/>',
    '<rsc_colocation id="new" rsc="web" with-rsc="disks" score="INFINITY"/>',
)
FOR_BOTH = (
    resource_commands.set_meta("web", "allow-migrate", "true"),
    resource_commands.set_meta("disks", "promoted-max", "2"),
    resource_commands.delete_meta("web", "target-role"),
    resource_commands.delete_meta("ipmi", "target-role"),
    resource_commands.set_parameter("web", "migrate_options", "--p2p --unsafe"),
    resource_commands.set_parameter("web", "migrate_options", "--unsafe"),
    "crm_resource --resource web --delete-parameter force_stop",
    constraint_commands.clear("web"),
    cib_commands.set_option("migration-limit", "2"),
    node_commands.unmark_for_reboot("alpha"),
    node_commands.standby("alpha", on=False),
    constraint_commands.delete_constraint("cli-ban-web-on-alpha"),
    *(cib_commands.create_element("constraints", each, "") for each in CONSTRAINTS),
)
FOR_PCS = (
    constraint_commands.clear_move("web", "alpha"),
    cib_commands.delete_option("stop-all-resources"),
    "crm_attribute --name stop-all-resources --delete",
)
CASES = [(ClusterShell.PCS, str(each)) for each in FOR_BOTH + FOR_PCS]
CASES += [(ClusterShell.CRM, str(each)) for each in FOR_BOTH]
DEFAULTS = {
    ("standby", "off"),
    ("kind", "Mandatory"),
    ("first-action", "start"),
    ("then-action", "start"),
}


def settings_after(folder, line):
    """Return each setting that is not a default, with the id of what it belongs to."""
    file = folder / "cib.xml"
    file.write_text(CIB)
    done = subprocess.run(
        ("sh", "-ec", f'pcs() {{ command pcs -f "$CIB_file" "$@"; }}; {line}'),
        env={**os.environ, "CIB_file": str(file), "HOME": str(folder)},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    root = etree.parse(file)
    found = {
        (p.xpath("string(../../@id)"), p.get("name"), p.get("value")) for p in root.iter("nvpair")
    }
    for element in root.xpath("//op | //constraints/*"):
        found |= {(element.get("id"), *item) for item in element.items()}
    return {each for each in found if each[1:] not in DEFAULTS}


@pytest.mark.parametrize(("shell", "line"), CASES)
def test_shell_command_has_the_effect_of_pacemakers_own(tmp_path, shell, line):
    advice = in_shell(line, shell, fence_devices={"ipmi"})
    assert advice.startswith(f"{shell} ")
    expected = settings_after(tmp_path, line)
    assert expected != settings_after(tmp_path, ":")
    assert settings_after(tmp_path, advice) == expected


@pytest.mark.parametrize(
    ("installed", "shell"),
    [("pcs", ClusterShell.PCS), ("crm", ClusterShell.CRM), ("", None), ("pcs crm", None)],
)
def test_state_names_the_only_shell_of_the_node(tmp_path, installed, shell):
    for program in ("sh", "cibadmin", "crm_mon", *installed.split()):
        (tmp_path / program).symlink_to(shutil.which(program))
    (tmp_path / "cib.xml").write_text(CIB)
    environment = {"PATH": str(tmp_path), "CIB_file": str(tmp_path / "cib.xml")}
    done = subprocess.run(COMMAND, env=environment, capture_output=True)
    answers = split_answers(CommandResult(done.returncode, done.stdout, done.stderr))
    assert parse_state("alpha", answers, KNOWN).cluster.shell is shell
