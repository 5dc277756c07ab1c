"""Which domain an adoption takes, and from which nodes it keeps the guest."""

from types import SimpleNamespace

import pytest

from backends.model.errors import Refused
from backends.model.findings import Code, Finding, MigrationPath, Report, State, Topic
from backends.model.impact import (
    CANNOT_RUN,
    DATA_UNKNOWN,
    MIGRATION_FAILS,
    RUN_UNKNOWN,
    Effect,
    Impact,
    Start,
)
from backends.model.loss import Loss, LossKind
from backends.model.replace import replace
from backends.operations.workflows.adoption.places import find_home, list_unfit
from backends.operations.workflows.adoption.resource import Draft, Wishes
from backends.operations.workflows.adoption.state import has_doubts
from backends.operations.workflows.adoption.survey import Presence
from backends.operations.workflows.fixes.shortcomings import Fitting
from support.operations.states import HEALTHY, STANDBY, with_node, with_vm

DRAFT = Draft("wiki", "wiki", "/vm/wiki.xml", (), Wishes())
STALE_DATA = Impact(Effect.HARMS, Start.WRONG_DATA, lost=Loss(LossKind.DISK_DATA))


def defined(uuid="1", title="", *, is_running=False):
    xml = f"<domain><name>wiki</name><uuid>{uuid * 32}</uuid><title>{title}</title></domain>"
    return Presence(is_running, True, False, xml, None, xml if is_running else "")


@pytest.mark.parametrize(
    ("cluster", "on_alpha", "on_bravo", "reason"),
    [
        (HEALTHY, defined(is_running=True), defined(is_running=True), "is running twice"),
        (HEALTHY, defined(), defined("2"), "different domains"),
        (HEALTHY, defined(), defined(title="newer"), "define wiki differently"),
        (with_vm(HEALTHY, domain=None), defined(is_running=True), defined(), "may belong to web1"),
    ],
)
def test_domain_is_not_adopted_if_it_is_unclear_which_is_meant(cluster, on_alpha, on_bravo, reason):
    with pytest.raises(Refused, match=reason):
        find_home(cluster, DRAFT, {"alpha": on_alpha, "bravo": on_bravo})


def finding(impact=CANNOT_RUN, state=State.WRONG, topic=Topic.STORAGE, node="bravo", **more):
    return Finding(topic, "disks", state, "a fault", node=node, impact=impact, **more)


def list_banned(fault, cluster=HEALTHY, *, needs_services=False):
    nodes = [node.name for node in cluster.nodes]
    context = SimpleNamespace(cluster=cluster, nodes=nodes, targets=lambda _: nodes[1:])
    fitting = Fitting((), (), None, (), (), (), context, Report((fault,)))
    return [node for node, _ in list_unfit(fitting, "wiki", "alpha", needs_services=needs_services)]


@pytest.mark.parametrize(
    ("fault", "banned"),
    [
        (finding(), ["bravo"]),
        (finding(MIGRATION_FAILS), []),
        (finding(passes=True), []),
        (finding(topic=Topic.MEMORY), []),
    ],
)
def test_guest_is_banned_only_where_it_will_never_start(fault, banned):
    assert list_banned(fault) == banned


@pytest.mark.parametrize(
    ("fault", "state", "is_ordered", "banned"),
    [
        (finding(), STANDBY, True, []),
        (finding(), STANDBY, False, ["bravo"]),
        (finding(), {}, True, ["bravo"]),
        (finding(STALE_DATA), STANDBY, True, ["bravo"]),
        (finding(node="alpha", paths=(MigrationPath(target="bravo"),)), STANDBY, True, ["bravo"]),
    ],
)
def test_standby_excuses_only_storage_that_pacemaker_will_start(fault, state, is_ordered, banned):
    cluster = with_node(HEALTHY, "bravo", **state)
    assert list_banned(fault, cluster, needs_services=is_ordered) == banned


@pytest.mark.parametrize(
    "silence", [Finding.of_silence("timed out", "bravo"), finding(DATA_UNKNOWN, State.UNKNOWN)]
)
def test_node_that_does_not_answer_is_not_taken_for_fit(silence):
    with pytest.raises(Refused, match="cannot tell"):
        list_banned(silence)


@pytest.mark.parametrize(
    ("fault", "needs_consent"),
    [
        (finding(RUN_UNKNOWN), False),
        (finding(replace(RUN_UNKNOWN, lost=Loss(LossKind.TPM))), True),
        (finding(RUN_UNKNOWN, code=Code.RESUMPTION), True),
    ],
)
def test_unanswered_check_needs_consent_if_state_or_a_second_instance_is_at_stake(
    fault, needs_consent
):
    assert has_doubts(Report((replace(fault, state=State.UNKNOWN),)), "wiki") is needs_consent
