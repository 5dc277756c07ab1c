"""A copy that continues although Pacemaker no longer waits for it is detected."""

from __future__ import annotations

import pytest

from backends.model.cluster import (
    VM,
    CibVersion,
    Cluster,
    Migration,
    NodeState,
    Operation,
    Phase,
    VMState,
)
from backends.model.replace import replace
from backends.operations.supervising.hazards import StandingTransitions, UntrackedCopies
from support.core.clusters import NODES, make_cluster, vm

PENDING = Operation("alpha", "migrate_to", -1, 193, -1, 5.0, source="alpha", target="bravo")
STARTED = Operation("alpha", "start", 3, 0, 0, 1.0)


def copying(
    dc: str = "charlie", phase: Phase = Phase.COPYING, **changes: object
) -> tuple[Cluster, VM]:
    known = vm("web1", state=VMState.MIGRATING, history=(STARTED, PENDING))
    flight = Migration("web1", "alpha", "bravo", phase)
    return at(replace(known, **changes), dc, flight)  # type: ignore[arg-type]


def at(known: VM, dc: str = "charlie", *flying: Migration) -> tuple[Cluster, VM]:
    return replace(make_cluster(known), dc=dc, migrations=flying), known


def test_a_copy_that_goes_on_is_not_lost() -> None:
    copies = UntrackedCopies()
    assert not copies.is_untracked(*copying())
    assert not copies.is_untracked(*copying())
    assert not copies.is_untracked(*copying(phase=Phase.SWITCHING))


def test_it_is_lost_when_its_operation_vanishes_without_a_result() -> None:
    copies = UntrackedCopies()
    copies.is_untracked(*copying())
    assert copies.is_untracked(*at(vm("web1", history=(STARTED,))))


def test_it_is_lost_when_another_dc_asks_for_it_again() -> None:
    copies = UntrackedCopies()
    copies.is_untracked(*copying("charlie"))
    assert not copies.is_untracked(*copying(None))  # type: ignore[arg-type]
    assert copies.is_untracked(*copying("bravo"))


def test_it_is_lost_when_the_same_dc_asks_for_it_again() -> None:
    """Its node was out of the cluster for a moment, though no picture may show that."""
    copies = UntrackedCopies()
    copies.is_untracked(*copying())
    assert copies.is_untracked(*copying(history=(STARTED, replace(PENDING, at=9.0))))


def test_it_is_not_lost_when_it_has_ended_well_or_badly() -> None:
    for rc in (0, 1):
        copies = UntrackedCopies()
        copies.is_untracked(*copying())
        ended = replace(PENDING, call_id=4, rc=rc, status=0)
        assert not copies.is_untracked(*at(vm("web1", history=(STARTED, ended)), "bravo"))
        assert not copies.is_untracked(*at(vm("web1", history=(STARTED,)), "bravo"))


def test_it_is_not_lost_while_somebody_keeps_it_in_maintenance() -> None:
    copies = UntrackedCopies()
    copies.is_untracked(*copying())
    assert not copies.is_untracked(*copying("bravo", maintenance=True))
    assert not copies.is_untracked(*at(vm("web1", history=(STARTED,)), "bravo"))


def test_it_is_not_known_to_be_lost_while_its_source_is_out_of_reach() -> None:
    copies = UntrackedCopies()
    copies.is_untracked(*copying())
    assert not copies.is_untracked(*without_source(NodeState.UNCLEAN))


def test_it_is_lost_when_its_source_is_back_and_nobody_knows_of_it() -> None:
    """The network was cut for a moment: the token was lost, but nobody was fenced."""
    copies = UntrackedCopies()
    copies.is_untracked(*copying())
    assert not copies.is_untracked(*without_source(NodeState.PENDING))
    assert copies.is_untracked(*at(vm("web1", history=(STARTED,))))


def test_it_has_ended_when_its_source_is_back_and_it_was_started_elsewhere() -> None:
    copies = UntrackedCopies()
    copies.is_untracked(*copying())
    assert not copies.is_untracked(*without_source(NodeState.OFFLINE))
    again = Operation("bravo", "start", 7, 0, 0, 20.0)
    assert not copies.is_untracked(*at(vm("web1", history=(again,))))


def known(state, **changes):
    return replace(state[0], **{"version": CibVersion(0, 7, 1), "status_digest": 1, **changes})


def test_a_transition_stands_while_only_its_own_results_arrive():
    transitions = StandingTransitions()
    assert not transitions.find(known(at(vm("web1"))))
    for updates in (2, 3):
        assert transitions.find(known(copying(), version=CibVersion(0, 7, updates))) == {"web1"}


@pytest.mark.parametrize(
    "change", [{"version": CibVersion(0, 8, 0)}, {"status_digest": 2}, {"dc": "bravo"}], ids=str
)
def test_a_change_aborts_the_transition_even_if_it_is_reverted(change):
    transitions = StandingTransitions()
    transitions.find(known(at(vm("web1"))))
    assert transitions.find(known(copying()))
    for changes in (change, change, {}, {}):
        assert not transitions.find(known(copying(), **changes))


def test_a_transition_whose_beginning_was_missed_does_not_count_as_standing():
    transitions = StandingTransitions()
    assert not any(transitions.find(known(copying())) for _ in range(3))


@pytest.mark.parametrize(("digest", "standing"), [(1, {"web1", "web2"}), (2, {"web2"})])
def test_a_later_copy_vouches_for_an_earlier_one_unless_a_change_was_seen(digest, standing):
    transitions = StandingTransitions()
    transitions.find(known(copying()))
    one = known(copying(), status_digest=digest)
    assert not transitions.find(one)
    vms = (*one.vms, replace(one.vm("web1"), id="web2"))
    migrations = (*one.migrations, replace(one.migrations[0], vm="web2"))
    assert transitions.find(replace(one, vms=vms, migrations=migrations)) == standing


def without_source(state: NodeState) -> tuple[Cluster, VM]:
    cluster, known = at(vm("web1", history=()), "charlie")
    nodes = tuple(replace(n, state=state) if n.name == "alpha" else n for n in NODES)
    return replace(cluster, nodes=nodes), known
