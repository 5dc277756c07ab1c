"""A colleague takes a node away from a VM that is held for the migration of another."""

import pytest

from lab.pace import held
from lab.site import APP1, CLONE, WEB2
from support.engine.acting import modify
from support.engine.copies import is_copying, rest
from support.engine.operator import DONE

pytestmark = pytest.mark.variant
STANDBY = ("crm_standby", "--node", "charlie", "--update", "on")
BAN_STORAGE = ("crm_resource", "--ban", "--resource", CLONE, "--node", "charlie")


@pytest.fixture(autouse=True)
def order(lab, aftermath):
    """app1 runs on charlie, and can only go to alpha."""
    modify(lab, f'<constraints><rsc_order id="o" first="{WEB2}" then="{APP1}"/></constraints>')
    aftermath.begin()


def is_held(lab):
    return lab.crm_mon().find(f".//resource[@id='{APP1}']").get("managed") == "false"


def bring_back(site, lab):
    lab.cluster.ask("crm_resource", "--clear", "--resource", CLONE)
    site.end_standby("charlie")
    rest(lab)


@pytest.mark.parametrize("act", [STANDBY, BAN_STORAGE], ids=["standby", "storage"])
def test_the_held_guest_migrates_live(site, operator, aftermath, lab, act):
    with operator.running("move", WEB2, "bravo", "--yes") as move:
        with held(lab, WEB2):
            move.until(lambda: is_copying(lab, WEB2) and is_held(lab), "the copy")
            lab.cluster.ask(*act)
            move.until(lambda: not is_held(lab), "the end of the hold")
        move.end().expect(DONE)
    rest(lab)
    assert lab.where(APP1) == "alpha"
    bring_back(site, lab)
    aftermath.check()
