"""An operator changes a ban or a preference that is already there."""

import pytest

from lab.site import WEB2
from support.engine.operator import DONE

pytestmark = pytest.mark.variant


def constraints(lab):
    return lab.run("alpha", "cibadmin", "--query", "--scope", "constraints")


def test_a_ban_and_a_preference_are_replaced(operator, aftermath, lab):
    for line, expires in (
        (f"ban {WEB2} bravo --for 1h", True),
        (f"ban {WEB2} bravo --for 2d", True),
        (f"ban {WEB2} bravo", False),
        (f"prefer {WEB2} charlie --for 2d", True),
        (f"prefer {WEB2} bravo", False),
    ):
        before = constraints(lab)
        operator.run(*line.split(), "--yes").expect(DONE)
        assert constraints(lab) != before, line
        assert ("date_expression" in constraints(lab)) == expires, line
    assert lab.where(WEB2) == "bravo"
    operator.run("prefer", WEB2, "bravo", "--lift", "--yes").expect(DONE)
    aftermath.check()
