"""The scheduler gives the same answer for a part of the CIB as for the whole."""

from __future__ import annotations

import os

import pytest
from lxml import etree

from backends.pacemaker.scheduler.batch import moves_together
from backends.pacemaker.scheduler.excerpt import excerpt
from backends.pacemaker.scheduler.probes import without_empty_probes
from support.pacemaker import large_clusters
from support.pacemaker.cibs import cib, history, nvpairs, op, vm
from support.pacemaker.generated_clusters import Cluster, cluster
from support.pacemaker.moves_with_less import run, same_with_less, same_without_probes

CLUSTERS = int(os.environ.get("VMFERRY_MOVE_CLUSTERS", "40"))
"""The suite `scheduler` asks about 5,000."""
BATCH = 20

pytestmark = pytest.mark.usefixtures("tools")


@pytest.mark.parametrize("first", range(0, CLUSTERS, BATCH))
@pytest.mark.parametrize("always", [(), ("utilization",), ("failed-start",)], ids=str)
def test_the_answer_with_less_is_the_answer_with_the_whole(
    first: int, always: tuple[str, ...]
) -> None:
    seeds = range(first, first + BATCH)
    answered = [same_with_less(cluster(seed, *always), f"seed {seed}") for seed in seeds]
    assert any(answered), "none of these clusters was answered with less"


@pytest.mark.parametrize("first", range(0, CLUSTERS, BATCH))
def test_empty_probes_change_no_answer(first: int) -> None:
    seeds = range(first, first + BATCH)
    answered = [same_without_probes(cluster(seed), f"seed {seed}") for seed in seeds]
    assert any(answered), "all these clusters have kept their probes"


def test_without_stickiness_the_scheduler_gets_no_empty_probes() -> None:
    whole = large_clusters.at_rest(4, 24).replace(b'value="100"', b'value="0"')
    assert b'rc-code="7"' not in without_empty_probes(whole)
    asked = Cluster(whole, large_clusters.vms(1), large_clusters.nodes(4)[1:], ())
    assert same_without_probes(asked, "no stickiness") == len(asked.nodes)


@pytest.mark.parametrize("build", [large_clusters.balanced, large_clusters.with_failed_start])
def test_utilization_and_an_unrelated_failure_need_no_whole_cib(build) -> None:
    asked = Cluster(build(4, 24), large_clusters.vms(1), large_clusters.nodes(4)[1:], ())
    assert same_with_less(asked, build.__name__) == len(asked.nodes)


def colocate(other: str, score: str) -> str:
    return f'<rsc_colocation id="tie" rsc="vm0000" with-rsc="{other}" score="{score}"/>'


DRAWN_TO_NODE2 = '<rsc_location id="drawn" rsc="vm0000" node="node2" score="200"/>'


@pytest.mark.parametrize(
    ("constraints", "is_certain"),
    [
        pytest.param(colocate("vm0001", "-INFINITY"), True, id="apart"),
        pytest.param(colocate("vm0004", "INFINITY"), True, id="together"),
        pytest.param(colocate("vm0004", "-INFINITY"), False, id="not yet apart"),
        pytest.param(colocate("vm0001", "INFINITY"), False, id="not yet together"),
        pytest.param(colocate("vm0004", "INFINITY") + DRAWN_TO_NODE2, False, id="drawn away"),
    ],
)
def test_a_dependent_that_cancels_out_stickiness_needs_the_whole_cib(constraints, is_certain):
    root = etree.fromstring(large_clusters.at_rest(4, 8))
    root.find("configuration/constraints").extend(etree.fromstring(f"<all>{constraints}</all>"))
    asked = Cluster(etree.tostring(root), ("vm0000",), ("node3", "node4"), ())
    same_with_less(asked, constraints)
    assert (excerpt(root, asked.vms, asked.nodes) is not None) == is_certain


def test_colocated_vms_that_move_together_need_no_whole_cib():
    root = etree.fromstring(large_clusters.at_rest(4, 8))
    root.find("configuration/constraints").append(etree.fromstring(colocate("vm0004", "INFINITY")))
    asked = Cluster(etree.tostring(root), ("vm0000", "vm0004"), ("node3", "node4"), ())
    assert same_with_less(asked, "together") == len(asked.nodes)


@pytest.mark.parametrize("score", [100, 150])
def test_a_dependent_that_cancels_out_stickiness_on_one_target_leaves_the_other_certain(score):
    """From node2 the VM goes on to the node with the fewest resources."""
    constraints = f"""<all>
      <rsc_colocation id="apart" rsc="vm0008" with-rsc="vm0007" score="-INFINITY"/>
      <rsc_location id="home" rsc="vm0008" node="node1" score="200"/>
      <rsc_location id="second" rsc="vm0008" node="node2" score="{score}"/>
    </all>"""
    root = etree.fromstring(large_clusters.at_rest(4, 12))
    root.find("configuration/constraints").extend(etree.fromstring(constraints))
    asked = Cluster(etree.tostring(root), ("vm0007",), ("node2", "node3"), ())
    assert same_with_less(asked, constraints) == 1


def test_an_ordinary_cluster_is_answered_with_little() -> None:
    """VMs that need a clone on their node, as shared storage has it."""
    nodes, names = ("alpha", "bravo", "charlie"), [f"vm{number}" for number in range(300)]
    dummy = 'class="ocf" provider="pacemaker" type="Dummy"'
    virtual = 'type="VirtualDomain" class="ocf" provider="heartbeat"'
    status = "".join(
        history(
            number,
            node,
            dlm=[op("dlm", "start", 5)],
            **{
                name: [op(name, *(("start", 6) if at % 3 == number - 1 else ("monitor", 6)),
                          rc=0 if at % 3 == number - 1 else 7)]
                for at, name in enumerate(names)
            },
        ).replace(f'"dlm" {virtual}', f'"dlm" {dummy}')
        for number, node in enumerate(nodes, 1)
    )  # fmt: skip
    text = cib(
        f'<clone id="storage"><primitive id="dlm" {dummy}/></clone>'
        + "".join(vm(name, {"allow-migrate": "true"}) for name in names),
        constraints="".join(
            f'<rsc_order id="o-{name}" first="storage" then="{name}"/>'
            f'<rsc_colocation id="c-{name}" rsc="{name}" with-rsc="storage" score="INFINITY"/>'
            for name in names
        ),
        rsc_defaults=nvpairs("meta_attributes", "sticky", {"resource-stickiness": "1"}),
        status=status,
    )
    request = moves_together(text, ["vm0"], ["bravo", "charlie"])
    assert request is not None
    assert len(request.stdin) < 10_000
    predictions = request.parse(*run(request.argv, request.stdin))
    assert [str(*each.moved) for each in predictions.values()] == [
        "migrate vm0 from alpha to bravo",
        "migrate vm0 from alpha to charlie",
    ]
