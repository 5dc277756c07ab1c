"""What the marks of a shutdown allow a later shutdown or start to do."""

from collections import Counter

import pytest

from backends.model.cluster import CibVersion, Fencing, NodeKind
from backends.model.replace import replace
from backends.model.shutdown import NodeMark, ResourceMark, Shutdown, Stamp
from backends.operations.workflows.power import edits
from backends.operations.workflows.power.start import at_boot, membership, readiness
from support.operations.states import (
    HEALTHY,
    OFFLINE,
    SILENCE,
    STOPPED,
    UNCLEAN,
    record,
    with_node,
    with_vm,
)

OWNER = record("")
PLANNED = Stamp(since="2025-01-01")
AUTOMATIC = replace(PLANNED, starts_by_itself=True)
RESUMED = replace(AUTOMATIC, is_resumed=True, boot_id="1")
DOWN = with_vm(
    replace(HEALTHY, vms=HEALTHY.vms[:1], version=CibVersion(0, 1, 0)),
    **STOPPED,
    target_role="stopped",
    own_target_role="stopped",
)
FENCED = (Fencing("bravo", "reboot", "success"),)
WITHOUT_BRAVO = with_node(DOWN, "bravo", **OFFLINE)


def marked(web1=None, bravo=None, **facts):
    """Return a cluster in which a VM and a node have marks with these stamps."""
    resources = (ResourceMark("web1", ("alpha",), stamp=web1),) if web1 else ()
    nodes = (NodeMark("bravo", stamp=bravo),) if bravo else ()
    return replace(DOWN, shutdown=Shutdown(resources, nodes), **facts)


def text_of(commands):
    return " ".join(map(str, commands))


@pytest.mark.parametrize(
    ("cluster", "own", "starts"),
    [
        (marked(), "bravo", False),
        (marked(AUTOMATIC), "bravo", True),
        (marked(PLANNED, AUTOMATIC), "bravo", False),
        (marked(bravo=PLANNED), None, False),
        (marked(bravo=AUTOMATIC), None, True),
        (marked(bravo=AUTOMATIC), "bravo", True),
        (marked(bravo=AUTOMATIC), "alpha", False),
    ],
)
def test_boot_reverts_only_a_shutdown_on_battery(cluster, own, starts):
    assert (at_boot.why_needless(cluster, own) is None) is starts


def test_boot_leaves_the_vms_of_a_planned_shutdown_to_the_operator():
    assert at_boot.list_reserved(marked(PLANNED)) == ["web1"]
    assert at_boot.list_reserved(marked(AUTOMATIC)) == []


@pytest.mark.parametrize(
    ("cluster", "boot_id", "joins"),
    [
        (marked(bravo=AUTOMATIC), "1", True),
        (marked(bravo=RESUMED, quorum=False), "2", False),
        (marked(PLANNED), "1", False),
        (marked(AUTOMATIC), "1", True),
        (marked(AUTOMATIC, fencing=FENCED), "1", False),
        (marked(AUTOMATIC, fencing=FENCED, quorum=False), "1", True),
        (marked(AUTOMATIC, fencing=(replace(FENCED[0], node="alpha"),)), "1", True),
        (marked(RESUMED), "2", False),
        (marked(RESUMED, quorum=False), "1", False),
        (marked(RESUMED, quorum=False), "2", True),
    ],
)
def test_boot_brings_back_no_node_that_was_taken_out_since(cluster, boot_id, joins):
    assert at_boot.may_join(cluster, "bravo", {"alpha": boot_id}) is joins


@pytest.mark.parametrize(
    ("cluster", "waits"),
    [
        (marked(AUTOMATIC), True),
        (marked(RESUMED, quorum=False), True),
        (marked(RESUMED), False),
        (marked(bravo=AUTOMATIC), False),
    ],
)
def test_boot_waits_for_late_nodes_unless_another_start_has_gone_on(cluster, waits):
    assert at_boot.is_past_waiting(cluster) is not waits


@pytest.mark.parametrize(
    ("cluster", "silent", "are_too_few"),
    [
        (marked(quorum=False), ["bravo", "charlie"], True),
        (marked(quorum=False), ["bravo", "remote"], False),
        (marked(quorum=False, nodes=DOWN.nodes[:2]), ["bravo"], False),
        (marked(), ["bravo", "charlie"], False),
    ],
)
def test_minority_does_not_start_by_itself(cluster, silent, are_too_few):
    assert at_boot.are_too_few(cluster, silent) is are_too_few


@pytest.mark.parametrize(
    ("facts", "earlier", "fenced"),
    [
        ({}, [], ["bravo"]),
        ({}, ["bravo"], []),
        ({"quorum": False}, [], []),
        ({"nodes": with_node(DOWN, "bravo", **UNCLEAN).nodes}, [], []),
        ({"fencing": (Fencing("bravo", "reboot", "failed"),)}, [], []),
        ({"fencing": (Fencing("bravo", "on", "success"),)}, [], []),
    ],
)
def test_start_does_without_a_node_only_if_it_is_known_to_be_fenced(facts, earlier, fenced):
    cluster = replace(WITHOUT_BRAVO, **{"fencing": FENCED, **facts})
    assert readiness.list_fenced(cluster, Counter(earlier)) == fenced


@pytest.mark.parametrize(
    ("cluster", "is_raised"),
    [
        (WITHOUT_BRAVO, True),
        (DOWN, False),
        (replace(WITHOUT_BRAVO, quorum=False), False),
        (replace(WITHOUT_BRAVO, stale=SILENCE), False),
        (with_node(WITHOUT_BRAVO, "bravo", kind=NodeKind.REMOTE), False),
    ],
)
def test_only_a_majority_makes_its_cib_win_over_that_of_a_missing_node(cluster, is_raised):
    sent = text_of(edits.mark_nodes(cluster, [NodeMark("alpha")], OWNER))
    assert ("admin_epoch" in sent) is is_raised


WITH_GUEST = replace(
    DOWN, shutdown=Shutdown(nodes=(NodeMark("alpha", (("pacemaker", "enabled"),), ("shop",)),))
)


def test_second_shutdown_keeps_what_the_first_has_noted_of_a_node():
    found = NodeMark("alpha", (("pacemaker", "disabled"),), ("mail",))
    assert "pacemaker=enabled guests=shop,mail" in text_of(
        edits.mark_nodes(WITH_GUEST, [found], OWNER)
    )


def test_node_that_rejoins_remembers_the_guests_that_have_yet_to_start():
    assert "guests=shop resumed=true" in text_of(membership.note_return(["alpha"], WITH_GUEST))


def test_marks_of_a_later_release_are_not_overwritten():
    cluster = replace(HEALTHY, shutdown=Shutdown(unreadable=("alpha", "web1", "db")))
    assert not edits.mark_nodes(cluster, [NodeMark("alpha")], OWNER)
    assert "format=" not in text_of(edits.stop_vms(cluster, OWNER))


def test_power_cut_does_not_make_a_planned_shutdown_start_by_itself():
    sent = edits.mark_nodes(marked(PLANNED), [NodeMark("alpha")], OWNER, starts_by_itself=True)
    assert "automatic" not in text_of(sent)
    one_runs = marked(PLANNED, vms=(*DOWN.vms, HEALTHY.vm("db")))
    sent = text_of(edits.stop_vms(one_runs, OWNER, starts_by_itself=True))
    assert "automatic" in sent and "web1" not in sent


@pytest.mark.parametrize("earlier", [AUTOMATIC, RESUMED, replace(PLANNED, is_resumed=True)])
def test_new_power_cut_shows_in_the_marks_so_that_a_start_gives_way(earlier):
    sent = text_of(edits.stop_vms(marked(earlier), OWNER, starts_by_itself=True))
    assert OWNER.since in sent and "resumed" not in sent


def test_vm_that_was_stopped_on_purpose_since_does_not_start():
    cluster = with_vm(marked(AUTOMATIC), own_target_role="Stopped")
    assert not edits.list_homes(cluster)
    assert not edits.start_vms(["web1"], cluster)


def test_vm_is_enabled_only_in_its_own_step():
    cluster = marked(PLANNED)
    assert not edits.start_services(cluster)
    assert "target-role" not in text_of(edits.remove_marks((), cluster))


def test_start_leaves_the_marks_of_reserved_vms_alone():
    assert not edits.remove_marks(["web1"], marked(PLANNED))
    assert not edits.note_start(["1"], ["web1"], marked(PLANNED))


def test_later_boot_does_not_start_a_vm_that_was_given_up():
    sent = text_of(edits.leave_to_operator(["web1"], marked(AUTOMATIC)))
    assert "nodes=alpha" in sent and "automatic" not in sent
    assert not edits.leave_to_operator([], marked(AUTOMATIC))
