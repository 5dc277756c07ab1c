"""A colleague uses pcs on the VM that is migrating."""

from tempfile import NamedTemporaryFile

import pytest

from lab.pace import held, hurried
from lab.system import call
from support.engine.aftermath import in_maintenance, leftovers
from support.engine.copies import fail_copy, is_copying, rest
from support.engine.operator import FAILED
from support.engine.tally import Cause

MIGRATE = ("migrate", "web2", "bravo", "--yes")


def pcs(lab, line):
    """Apply what this machine's pcs makes of web2, since nodes of other releases have no pcs."""
    resource = ("cibadmin", "--query", "--xpath", "//primitive[@id='web2']")
    with NamedTemporaryFile("w") as cib:
        cib.write(
            '<cib validate-with="pacemaker-3.8" crm_feature_set="3.0.14" '
            'admin_epoch="0" epoch="1" num_updates="0">'
            f"<configuration><crm_config/><nodes/><resources>{lab.cluster.ask(*resource)}"
            "</resources><constraints/></configuration><status/></cib>"
        )
        cib.flush()
        call("pcs", "-f", cib.name, *line.split())
        changed = call("env", f"CIB_file={cib.name}", *resource)
    lab.cluster.ask("cibadmin", "--replace", "--scope", "resources", "--xml-text", changed)


def has_record(lab):
    return any(each.get("id", "").startswith("vmferry-") for each in lab.cib().iter())


def test_a_copy_that_loses_its_protection_is_guarded(operator, aftermath, lab):
    with operator.running(*MIGRATE) as move, held(lab, "web2"):
        move.until(lambda: is_copying(lab, "web2"), "the copy")
        pcs(lab, "resource update web2 op migrate_to timeout=600s")
        move.until(lambda: in_maintenance(lab), "the guard of web2")
        fail_copy(lab, "web2")
        move.end().expect(FAILED)
    aftermath.check_harm((), Cause.POWER)
    assert lab.cib().find(".//op[@timeout='600s']") is not None and not has_record(lab)


@pytest.mark.variant
def test_a_vm_that_is_disabled_during_its_copy_stops(operator, lab):
    with operator.running(*MIGRATE) as move:
        with held(lab, "web2"):
            move.until(lambda: is_copying(lab, "web2"), "the copy")
            pcs(lab, "resource disable web2")
            move.until(lambda: in_maintenance(lab), "the guard of web2")
        with hurried(lab):
            assert "target-role=Stopped" in move.end().expect(FAILED).said
    rest(lab)
    assert not (lab.where("web2") or in_maintenance(lab) or leftovers(lab) or has_record(lab))
