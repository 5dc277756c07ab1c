"""Which ends of a guest an operation answers for. The guest is web1, on alpha."""

from __future__ import annotations

import pytest

from backends.analysis.blame import Guest, Scope, find_cause, find_scope, widen_scope
from backends.model.cluster import (
    VM,
    Cluster,
    Constraint,
    ConstraintKind,
    Failure,
    LiveMigration,
    Node,
    NodeState,
    VMState,
)
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.model.resources import Resource
from backends.model.vm_settings import VMSettings

ALPHA = Node("alpha", "1", NodeState.ONLINE, memory_bytes=100, memory_used_bytes=40)
OTHERS = (Node("bravo", "2", NodeState.ONLINE), Node("charlie", "3", NodeState.ONLINE))
WEB1 = VM("web1", VMState.RUNNING, node="alpha", nodes=("alpha",), memory_bytes=20)
STORAGE = Resource("nfs", roles=(("alpha", "Started"),))
FENCE = Resource("ipmi", agent="stonith:fence_ipmilan")


def state(vm=None, node=None, neighbour_bytes=200, **fields):
    """Return a cluster in which alpha has promised more memory than it has."""
    neighbour = replace(WEB1, id="db1", memory_bytes=neighbour_bytes)
    cluster = Cluster(
        nodes=(replace(ALPHA, **node or {}), *OTHERS),
        vms=(replace(WEB1, **vm or {}), neighbour),
        resources=(STORAGE, FENCE),
    )
    return replace(cluster, **fields)


def failed(task="monitor", rc=7, resource="web1", **fields):
    return state(failures=(Failure(resource, "alpha", task, rc, "", None),), **fields)


def scope(resources="", nodes="", services=()):
    return Scope(frozenset(resources.split()), frozenset(nodes.split()), frozenset(services))


def using(used_bytes):
    return {"memory_used_bytes": used_bytes}


AWAY, ITS_NODE, ITSELF = scope(nodes="bravo"), scope(nodes="alpha"), scope("web1")
ITS_STORAGE = scope(nodes="alpha", services=[("nfs", "alpha")])
OTHER_STORAGE = scope(nodes="alpha", services=[("nfs", "bravo")])
LOST = {"state": NodeState.OFFLINE}
DISABLED = {"target_role": "Stopped"}
EDITED = {"settings": VMSettings(parameters_checksum=1)}
COLD = {"live_migration": LiveMigration(False)}
MOVED = {"constraints": (Constraint("cli-prefer-web1", "web1", "bravo", ConstraintKind.PREFER),)}
NOTE, HARM, NO_CAUSE = True, False, None

CASES = {
    "nothing": (AWAY, state(COLD), NO_CAUSE),
    "another node is lost": (AWAY, state(node=LOST), NOTE),
    "an involved node is lost": (ITS_NODE, state(node=LOST), HARM),
    "deleted": (ITSELF, state(vms=()), NOTE),
    "orphaned": (ITSELF, state({"orphan": True}), NOTE),
    "disabled": (ITSELF, state(DISABLED), NOTE),
    "edited": (ITS_NODE, state(EDITED), NOTE),
    "edited, perhaps by the operation": (ITSELF, state(EDITED), NO_CAUSE),
    "moved with a restart": (ITS_NODE, state(COLD | MOVED), NOTE),
    "moved by the operation": (ITSELF, state(COLD | MOVED), NO_CAUSE),
    "moved, perhaps live": (AWAY, state(MOVED), NO_CAUSE),
    "a colleague's standby": (AWAY, state(COLD, {"standby": True}), NOTE),
    "the operation's standby": (ITS_NODE, state(COLD, {"standby": True}), NO_CAUSE),
    "a colleague's shutdown": (AWAY, state(COLD, {"shutting_down": True}), NOTE),
    "the operation's shutdown": (ITS_NODE, state(COLD, {"shutting_down": True}), NO_CAUSE),
    "another VM fails": (AWAY, failed(resource="db1"), NO_CAUSE),
    "a start fails elsewhere": (AWAY, failed("start"), NOTE),
    "a start fails on an involved node": (ITS_NODE, failed("start"), HARM),
    "the start of an involved VM fails": (ITSELF, failed("start"), HARM),
    "a monitor's error elsewhere": (AWAY, failed(rc=1), NOTE),
    "a monitor's error on an involved node": (ITS_NODE, failed(rc=1), HARM),
    "ends on an overcommitted node with free memory": (ITS_NODE, failed(), NOTE),
    "ends on a full node elsewhere": (AWAY, failed(node=using(99)), NOTE),
    "ends on a full node": (ITS_NODE, failed(node=using(99), neighbour_bytes=1), HARM),
    "ends on a node that it had filled": (ITS_NODE, failed(node=using(80)), HARM),
    "ends where all guests fit": (ITS_NODE, failed(node=using(80), neighbour_bytes=60), NOTE),
    "ends where the use of memory is unknown": (ITS_NODE, failed(node=using(None)), HARM),
    "ends where the memory is unknown": (ITS_NODE, failed(node={"memory_bytes": None}), HARM),
    "ends on an unknown node": (ITS_NODE, failed(nodes=OTHERS), HARM),
    "ends while its storage runs": (ITS_STORAGE, failed(), NOTE),
    "ends while its storage stops": (ITS_STORAGE, failed(busy_resources=("nfs",)), HARM),
    "ends after its storage": (ITS_STORAGE, failed(resources=(Resource("nfs"),)), HARM),
    "ends with unknown storage": (ITS_STORAGE, failed(resources=()), HARM),
    "ends after storage elsewhere": (OTHER_STORAGE, failed(resources=()), NOTE),
}


def judge(touched, previous, cluster, has_migrated=False):
    guest = Guest("web1", has_migrated, occupied_bytes=20)
    cause = find_cause(touched, previous, cluster, previous.vm("web1"), guest)
    return cause and cause.is_unrelated


@pytest.mark.parametrize("case", CASES)
def test_an_end_is_a_note_only_if_the_cluster_shows_another_cause(case):
    touched, cluster, expected = CASES[case]
    assert judge(touched, state(), cluster) is expected


@pytest.mark.parametrize("cluster", [failed(), state(DISABLED), state(EDITED), state(COLD | MOVED)])
def test_what_was_so_before_is_no_cause(cluster):
    assert judge(AWAY, cluster, cluster) is NO_CAUSE


@pytest.mark.parametrize(("touched", "expected"), [(ITSELF, HARM), (ITS_NODE, HARM), (AWAY, NOTE)])
def test_an_end_after_a_migration_counts_where_the_operation_acts(touched, expected):
    assert judge(touched, state(), failed(), has_migrated=True) is expected


MIGRATION = Action(ActionKind.MIGRATE, "db1", "alpha", "bravo")
UNMOUNT = Action(ActionKind.STOP, "nfs:0", "alpha")


@pytest.mark.parametrize(
    ("subject", "actions", "expected"),
    [
        ("web1", [], scope("web1", "alpha")),
        ("alpha", [], scope("alpha web1 db1", "alpha")),
        ("bravo", [], scope("bravo", "bravo")),
        ("cluster", [], scope("cluster", "alpha bravo charlie")),
        ("db1", [MIGRATION], scope("db1", "alpha bravo")),
        ("nfs", [UNMOUNT], scope("nfs", "alpha", [("nfs", "alpha")])),
        ("nfs", [Action(ActionKind.START, "nfs", None, "bravo")], scope("nfs", "bravo")),
        ("ipmi", [Action(ActionKind.STOP, "ipmi", "alpha")], scope("ipmi", "alpha")),
    ],
)
def test_the_scope_has_the_subject_and_the_actions(subject, actions, expected):
    assert find_scope(state(), actions, subject) == expected


def test_an_operation_on_a_stopped_vm_involves_no_node():
    assert find_scope(state({"nodes": ()}), [], "web1") == scope("web1")


def test_a_write_widens_the_scope_by_what_it_names_and_causes():
    assert widen_scope(AWAY, state(), ["web1"], []) == scope("web1", "alpha bravo")
    widened = widen_scope(ITSELF, state(), [], [MIGRATION, UNMOUNT])
    assert widened == scope("web1 db1 nfs", "alpha bravo", [("nfs", "alpha")])
