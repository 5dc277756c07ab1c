"""Whether each node can be fenced by the devices in use."""

from __future__ import annotations

from collections.abc import Mapping

import pytest

from backends.doctor.checks.resource import fencing
from backends.doctor.context import CheckContext
from backends.doctor.resources import Resource
from backends.model.cluster import Failure
from backends.model.findings import State
from backends.model.replace import replace
from support.doctor.cases import make, vm
from support.doctor.cases import resource as configured

Pairs = Mapping[str, str]


def device(name: str, parameters: Pairs | None = None, meta: Pairs | None = None) -> Resource:
    return Resource(name, "stonith:fence_ipmilan", parameters or {}, meta or {})


def told(context: CheckContext) -> list[tuple[State, str | None]]:
    return [(each.state, each.node) for each in fencing.judge(context)]


def with_devices(*devices: Resource) -> CheckContext:
    return make(others=devices)


def test_devices_that_are_disabled_fence_nobody() -> None:
    stopped = {"target-role": "Stopped"}
    both = with_devices(device("f1", meta=stopped), device("f2", meta=stopped))
    (finding,) = fencing.judge(both)
    assert (
        finding.state is State.WRONG
        and "disabled, or banned from every node: f1, f2" in finding.seen
    )
    one = with_devices(device("f1", meta=stopped), device("f2"))
    assert sorted(state for state, _ in told(one)) == [State.OK, State.WARNING]


def test_a_device_that_is_kept_from_every_node_fences_nobody() -> None:
    context = with_devices(device("f1"))
    for nodes, unfenced in (({"alpha"}, "bravo"), ({"alpha", "bravo"}, None)):
        barred = {"f1": frozenset(nodes)}
        configuration = replace(context.configuration, barred=barred)
        assert told(replace(context, configuration=configuration)) == [(State.WRONG, unfenced)]


@pytest.mark.parametrize(
    "parameters",
    [
        {},
        {"pcmk_host_list": "alpha bravo"},
        {"pcmk_host_list": "alpha,bravo"},
        {"pcmk_host_map": "alpha:1;bravo:2,3"},
        {"pcmk_host_list": "alpha", "pcmk_host_map": "bravo:2"},
        {"pcmk_host_list": "alpha", "pcmk_host_check": "none"},
        {"pcmk_host_list": "alpha", "pcmk_host_check": "dynamic-list"},
    ],
)
def test_every_node_is_covered(parameters: Pairs) -> None:
    assert told(with_devices(device("f1", parameters))) == [(State.OK, None)]


def test_a_node_that_no_device_is_for_is_named() -> None:
    listed = {"pcmk_host_list": "alpha"}
    assert told(with_devices(device("f1", listed))) == [(State.WRONG, "bravo")]
    both = (device("f1", listed), device("f2", {"pcmk_host_map": "bravo:7"}))
    assert told(with_devices(*both)) == [(State.OK, None)]
    watched = make(others=both[:1], options={"stonith-watchdog-timeout": "10s"})
    assert told(watched) == [(State.OK, None)]


@pytest.mark.parametrize(
    ("requires", "fencing_on", "wrong"),
    [("nothing", True, 1), ("Quorum", True, 1), ("fencing", True, 0), ("nothing", False, 0)],
)
def test_a_vm_that_does_not_wait_for_the_fencing_of_its_node(
    requires: str, *, fencing_on: bool, wrong: int
) -> None:
    own = configured(meta={"requires": requires})
    context = make(vms=[(vm(), own)], others=[device("f1")])
    context = replace(context, configuration=replace(context.configuration, fences=fencing_on))
    found = [each for each in fencing.judge(context) if each.check == "requires"]
    assert [each.state for each in found] == [State.WRONG] * wrong


def test_nodes_that_are_never_fenced_at_the_start_of_the_cluster() -> None:
    context = make(others=[device("f1")], options={"startup-fencing": "false"})
    found = {each.check: each.state for each in fencing.judge(context)}
    assert found == {"startup-fencing": State.WARNING, "fencing": State.OK}


@pytest.mark.parametrize(("unclean", "state"), [(False, State.WARNING), (True, State.WRONG)])
def test_a_failed_device_is_an_error_while_its_node_waits_to_be_fenced(unclean, state) -> None:
    context = with_devices(
        device("f1", {"pcmk_host_list": "alpha"}), device("f2", {"pcmk_host_list": "bravo"})
    )
    alpha, bravo = context.cluster.nodes
    failure = Failure("f2", "alpha", "start", 1, "error", None)
    nodes = (alpha, replace(bravo, unclean=unclean))
    cluster = replace(context.cluster, nodes=nodes, failures=(failure,))
    (finding,) = fencing.judge(replace(context, cluster=cluster))
    assert (finding.state, finding.node) == (state, "bravo")
    assert ("vmferry confirm-fencing bravo" in str(finding.fixes)) is unclean
