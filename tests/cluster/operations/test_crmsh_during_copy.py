"""A colleague uses crmsh on a running cluster while vmferry moves a VM."""

from xml.etree.ElementTree import tostring

import pytest

from lab.pace import held
from support.engine.acting import modify
from support.engine.aftermath import in_maintenance
from support.engine.copies import is_copying, order_after
from support.engine.operator import DONE
from support.engine.tally import Cause


@pytest.mark.variant
def test_colleagues_maintenance_outlasts_the_hold(operator, aftermath, lab):
    modify(lab, order_after("web2", "app1"))
    with operator.running("migrate", "web2", "bravo", "--yes") as move:
        with held(lab, "web2"):
            move.until(lambda: is_copying(lab, "web2"), "the copy")
            assert in_maintenance(lab)
            lab.run("alpha", "crm", "--force", "resource", "maintenance", "app1", "on")
        move.end().expect(DONE)
    assert lab.where("web2") == "bravo" and len(in_maintenance(lab)) == 1
    assert b'id="vmferry-' not in tostring(lab.cib().find("configuration"))
    operator.run("maintenance", "app1", "--end", "--yes").expect(DONE)
    aftermath.check_harm((), Cause.CONFIRMED)
