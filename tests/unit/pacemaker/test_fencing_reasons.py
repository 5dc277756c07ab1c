"""The scheduler's reasons for a fencing, in the operator's words."""

import pytest

from support.pacemaker.actions import parse_actions


@pytest.mark.parametrize("reason", ["termination was requested", "fencing was requested"])
def test_a_requested_fencing_reads_the_same_in_each_release(reason):
    actions = f'<actions><node_action node="bravo" reason="{reason}"/></actions>'
    (fencing,) = parse_actions(f"<pacemaker-result>{actions}</pacemaker-result>".encode())
    assert fencing.reason == "somebody asked for that"
