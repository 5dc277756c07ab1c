"""Readers share one parsed CIB, and each gets exactly the CIB that it passed in."""

import weakref
from concurrent.futures import ThreadPoolExecutor

import pytest

from backends.model.errors import BadAnswer
from backends.pacemaker.cib.references import plan_removal
from backends.pacemaker.cib.shared import read_shared
from backends.pacemaker.dates import Clock
from support.pacemaker.cibs import cib, history, op, vm
from support.pacemaker.shared_cib import forbid_changes_of_shared_cibs

VMS = vm("db") + vm("web")
STATUS = history(1, "alpha", db=[op("db", "start", 1)])
ORDER = (
    '<rsc_order id="order"><resource_set id="set">'
    '<resource_ref id="db"/><resource_ref id="web"/></resource_set></rsc_order>'
)
FREE = cib(VMS, status=STATUS)
ORDERED = cib(VMS, constraints=ORDER, status=STATUS)


def test_readers_in_several_threads_share_one_tree_and_one_graph() -> None:
    with ThreadPoolExecutor(4) as threads:
        first, *others = threads.map(read_shared, [ORDERED] * 8)
    assert all(each.root is first.root for each in others)
    assert all(each.dependencies is first.dependencies for each in others)


def test_cibs_with_the_same_version_number_are_never_mixed_up() -> None:
    with ThreadPoolExecutor(4) as threads:
        found = [*threads.map(lambda text: read_shared(text).dependents, [FREE, ORDERED] * 20)]
    assert found == [{}, {"db": ("web",)}] * 20


def test_an_earlier_cib_is_freed() -> None:
    earlier = weakref.ref(read_shared(FREE))
    read_shared(ORDERED)
    assert earlier() is None


@pytest.mark.parametrize("comment", ["", "<!-- prevents cutting the text -->"])
def test_operation_histories_are_not_kept(comment: str) -> None:
    root = read_shared(cib(VMS, status=comment + STATUS)).root
    assert root.find("status/node_state") is not None
    assert root.find(".//lrm_resource") is None


def test_a_truncated_cib_is_not_answered_with_the_one_before() -> None:
    read_shared(FREE)
    with pytest.raises(BadAnswer):
        read_shared(FREE[:-20])


def test_a_rule_expires_although_the_cib_stays_the_same() -> None:
    defaults = (
        '<meta_attributes id="m"><rule id="r" score="0">'
        '<date_expression id="d" operation="lt" end="2020-01-01"/></rule>'
        '<nvpair id="n" name="maintenance" value="true"/></meta_attributes>'
    )
    text = cib(VMS, rsc_defaults=defaults)
    before = next(read_shared(text).resolve(Clock(1e9)).primitives())
    after = next(read_shared(text).resolve(Clock(2e9)).primitives())
    assert before.meta().get("maintenance") == "true"
    assert after.meta().get("maintenance") is None


def test_planning_a_removal_leaves_the_shared_tree_alone() -> None:
    assert plan_removal(ORDERED, "db").dependents == ("web",)
    assert read_shared(ORDERED).root.find(".//resource_ref[@id='db']") is not None


def test_a_reader_that_changes_the_tree_fails_its_test() -> None:
    with pytest.raises(AssertionError, match="has changed"), forbid_changes_of_shared_cibs():
        read_shared(FREE).root.set("changed", "true")
    del read_shared(FREE).root.attrib["changed"]  # The same check runs around every test.
