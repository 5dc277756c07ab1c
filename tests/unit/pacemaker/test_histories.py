"""Operation histories cut out of a CIB's text equal those parsed from the whole."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from lxml import etree

from backends.model.cluster import Operation
from backends.model.errors import BadAnswer
from backends.pacemaker.cib import op_history
from backends.pacemaker.cib.parser import parse_cib
from backends.pacemaker.xml import number, parse
from support.pacemaker.cibs import answer, cib, history, op, sample
from support.pacemaker.mutations import mutated

CIBS = [
    sample("cib-during"),
    answer("cib-everything"),
    cib("", status=history(1, "alpha", vm1=[op("vm1", "start", 7)], vm2=[]) + history(2, "bravo")),
]
HEAD = b'<node_state id="9" uname="%s"'


def told(text: bytes, known: op_history.HistoryCache = ()):
    return op_history.parse_with_histories(text, "cibadmin", known).told


def in_the_whole(text: bytes) -> list[tuple[str, str, int]]:
    """Node, resource and call, sorted."""
    return sorted(
        (state.get("uname", ""), resource.get("id", ""), number(entry.get("call-id")) or 0)
        for state in parse(text, "cibadmin").iterfind("status/node_state")
        for resource in state.iterfind("lrm/lrm_resources/lrm_resource")
        for entry in resource.iterfind("lrm_rsc_op")
    )


def cut_out(text: bytes, known=()) -> list[tuple[str, str, int]]:
    return sorted(
        (operation.node, resource, operation.call_id)
        for resource, operations in op_history.operations(told(text, known)).items()
        for operation in operations
    )


@pytest.mark.parametrize("text", CIBS, ids=["during", "everything", "by hand"])
def test_nothing_is_left_behind(text: bytes) -> None:
    assert cut_out(text) == in_the_whole(text) != []
    root = op_history.parse_with_histories(text, "cibadmin", ()).root
    assert not list(root.iter("lrm_resource"))
    whole = etree.fromstring(text)
    for resources in whole.iter("lrm_resources"):
        resources.clear(keep_tail=True)
    assert etree.tostring(root, method="c14n") == etree.tostring(whole, method="c14n")


@pytest.mark.parametrize("text", CIBS, ids=["during", "everything", "by hand"])
@pytest.mark.parametrize(
    ("old", "new"),
    [
        (b"<status>", b"<status>" + HEAD % b"gone" + b"/>"),
        (b"<status>", b"<!-- <status> <node_state </lrm_resource> --><status>"),
        (b"</status>", HEAD % b"late" + b"></node_state></status>"),
        (b"</lrm_resources>", b'<lrm_resource id="alone"/></lrm_resources>'),
        (b"</lrm_resource>", b"</lrm_resource ><!-- -->"),
        (b"<lrm_resource ", b"<lrm_resource\n"),
        (b"</lrm_resources>", b"\n<!-- </lrm_resource> --></lrm_resources>"),
        (b"<lrm_resources>", b'<lrm_resources><lrm_resource id="first"/>'),
        (b"</node_state>", b"<lrm_resource id='astray'><lrm_rsc_op/></lrm_resource></node_state>"),
        (b'uname="bravo"', b'uname="alpha"'),
        (b"<cib ", b'<?xml version="1.0" encoding="ISO-8859-1"?><cib '),
        (b'exec-time="', b'note="\xc3\xa9 <lrm_resource a=b></lrm_resource>" exec-time="'),
    ],
)
def test_however_it_is_written(text: bytes, old: bytes, new: bytes) -> None:
    written = text.replace(old, new)
    assert written != text
    assert cut_out(written) == cut_out(written, told(text)) == in_the_whole(written)
    assert cut_out(text, told(written)) == in_the_whole(text)


@given(st.sampled_from(CIBS), st.integers(0, 1 << 64))
def test_damaged_cib_gives_the_same_history_as_a_full_parse(text: bytes, seed: int) -> None:
    damaged = mutated(text, Random(seed))
    try:
        whole = in_the_whole(damaged)
    except BadAnswer:
        return
    assert cut_out(damaged) == cut_out(damaged, told(text)) == whole


def test_unchanged_history_reuses_the_parsed_object() -> None:
    before = told(sample("cib-before"))
    during = told(sample("cib-during"), before)
    old, new = (
        [(node.node, part) for node in each for part in node.parts] for each in (before, during)
    )
    kept = [part for node, part in new if (node, part) in old]
    assert 0 < len(kept) < len(new)
    assert {id(part) for part in kept} <= {id(part) for _, part in old}
    assert during == told(sample("cib-during"))


def test_a_node_without_a_change_is_the_same_object() -> None:
    alpha = history(1, "alpha", vm1=[op("vm1", "start", 7)])
    before = told(cib("", status=alpha + history(2, "bravo", vm2=[op("vm2", "start", 7)])))
    after = told(cib("", status=alpha + history(2, "bravo", vm2=[op("vm2", "stop", 8)])), before)
    assert [new is old for new, old in zip(after, before, strict=True)] == [True, False]


def test_the_same_words_on_another_node_are_another_history() -> None:
    entries = [op("vm1", "start", 7)]
    before = parse_cib(cib("", status=history(1, "alpha", vm1=entries)))
    after = parse_cib(cib("", status=history(1, "bravo", vm1=entries)), before=before)

    def nodes(operations: tuple[Operation, ...]) -> list[str]:
        return [operation.node for operation in operations]

    assert nodes(before.history["vm1"]) == ["alpha"]
    assert nodes(after.history["vm1"]) == ["bravo"]
