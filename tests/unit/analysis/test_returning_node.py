"""What is news when a node returns."""

import pytest

from backends.analysis.health.events import changes
from backends.model.cluster import Failure, NodeState
from backends.model.replace import replace
from support.core.clusters import NODES, make_cluster


@pytest.mark.parametrize(
    ("state", "is_news"), [(NodeState.PENDING, False), (NodeState.ONLINE, True)]
)
def test_a_failure_from_before_its_reboot_is_not_reported_again(state, is_news):
    def with_alpha(state):
        return make_cluster(nodes=(replace(NODES[0], state=state), *NODES[1:]))

    after = replace(with_alpha(state), failures=(Failure("web1", "alpha", "start", 1, "error", 9),))
    kinds = {each.kind for each in changes(with_alpha(NodeState.OFFLINE), after)}
    assert ("failure" in kinds) is is_news
