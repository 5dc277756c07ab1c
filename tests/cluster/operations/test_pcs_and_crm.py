"""The real pcs and crmsh do what "Coming from pcs or crm" says."""

import pytest
from lxml import etree

from lab import releases
from lab.fixture import NODES
from lab.power import list_fenced
from support.engine.copies import rest
from support.pcs_and_crm import EFFECTS, ROWS, fill
from support.waiting import PATIENCE_S

TOOLS = ["pcs", "crm"] if releases.of_nodes(None, NODES)[0] == releases.HOST else ["crm"]
"""Nodes of other releases have no pcs."""
pytestmark = [pytest.mark.variant, pytest.mark.parametrize("tool", TOOLS)]
VM, NODE = "web2", "charlie"


@pytest.fixture
def run(settled_lab, tool):
    def run(row, *options):
        words = fill(ROWS[row][tool], VM, NODE).split()
        return settled_lab.run("alpha", tool, *options, *words)

    return run


def test_the_rows_for_vms_and_nodes_have_their_effects(lab, run):
    def holds(xpath):
        return etree.fromstring(lab.cluster.ask("cibadmin", "--query")).xpath(fill(xpath, VM, NODE))

    assert VM in run("status")
    boot_id = lab.wait_guest(VM).boot_id
    for row in ("cleanup VM", "refresh VM", "move VM NODE"):
        run(row)
        rest(lab)
    assert (lab.where(VM), lab.wait_guest(VM).boot_id) == (NODE, boot_id)
    run("restart VM")
    assert lab.wait_guest(VM).boot_id != boot_id

    for row, effect in EFFECTS.items():
        assert not holds(effect), row
        run(row)
        rest(lab)
        assert holds(effect), row


def test_a_node_is_fenced(lab, run, tool):
    before = list_fenced(lab).count(NODE)
    run("fence-test NODE", *(["--force"] if tool == "crm" else []))
    lab.wait(lambda: list_fenced(lab).count(NODE) > before, PATIENCE_S, f"{NODE} is fenced")


def test_a_confirmed_fencing_lets_the_vms_start_elsewhere(lab, run):
    lab.break_fencing()
    lab.kill(NODE)
    unclean = f"./nodes/node[@name='{NODE}'][@online='false'][@unclean='true']"
    lab.wait(lambda: lab.crm_mon().find(unclean) is not None, PATIENCE_S, f"{NODE} is unclean")
    run("confirm-fencing NODE", "--force")
    lab.wait(lambda: lab.where("app1") in ("alpha", "bravo"), PATIENCE_S, "app1 runs again")
