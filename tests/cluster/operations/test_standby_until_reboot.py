"""crmsh 5 writes a standby until the next reboot into the CIB, past the attribute daemon."""

import os
import re

import pytest

from lab import Lab
from support.engine.operator import DONE, REFUSED, Operator
from support.waiting import PATIENCE_S


def type_crm(lab, words):
    lab.run("alpha", "env", "HOME=/root", "crm", "node", *words.split())
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "the cluster is idle")


def wait_until_gone(lab):
    lab.wait(lambda: not lab.cluster.standby_until_reboot(), PATIENCE_S, "the attribute is gone")


@pytest.mark.lab
@pytest.mark.variant
def test_unstandby_ends_it_and_the_advice_removes_what_crm_leaves_of_it(tmp_path):
    """Each part needs a node of whose standby the daemon has never heard."""
    with Lab.up(base=f"crmsh-{os.getpid()}", owner=os.getpid()) as lab:
        lab.enter_network()
        operator = Operator(lab, tmp_path)
        type_crm(lab, "standby charlie reboot")
        assert lab.cluster.standby_until_reboot() == ["charlie"]
        operator.run("unstandby", "charlie", "--yes").expect(DONE)
        wait_until_gone(lab)

        type_crm(lab, "standby bravo reboot")
        type_crm(lab, "online bravo")
        refusal = operator.run("evacuate", "bravo", "--dry-run").expect(REFUSED).said
        lab.run("alpha", "sh", "-c", re.search(r"crm_standby .*--delete", refusal)[0])
        wait_until_gone(lab)
        operator.run("evacuate", "bravo", "--dry-run").expect(DONE)
