"""Without stickiness, Pacemaker refills a node as its VMs leave. An evacuation prevents that."""

import json

import pytest

from search.traits import configured
from support.engine.copies import Log, without_trace
from support.engine.operator import DONE

pytestmark = [pytest.mark.lab, pytest.mark.variant]
FREE_TO_DRIFT = [
    "stickiness 0",
    "preference app1 charlie -50",  # This cancels the preference that app1 has in the lab.
    "preference web1 charlie 10",
    "preference web2 charlie 10",
]
"""Both VMs of alpha go to charlie, from where Pacemaker would send app1 to alpha."""


@pytest.fixture
def drifting_lab(settled_lab):
    with configured(settled_lab, FREE_TO_DRIFT):
        yield settled_lab


def test_no_vm_moves_onto_the_node_and_all_end_as_planned(drifting_lab, operator, aftermath):
    lab = drifting_lab
    said = operator.run("evacuate", "alpha", "--dry-run", "--json").expect(DONE).said
    assert "constraints keep app1" in said
    plan = next(json.loads(line) for line in said.splitlines() if line.startswith("{"))
    targets = {row["vm"]: row["target"] for row in plan["overview"]["vms"]}
    expected = lab.cluster.placement() | targets
    with without_trace(lab, aftermath):
        log = Log(lab)
        operator.run("evacuate", "alpha", "--yes").expect(DONE)
        arrivals = log.find(r"Result of migrate_from operation for \S+ on (\S+):")
        assert arrivals and "alpha" not in arrivals
        assert lab.cluster.placement() == expected
        lab.cluster.ask("cibadmin", "--delete", "--xpath", "//node/*[nvpair/@name='standby']")
