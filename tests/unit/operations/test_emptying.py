"""When a node may be evacuated or rebooted, and what becomes of each of its VMs."""

import pytest

from backends.analysis.moves.queue import Move
from backends.model.cluster import (
    Constraint,
    ConstraintKind,
    Failure,
    Fencing,
    NodeKind,
    NodeState,
    VMState,
)
from backends.model.findings import Finding, MigrationPath, Report, State, Topic
from backends.model.impact import CANNOT_RUN, Effect, Impact, Start
from backends.model.loss import Loss, LossKind
from backends.model.plan import Action, ActionKind, VerdictKind
from backends.model.replace import replace
from backends.operations.workflows.evacuation.cleanup import has_move_constraint
from backends.operations.workflows.evacuation.expected_failures import adjust_evacuation
from backends.operations.workflows.evacuation.plan import (
    Departure,
    EvacuationWay,
    list_vms_on,
    make_evacuation_plan,
)
from backends.operations.workflows.evacuation.preconditions import why_cannot_evacuate
from backends.operations.workflows.reboot.preconditions import (
    list_standby_voters,
    why_cannot_leave_service,
)
from support.operations.states import (
    BLOCKED,
    HEALTHY,
    MIGRATE,
    NO_LIBVIRT,
    OFFLINE,
    PROTECTED,
    RESTART_ELSEWHERE,
    SILENCE,
    STANDBY,
    STOP,
    STOPPED,
    UNCLEAN,
    service,
    with_node,
    with_resources,
    with_vm,
)

VM_BY_VM, BY_STANDBY = EvacuationWay.VM_BY_VM, EvacuationWay.STANDBY
GiB = 1 << 30
UNFIT_CLUSTERS = [
    (replace(HEALTHY, stale=SILENCE), "is not responding"),
    (replace(HEALTHY, maintenance=True), "maintenance mode"),
    (replace(HEALTHY, quorum=False), "quorum"),
    (replace(HEALTHY, pacemaker_version="1.1.23"), "1.1.23"),
]


@pytest.mark.parametrize(
    ("cluster", "reason"),
    [
        *UNFIT_CLUSTERS,
        (with_node(HEALTHY, "alpha", **UNCLEAN), "unclean"),
        (with_node(HEALTHY, "alpha", state=NodeState.MAINTENANCE), "maintenance mode"),
        (with_node(HEALTHY, "alpha", kind=NodeKind.GUEST), "guest node"),
        (with_node(HEALTHY, "alpha", **NO_LIBVIRT), "libvirt is down"),
    ],
)
def test_evacuation_is_refused_if_no_vm_could_leave_safely(cluster, reason):
    assert reason in why_cannot_evacuate(cluster, "alpha")


def test_empty_node_needs_no_libvirt_for_its_evacuation():
    assert why_cannot_evacuate(with_node(HEALTHY, "charlie", **NO_LIBVIRT), "charlie") is None


@pytest.mark.parametrize(
    ("cluster", "reason"),
    [
        *UNFIT_CLUSTERS,
        (with_node(HEALTHY, "bravo", **STANDBY), "quorum at risk"),
        (with_node(HEALTHY, "charlie", **OFFLINE), "quorum at risk"),
        (with_node(HEALTHY, "bravo", rolling_reboot="bob"), "another rolling reboot"),
        (replace(HEALTHY, fencing=(Fencing("bravo", "reboot", "pending"),)), "being fenced"),
        (
            replace(
                with_vm(HEALTHY, **BLOCKED),
                failures=(Failure("web1", "alpha", "migrate_to", 1, "", 1.0),),
            ),
            "vmferry abort web1",
        ),
    ],
)
def test_no_node_leaves_a_cluster_that_is_in_trouble(cluster, reason):
    assert reason in why_cannot_leave_service(cluster, "alpha", "ann", standby=["charlie"])


def test_only_an_empty_member_in_standby_counts_as_a_voter():
    cluster = with_node(with_node(HEALTHY, "bravo", **STANDBY), "charlie", **STANDBY)
    assert list_standby_voters(cluster) == ("charlie",)
    assert not list_standby_voters(with_node(cluster, "charlie", kind=NodeKind.REMOTE))


@pytest.mark.parametrize("facts", [{"node": "charlie"}, {"nodes": ("alpha", "charlie")}])
def test_vm_that_is_half_on_a_node_counts_as_being_there(facts):
    assert list_vms_on(with_vm(HEALTHY, **facts), "charlie")


BAD_TARGET = with_node(HEALTHY, "bravo", **NO_LIBVIRT)


@pytest.mark.parametrize(
    ("cluster", "actions", "fate"),
    [
        (HEALTHY, [MIGRATE], Departure.LIVE),
        (HEALTHY, [RESTART_ELSEWHERE], Departure.REBOOT),
        (HEALTHY, [STOP], Departure.STOP),
        (HEALTHY, [STOP, MIGRATE], Departure.STOP),
        (HEALTHY, [], Departure.STAY),
        (HEALTHY, [replace(STOP, kind=ActionKind.RELOAD)], Departure.STAY),
        (BAD_TARGET, [MIGRATE], Departure.REBOOT),
        (with_vm(BAD_TARGET, **PROTECTED), [MIGRATE], Departure.STAY),
    ],
)
def test_plan_shows_the_worst_that_a_standby_does_to_a_vm(cluster, actions, fate):
    plan = make_evacuation_plan(cluster, "alpha", actions, {})
    assert plan.having(BY_STANDBY, fate) == ("web1",)


def test_guest_on_another_node_that_a_move_stops_needs_consent():
    moves = [MIGRATE, Action(ActionKind.RESTART, "db", "bravo", "bravo")]
    plan = make_evacuation_plan(HEALTHY, "alpha", [MIGRATE], {"web1": "bravo"}, moves)
    assert plan.interrupted(VM_BY_VM) == ("db",)


def adjusted(cluster, action, impact, nodes, fallbacks=()):
    """Return the plan for alpha, once the doctor has found a fault on these nodes."""
    paths = tuple(MigrationPath(target=node) for node in nodes)
    fault = Finding(Topic.STORAGE, "disks", State.WRONG, "a fault", impact=impact, paths=paths)
    targets = {"web1": "bravo"} if action is MIGRATE else {}
    plan = make_evacuation_plan(cluster, "alpha", [action], targets)
    return adjust_evacuation(cluster, plan, Report((fault,), fallbacks={"web1": fallbacks}), 0.0)


@pytest.mark.parametrize("way", list(EvacuationWay))
@pytest.mark.parametrize("action", [MIGRATE, RESTART_ELSEWHERE], ids=str)
def test_vm_that_would_lose_data_keeps_the_node_out_of_standby(action, way):
    plan = adjusted(
        HEALTHY,
        action,
        Impact(Effect.HARMS, Start.WRONG_DATA, lost=Loss(LossKind.DISK_DATA)),
        ["bravo"],
    )
    assert not plan.commands(way, allow_reboot=True)


@pytest.mark.parametrize(
    ("cluster", "faulty", "fallbacks", "fate"),
    [
        (HEALTHY, ["bravo"], ("charlie",), Departure.REBOOT),
        (HEALTHY, ["bravo", "charlie"], ("charlie",), Departure.STOP),
        (HEALTHY, ["bravo"], ("alpha",), Departure.STOP),
        (with_node(HEALTHY, "charlie", **STANDBY), ["bravo"], ("charlie",), Departure.STOP),
    ],
)
def test_restart_that_can_work_on_no_node_is_shown_as_a_stop(cluster, faulty, fallbacks, fate):
    plan = adjusted(cluster, RESTART_ELSEWHERE, CANNOT_RUN, faulty, fallbacks)
    assert plan.having(BY_STANDBY, fate) == ("web1",)


@pytest.mark.parametrize(
    ("memory", "on_huge_pages", "fits", "may_overfill"),
    [
        (64 * GiB, False, True, False),
        (GiB, False, False, True),
        (None, False, None, True),
        (64 * GiB, True, False, False),
    ],
)
def test_move_may_overfill_only_ordinary_memory_that_the_plan_has_doubted(
    memory, on_huge_pages, fits, may_overfill
):
    cluster = with_vm(HEALTHY, memory_bytes=4 * GiB, on_huge_pages=on_huge_pages)
    cluster = with_node(
        cluster, "bravo", memory_bytes=memory, memory_used_bytes=0, free_huge_pages_bytes=GiB
    )
    plan = make_evacuation_plan(cluster, "alpha", [MIGRATE], {"web1": "bravo"})
    assert [load.fits for load in plan.loads(VM_BY_VM)] == [fits]
    worst = VerdictKind.NO_ROOM if may_overfill else VerdictKind.RETURNS
    assert plan.moves == (Move("web1", "bravo", worst, keep=True),)


@pytest.mark.parametrize(
    ("node", "kind", "is_own"),
    [
        ("bravo", ConstraintKind.PREFER, True),
        ("charlie", ConstraintKind.PREFER, False),
        ("bravo", ConstraintKind.BAN, False),
    ],
)
def test_only_a_preference_for_the_target_is_the_constraint_of_a_move(node, kind, is_own):
    vm = replace(HEALTHY.vm("web1"), constraints=(Constraint("cli", "web1", node, kind),))
    assert has_move_constraint(vm, "bravo") is is_own


@pytest.mark.parametrize(
    ("cluster", "name", "may_go_on"),
    [
        (HEALTHY, "web1", True),
        (with_vm(HEALTHY, **STOPPED, target_role="Stopped"), "web1", True),
        (with_vm(HEALTHY, **STOPPED), "web1", False),
        (with_vm(HEALTHY, state=VMState.STARTING), "web1", False),
        (with_resources(HEALTHY, service("fs", "bravo")), "fs", True),
        (with_resources(HEALTHY, service("fs", "alpha")), "fs", False),
        (with_resources(HEALTHY, service("fs", "bravo", failed=True)), "fs", False),
    ],
)
def test_reboot_passes_only_a_failure_that_is_over(cluster, name, may_go_on):
    cluster = replace(cluster, failures=(Failure(name, "bravo", "monitor", 7, "", 1.0),))
    assert (why_cannot_leave_service(cluster, "alpha", "ann") is None) is may_go_on
