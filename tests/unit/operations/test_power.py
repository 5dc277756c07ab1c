"""What the shutdown of a cluster stops, and what its start waits for."""

from itertools import chain

import pytest

from backends.model.cluster import LibvirtStatus, NodeKind, Operation, PauseReason, VMState
from backends.model.effects import meta_changed_by
from backends.model.replace import replace
from backends.model.resources import Resource, ResourceKind
from backends.model.shutdown import SHUTDOWN, NodeMark, ResourceMark, Shutdown
from backends.operations.workflows.power import edits, nodes
from backends.operations.workflows.power.shutdown import guests, preconditions
from backends.operations.workflows.power.shutdown.obstacles import Kind
from backends.operations.workflows.power.shutdown.options import Depth, ShutdownOptions
from backends.operations.workflows.power.shutdown.plan import ShutdownPlan, list_warnings
from backends.operations.workflows.power.start import readiness
from support.operations.states import (
    BLOCKED,
    HEALTHY,
    NO_LIBVIRT,
    OFFLINE,
    SILENCE,
    STANDBY,
    STOPPED,
    UNCLEAN,
    record,
    service,
    with_node,
    with_resources,
    with_vm,
)
from support.pacemaker import cibs

CLONE = Resource("clone", ResourceKind.CLONE)
OWNER = record("")
ALL = ["alpha", "bravo", "charlie"]


def marked(cluster, *marks, nodes=()):
    return replace(cluster, shutdown=Shutdown(marks, nodes))


@pytest.mark.parametrize(
    ("cluster", "is_stopped"),
    [
        (HEALTHY, True),
        (with_vm(HEALTHY, **STOPPED), True),
        (with_node(HEALTHY, "alpha", **OFFLINE, **NO_LIBVIRT), True),
        (with_vm(HEALTHY, orphan=True), False),
        (with_vm(HEALTHY, **BLOCKED), False),
        (with_vm(HEALTHY, maintenance=True), False),
        (with_vm(HEALTHY, managed=False), False),
        (with_vm(HEALTHY, target_role="Stopped"), False),
        (with_node(HEALTHY, "alpha", maintenance=True), False),
        (with_node(HEALTHY, "alpha", **NO_LIBVIRT), False),
    ],
)
def test_vm_is_disabled_only_if_pacemaker_can_stop_it_now(cluster, is_stopped):
    assert ("web1" in {*meta_changed_by(edits.stop_vms(cluster, OWNER))}) is is_stopped


@pytest.mark.parametrize(
    ("resources", "stopped"),
    [
        ([CLONE, service("fs", parent="clone")], {"fs"}),
        ([Resource("pod", ResourceKind.BUNDLE), service("fs", parent="pod")], {"pod"}),
        ([service("ipmi", agent="stonith:fence_ipmilan")], set()),
        ([service("fs", orphan=True)], set()),
        ([service("fs", own_target_role="Stopped")], set()),
        ([replace(CLONE, own_target_role="Stopped"), service("fs", parent="clone")], set()),
    ],
)
def test_fence_devices_and_disabled_resources_are_left_alone(resources, stopped):
    write = edits.stop_services(with_resources(HEALTHY, *resources), OWNER)
    assert {*meta_changed_by(write)} == stopped


def test_mark_remembers_where_its_own_resource_was_promoted():
    drbd = Resource("drbd", roles=(("alpha", "Promoted"), ("bravo", "Unpromoted")))
    cluster = with_resources(HEALTHY, drbd, service("other", "bravo", role="Promoted"))
    assert "nodes=alpha,bravo promoted=alpha by" in str(edits.stop_services(cluster, OWNER)[0])


def test_repeated_shutdown_does_not_forget_where_stopped_resources_ran():
    cluster = with_resources(with_vm(HEALTHY, **STOPPED), service("fs"))
    marks = ResourceMark("web1", ("alpha",)), ResourceMark("fs", ("alpha",))
    write = edits.stop_vms(marked(cluster, *marks), OWNER)
    texts = {each.meaning.resources[0]: str(each) for each in write if SHUTDOWN in each.argv}
    assert "nodes=alpha " in texts["web1"]
    assert "nodes=alpha " in texts["fs"]


def test_start_leaves_a_vm_that_somebody_has_enabled_where_it_is():
    assert not edits.start_vms(["web1"], marked(HEALTHY, ResourceMark("web1", ("bravo",))))


def test_end_of_the_start_does_not_enable_a_vm_that_somebody_has_stopped_again():
    cluster = marked(with_vm(HEALTHY, own_target_role="Stopped"), ResourceMark("web1", ("alpha",)))
    assert not any("target-role" in each.argv for each in edits.remove_marks((), cluster))


def test_remote_nodes_and_the_quorum_device_start_before_pacemaker():
    marks = (
        NodeMark("alpha", (("corosync-qdevice", "enabled"), ("pacemaker", "enabled"))),
        NodeMark("bravo", (("pacemaker_remote", "enabled"),)),
    )
    cluster = marked(with_node(HEALTHY, "bravo", kind=NodeKind.REMOTE), nodes=marks)
    rounds = nodes.plan_start(cluster, ["alpha", "bravo"])
    assert [(each.node, *each.argv[2:]) for each in chain(*rounds)] == [
        ("bravo", "pacemaker_remote"),
        ("alpha", "corosync", "corosync-qdevice"),
        ("alpha", "pacemaker"),
    ]
    assert {each.node for each in chain(*nodes.plan_stop(cluster, marks))} == {"alpha"}


@pytest.mark.parametrize(
    ("facts", "expected"), [({}, ["alpha"]), ({"quorum": False}, ALL), ({"stale": SILENCE}, ALL)]
)
def test_start_expects_each_node_that_a_new_quorum_would_fence(facts, expected):
    cluster = marked(replace(HEALTHY, **facts), ResourceMark("web1", ("alpha",)))
    assert readiness.list_expected_nodes(cluster) == expected


@pytest.mark.parametrize(
    ("cluster", "missing"),
    [
        (HEALTHY, []),
        (with_node(HEALTHY, "bravo", **OFFLINE), []),
        (replace(HEALTHY, quorum=False, no_quorum_policy="ignore"), []),
        (with_node(HEALTHY, "alpha", **OFFLINE), ["Pacemaker on alpha"]),
        (with_node(HEALTHY, "alpha", shutting_down=True), ["Pacemaker on alpha"]),
        (replace(HEALTHY, stale=SILENCE), ["Pacemaker on alpha"]),
        (replace(HEALTHY, quorum=False), ["quorum"]),
        (replace(HEALTHY, dc=None), ["quorum"]),
        (with_node(HEALTHY, "bravo", **UNCLEAN), ["the fencing of bravo"]),
    ],
)
def test_start_waits_for_a_stable_membership(cluster, missing):
    assert readiness.find_missing_members(cluster, ["alpha"]) == missing


def test_old_state_proves_no_quorum():
    assert readiness.find_missing_members(replace(HEALTHY, stale=SILENCE), []) == ["quorum"]


READY = service("drbd", "alpha", role="Promoted")
WITHOUT_STORAGE = with_resources(HEALTHY, service("drbd"))
MARKS = ResourceMark("drbd", ("alpha",), ("alpha",)), ResourceMark("web1", ("alpha",))


@pytest.mark.parametrize(
    ("cluster", "missing"),
    [
        (with_resources(HEALTHY, READY), []),
        (with_node(WITHOUT_STORAGE, "alpha", **STANDBY), []),
        (WITHOUT_STORAGE, ["drbd"]),
        (with_resources(HEALTHY, service("drbd", managed=False)), []),
        (with_resources(HEALTHY, replace(READY, failed=True)), ["drbd"]),
        (replace(with_resources(HEALTHY, READY), busy_resources=("drbd",)), ["drbd"]),
        (with_resources(HEALTHY, CLONE, service("drbd", parent="clone")), ["drbd on alpha"]),
        (with_resources(HEALTHY, service("drbd", "alpha")), ["the promotion of drbd"]),
        (with_node(HEALTHY, "alpha", **NO_LIBVIRT), ["libvirt on alpha"]),
        (with_node(HEALTHY, "alpha", hypervisor=LibvirtStatus()), ["libvirt on alpha"]),
        (with_node(HEALTHY, "bravo", **NO_LIBVIRT), []),
    ],
)
def test_vms_wait_for_all_that_ran_before_the_shutdown(cluster, missing):
    assert [*readiness.find_missing_services(marked(cluster, *MARKS), {}, ())] == missing


@pytest.mark.parametrize(
    ("needs", "without"), [({"drbd": {"web1": False}}, []), ({}, ["drbd"]), ({}, ["alpha"])]
)
def test_vms_do_not_wait_for_what_needs_them_or_is_done_without(needs, without):
    assert not [*readiness.find_missing_services(marked(WITHOUT_STORAGE, *MARKS), needs, without)]


@pytest.mark.parametrize(
    ("storage", "needs_promotion", "is_examined"),
    [
        (READY, True, True),
        (service("drbd", "alpha"), False, True),
        (service("drbd", "alpha"), True, False),
        (service("drbd", "bravo"), False, False),
    ],
)
def test_disks_are_examined_once_their_storage_runs(storage, needs_promotion, is_examined):
    cluster, needs = with_resources(HEALTHY, storage), {"web1": {"drbd": needs_promotion}}
    assert readiness.can_be_examined(cluster, needs, "web1", "alpha") is is_examined


@pytest.mark.parametrize(("parent", "is_placed"), [(None, True), ("clone", False)])
def test_service_starts_where_it_ran_unless_it_is_cloned(parent, is_placed):
    cluster = with_resources(
        HEALTHY, CLONE, service("fs", parent=parent, own_target_role="stopped")
    )
    write = edits.start_services(marked(cluster, ResourceMark("fs", ("bravo",))))
    assert any("bravo" in str(each) for each in write) is is_placed


@pytest.mark.parametrize(
    ("present", "disabled"), [(ALL, ("pacemaker",)), (ALL[1:], ("pacemaker", "corosync"))]
)
def test_node_that_misses_the_shutdown_gets_no_votes_before_the_start(present, disabled):
    units = (("corosync", "enabled"), ("corosync-qdevice", "disabled"), ("pacemaker", "enabled"))
    marks = tuple(NodeMark(name, units) for name in present)
    sent = {each.argv[2:] for each in nodes.plan_disabling(HEALTHY, marks)}
    assert sent == {(unit,) for unit in disabled}
    enabling = nodes.plan_enabling(marked(HEALTHY, nodes=marks), present)
    assert {each.argv[2:] for each in enabling} == {("pacemaker", "corosync")}


@pytest.mark.parametrize(
    ("facts", "verbs"),
    [
        ({}, ["resume"]),
        ({"pause_reason": PauseReason.SUSPENDED}, ["dompmwakeup"]),
        ({"pause_reason": PauseReason.CRASHED}, []),
        ({"pause_reason": PauseReason.POSTCOPY_FAILED}, []),
        ({"nodes": ("alpha", "bravo")}, []),
        ({"found_on": ("bravo",)}, []),
        ({"managed": False}, []),
    ],
)
def test_paused_guest_is_resumed_for_its_shutdown_if_that_is_safe(facts, verbs):
    paused = with_vm(HEALTHY, state=VMState.PAUSED, pause_reason=PauseReason.USER)
    assert [each.argv[3] for each in guests.plan_resume(with_vm(paused, **facts)).values()] == verbs


@pytest.mark.parametrize(
    ("facts", "kind"),
    [
        ({"shutdown": Shutdown(unreadable=("web1",))}, Kind.UNREADABLE_MARKS),
        ({"stale": SILENCE}, Kind.NO_PACEMAKER),
        ({"maintenance": True}, Kind.MAINTENANCE_MODE),
        ({"maintenance": True, "vms": (), "resources": (READY,)}, Kind.MAINTENANCE_MODE),
    ],
)
def test_shutdown_is_refused_even_if_it_has_nothing_to_write(facts, kind):
    cluster = replace(HEALTHY, **facts)
    assert preconditions.why_cannot_begin(cluster, Depth.STORAGE, has_writes=False).kind is kind


def test_nodes_that_vmferry_needs_are_powered_off_last():
    assert nodes.group_nodes(ALL, entry="bravo", own="alpha") == [["charlie"], ["bravo"], ["alpha"]]


def test_pacemaker_that_was_disabled_at_boot_stays_so():
    mark = NodeMark("alpha", (("corosync", "enabled"), ("pacemaker", "disabled")))
    assert not nodes.plan_disabling(HEALTHY, [mark])
    assert not nodes.plan_enabling(marked(HEALTHY, nodes=(mark,)), ALL)


def test_vm_starts_after_those_that_it_needs():
    assert readiness.plan_batches(["app", "db"], {"app": {"db": False}}, 1) == [["db"], ["app"]]


def test_storage_that_has_moved_since_its_vms_stopped_keeps_its_earlier_place():
    cluster = with_resources(with_vm(HEALTHY, own_target_role="stopped"), service("drbd", "bravo"))
    assert "nodes=alpha promoted=alpha" in str(
        edits.stop_services(marked(cluster, *MARKS), OWNER)[0]
    )


def test_vm_needs_what_it_is_colocated_with():
    rule = '<rsc_colocation id="c" rsc="app" with-rsc="db" score="INFINITY"/>'
    cib = cibs.cib(cibs.vm("app") + cibs.vm("db"), constraints=rule)
    assert "db" in readiness.read_needs(cib)["app"]


def test_start_leaves_reserved_storage_stopped():
    cluster = marked(with_resources(HEALTHY, service("drbd", own_target_role="stopped")), *MARKS)
    assert edits.start_services(cluster)
    assert not edits.start_services(cluster, kept=["drbd"])


SLOW_STOP = Operation("alpha", "stop", 4, 0, 0, 2.0, exec_ms=59_000)


@pytest.mark.parametrize(
    ("earlier", "last", "forced"),
    [
        ((), SLOW_STOP, ["web1"]),
        ((), replace(SLOW_STOP, exec_ms=58_000), []),
        ((), replace(SLOW_STOP, task="migrate_to"), []),
        ((SLOW_STOP,), SLOW_STOP, []),
    ],
)
def test_guest_whose_stop_took_all_its_time_counts_as_forced_off(earlier, last, forced):
    before = with_vm(HEALTHY, shutdown_limit_s=60, history=earlier)
    assert guests.list_forced(before, with_vm(before, **STOPPED, history=(last,))) == forced


@pytest.mark.parametrize(
    ("limit_s", "within_s", "warns"),
    [(300, None, False), (5, None, True), (5, 600, False), (0, 600, True)],
)
def test_plan_warns_of_a_guest_that_gets_no_time_to_shut_down(limit_s, within_s, warns):
    plan = ShutdownPlan(ShutdownOptions(within_s=within_s), serves_storage=False)
    assert any(list_warnings(with_vm(HEALTHY, shutdown_limit_s=limit_s), plan, ["web1"])) is warns
