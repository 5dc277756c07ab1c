"""Options that affect guests whatever the scores are."""

from __future__ import annotations

import pytest

from backends.analysis.moves.verdict import assess_move
from backends.analysis.placement import of_vm
from backends.model.cluster import VM, Cluster
from backends.model.plan import Prediction, VerdictKind
from backends.pacemaker.cib.parser import parse_cib
from backends.pacemaker.cluster import build_cluster
from backends.pacemaker.status import parse_status
from support.pacemaker.actions import parse_actions
from support.pacemaker.cibs import cib, nvpairs, vm
from system.pacemaker.test_obstacles import MON, status


def shown(text: bytes, mon: bytes = MON) -> Cluster:
    return build_cluster(parse_status(mon), parse_cib(text))


def vm1(text: bytes) -> VM:
    found = shown(text).vm("vm1")
    assert found is not None
    return found


def with_stop(words: str) -> str:
    stop = f'<op id="vm1-stop" name="stop" interval="0s" {words}/>'
    return vm("vm1").replace("<operations>", f"<operations>{stop}")


@pytest.mark.parametrize(
    ("resource", "limit_s"),
    [
        (vm("vm1"), 15.0),
        (with_stop('timeout="180s"'), 175.0),
        (with_stop('timeout="3s"'), 0.0),
        (vm("vm1", parameters={"force_stop": "true"}), 0.0),
        (vm("vm1", attributes='class="ocf" provider="alteeve" type="server"'), None),
    ],
)
def test_a_guest_has_the_timeout_of_its_stop_less_what_the_agent_keeps(
    resource: str, limit_s: float | None
) -> None:
    assert vm1(cib(resource, status=status())).shutdown_limit_s == limit_s


@pytest.mark.parametrize(
    ("said", "fencing", "happens"),
    [
        (None, "true", "fence"),
        (None, "false", "block"),
        ("standby", "true", "fence"),
        ("restart", "true", "restart"),
        ("fence", "false", "stop"),
        ("ignore", "true", "ignore"),
    ],
)
def test_a_failed_stop_has_consequences_of_its_own(
    said: str | None, fencing: str, happens: str
) -> None:
    """As crm_simulate of 2.1.5 and 3.0.1 responds to it."""
    on_fail = f'on-fail="{said}"' if said else ""
    stop = f'<op id="s" name="stop" interval="0" {on_fail}/>'
    options = {"stonith-enabled": fencing}
    found = vm1(cib(vm("vm1", operations=stop), status=status(), options=options))
    assert found.stop_on_fail == happens


def test_on_fail_is_read_of_both_halves_of_a_migration() -> None:
    block = nvpairs("meta_attributes", "op-defaults", {"on-fail": "block"})
    found = vm1(cib(vm("vm1"), op_defaults=block, status=status()))
    assert (found.migrate_to_on_fail, found.migrate_from_on_fail) == ("block", "block")
    assert found.blocks_on_failure
    assert not vm1(cib(vm("vm1"), status=status())).blocks_on_failure


def test_a_stickiness_of_infinity_is_named_where_it_keeps_a_group() -> None:
    sticky = nvpairs("meta_attributes", "sticky", {"resource-stickiness": "INFINITY"})
    group = f'<group id="g">{vm("vm1")}{vm("vm9")}</group>'
    cluster = shown(cib(group, rsc_defaults=sticky, status=status()))
    found = assess_move(cluster, ("vm1",), "bravo", Prediction(()))
    assert found.kind is VerdictKind.REFUSED
    assert "resource-stickiness of g is INFINITY" in found.reasons[0]
    assert "depends on" not in found.reasons[0]


def test_unfencing_is_not_told_as_fencing() -> None:
    text = b"""<pacemaker-result><actions>
    <node_action task="Fence (on)" node="alpha" reason="Device definition changed"/>
    <node_action task="Fence (reboot)" node="bravo" reason="lost"/>
    </actions></pacemaker-result>"""
    assert [str(action) for action in parse_actions(text)] == ["fence bravo"]


@pytest.mark.parametrize(
    ("flag", "words"),
    [
        (b'<cluster_options stop-all-resources="true"/>', "stop-all-resources is set"),
        (b"", "locked to alpha"),
    ],
)
def test_what_stops_a_vm_before_any_score_does_is_named(flag: bytes, words: str) -> None:
    started = b'role="Started" active="true" managed="true">\n<node name="alpha" id="1"/>'
    stopped = b'role="Stopped" active="false" managed="true"'
    stopped += b">" if flag else b' locked_to="alpha">'
    mon = MON.replace(b"</summary>", flag + b"</summary>").replace(started, stopped)
    cluster = shown(cib(vm("vm1"), status=status()), mon)
    found = cluster.vm("vm1")
    assert found is not None and found.node is None
    assert any(words in reason for reason in of_vm(cluster, found, None).reasons)
