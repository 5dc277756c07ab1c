"""With a migration network, migrations that run at once never get the same port."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from lab import Lab
from lab.cib import VM
from lab.network import MIGRATION_SUFFIX
from support.engine.aftermath import Aftermath
from support.engine.copies import rest
from support.engine.operator import DONE, Operator
from support.waiting import PATIENCE_S

pytestmark = [pytest.mark.lab, pytest.mark.fleet]


@contextmanager
def lab_with(parameters: list[dict[str, str]]) -> Iterator[Lab]:
    """Start two nodes without a `migration-limit`, and a guest on alpha for each entry."""
    usual = {"memory_mib": 64, "buffer_mib": 4, "migration_mib_per_s": 16}
    suffix = {"migration_network_suffix": MIGRATION_SUFFIX}
    fleet = [
        VM(f"vm{number:02}", "alpha", parameters=suffix | own, **usual)
        for number, own in enumerate(parameters, 1)
    ]
    with Lab.up(base=f"ports-{os.getpid()}", nodes=2, owner=os.getpid(), fleet=fleet) as lab:
        lab.enter_network()
        lab.wait_guests()
        lab.cluster.ask("crm_attribute", "--name=migration-limit", "--delete")
        lab.cluster.ask("crm_attribute", "--name=node-action-limit", "--update=32")
        rest(lab)
        yield lab


def evacuate(lab: Lab, operator: Operator, node: str, *options: str) -> int:
    """Empty the node, and end its standby. Return the most migrations that were seen at once."""
    counts = [0]
    with operator.running("evacuate", node, "--yes", *options) as running:

        def has_ended() -> bool:
            counts.append(sum(task == "migrate_to" for *_, task in lab.cluster.pending()))
            return running.process.poll() is not None

        lab.wait(has_ended, 3 * PATIENCE_S, "the evacuation has ended")
        running.end().expect(DONE)
    assert node not in lab.cluster.placement().values()
    assert not lab.cib().findall(".//nvpair[@name='migrateuri']")
    assert not lab.cib().findall(".//rsc_order[@kind='Serialize']")
    lab.cluster.ask("cibadmin", "--delete", "--xpath", "//node/instance_attributes")
    rest(lab)
    return max(counts)


def test_twenty_guests_are_evacuated_three_times(tally, tmp_path):
    with lab_with([{}] * 20) as lab:
        aftermath, operator = Aftermath(lab, tally), Operator(lab, tmp_path / "operator")
        for node in ("alpha", "bravo", "alpha"):
            assert evacuate(lab, operator, node) > 1
        aftermath.check()


def test_the_uri_fits_a_user_and_a_remoteuri(tally, tmp_path):
    with lab_with([{}, {"migration_user": "root"}, {"remoteuri": "qemu+tcp://%n/system"}]) as lab:
        aftermath, operator = Aftermath(lab, tally), Operator(lab, tmp_path / "operator")
        assert evacuate(lab, operator, "alpha") > 1
        assert evacuate(lab, operator, "bravo", "--no-tune") == 1
        aftermath.check()


def test_guests_with_one_port_take_turns(tally, tmp_path):
    with lab_with([{"migrateport": "49200"}] * 3) as lab:
        aftermath, operator = Aftermath(lab, tally), Operator(lab, tmp_path / "operator")
        assert evacuate(lab, operator, "alpha", "--at-once", "3") == 1
        assert evacuate(lab, operator, "bravo", "--standby") == 1
        aftermath.check()
