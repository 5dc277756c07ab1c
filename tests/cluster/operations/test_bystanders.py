"""No operation ends a guest that its plan does not name. The witnesses are those of the search:
boot ids, and every stop that the scheduler has ordered, even one that the guest escaped."""

import pytest

from search.trial import Script, replay

pytestmark = pytest.mark.lab
TIED = "colocation db1 web2 INFINITY, order db1 web2, colocation web1 app1 INFINITY"


def variant(script: str, codes: list[int], name: str):
    return pytest.param(script, codes, id=name, marks=pytest.mark.variant)


@pytest.mark.parametrize(
    ("script", "codes"),
    [
        pytest.param(
            f"3 | {TIED} | refresh db1, hand fail db1 bravo, cleanup db1, "
            "hand slow-move web1 charlie, abort web1",
            [0, 0, 0],
            id="without history",
        ),
        variant(
            "2 | set order app1 web2 db1, clone web1 db1, utilization utilization 5, stickiness 0 "
            "| refresh web2, refresh storage",
            [0, 0],
            "orders and utilization",
        ),
        variant(
            "2 | ping db1 web1, preference db1 bravo 200 | stop ping, hand standby bravo, "
            "unstandby bravo, unstandby bravo --allow-reboot, stop ping --allow-reboot",
            [4, 4, 0, 0],
            "attributes of agents",
        ),
    ],
)
def test_bystanders_keep_running_or_are_named(script: str, codes: list[int]) -> None:
    result = replay(Script.parse(script))
    assert result.faults == [], result.evidence
    assert [code for _, code, _ in result.operations] == codes, result.operations
