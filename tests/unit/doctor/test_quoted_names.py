"""A name in an advised command stays one word, whatever it contains."""

import shlex

import pytest

from backends.analysis.health.holdups import advise_manual_fencing
from backends.model.cluster import Cluster, Node, NodeState, UnmanagedDomain
from backends.model.errors import Unknown
from backends.model.names import find_vm

NAME = "o'n; a"


def test_the_node_whose_fencing_is_to_be_confirmed():
    _, confirm = advise_manual_fencing(NAME)
    assert shlex.split(confirm.command) == ["vmferry", "confirm-fencing", NAME]


def test_the_domain_that_is_to_be_adopted():
    node = Node("alpha", "1", NodeState.ONLINE, unmanaged_domains=(UnmanagedDomain(NAME),))
    with pytest.raises(Unknown) as raised:
        find_vm(Cluster(nodes=(node,)), NAME)
    assert shlex.split(raised.value.fix.split("`")[1]) == ["vmferry", "adopt", NAME]
