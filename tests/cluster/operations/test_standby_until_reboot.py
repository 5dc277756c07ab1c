"""crmsh 5 writes a standby until the next reboot into the CIB, past the attribute daemon."""

import re

import pytest

from support.engine.operator import DONE, REFUSED
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.variant


def type_crm(lab, words):
    lab.run("alpha", "env", "HOME=/root", "crm", "node", *words.split())
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "the cluster is idle")


def test_unstandby_ends_it(settled_lab, operator):
    type_crm(settled_lab, "standby charlie reboot")
    operator.run("unstandby", "charlie", "--yes").expect(DONE)
    settled_lab.wait(lambda: not settled_lab.cluster.standby_until_reboot(), PATIENCE_S, "no trace")


def test_the_advice_removes_what_crm_node_online_leaves_of_it(settled_lab, operator):
    type_crm(settled_lab, "standby charlie reboot")
    type_crm(settled_lab, "online charlie")
    refusal = operator.run("evacuate", "charlie", "--dry-run").expect(REFUSED).said
    advice = re.search(r"crm_standby .*--delete", " ".join(refusal.split()))[0]
    settled_lab.run("alpha", "sh", "-c", advice)
    settled_lab.wait(lambda: not settled_lab.cluster.standby_until_reboot(), PATIENCE_S, "no trace")
    operator.run("evacuate", "charlie", "--dry-run").expect(DONE)
