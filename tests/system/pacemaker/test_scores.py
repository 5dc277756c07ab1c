"""The scheduler's scores, as crm_simulate prints them."""

from __future__ import annotations

import subprocess

import pytest

from backends.model.errors import BadAnswer, CommandFailed
from backends.pacemaker.scheduler.scores import parse_scores, request
from support.pacemaker.large_clusters import at_rest

SAID = b"""\
<pacemaker-result api-version="2.25" request="crm_simulate -p -R -s --output-as=xml">
  <allocations>
    <node_weight function="pcmk__primitive_assign" node="alpha" score="0" id="web1"/>
    <node_weight function="pcmk__primitive_assign" node="bravo" score="INFINITY" id="web1"/>
    <node_weight function="pcmk__primitive_assign" node="charlie" score="-INFINITY" id="web1"/>
    <node_weight function="pcmk__primitive_assign" node="alpha" score="-200" id="web10"/>
  </allocations>
  <actions/>
  <status code="0" message="OK"/>
</pacemaker-result>
"""
ENDED = b"\n#vmferry %d\n"


def test_a_vm_has_its_score_on_each_node() -> None:
    found = parse_scores(SAID + ENDED % 0, b"", "web1")
    assert found == {"alpha": 0, "bravo": 1_000_000, "charlie": -1_000_000}


def test_invalid_scores_output_raises() -> None:
    with pytest.raises(CommandFailed, match="exited with 76"):
        parse_scores(ENDED % 76, b"", "web1")
    for answer in (b"", b"<crm_mon/>" + ENDED % 0, SAID[:200] + ENDED % 0):
        with pytest.raises(BadAnswer):
            parse_scores(answer, b"", "web1")


@pytest.mark.usefixtures("tools")
@pytest.mark.parametrize("whole", [False, True])
def test_the_scheduler_is_asked_about_one_vm_of_many(whole: bool) -> None:
    text = at_rest(3, 300)
    if whole:  # a VM whose constraints may influence others
        text = text.replace(  # vm0002 is on node3
            b"<constraints/>",
            b'<constraints><rsc_colocation id="c" rsc="vm0001" with-rsc="vm0002" score="5"/>'
            b"</constraints>",
        )
    argv, stdin = request(text, "vm0001")
    assert (len(stdin) > 100_000) is whole
    done = subprocess.run(argv, input=stdin, capture_output=True, check=True)
    assert len(done.stdout) < 2_000
    scores = parse_scores(done.stdout, done.stderr, "vm0001")
    assert scores == {"node1": 0, "node2": 100, "node3": 5 if whole else 0}


@pytest.mark.usefixtures("tools")
@pytest.mark.parametrize(
    "section",
    [
        b'<tags><tag id="t"><obj_ref id="vm0002"/></tag></tags>',
        b'<acls><acl_role id="r"><acl_permission id="p" kind="read" reference="vm0002"/>'
        b"</acl_role></acls>",
    ],
)
def test_the_excerpt_refers_to_nothing_that_it_leaves_out(section: bytes) -> None:
    text = at_rest(3, 6).replace(b"</configuration>", section + b"</configuration>")
    argv, stdin = request(text, "vm0001")
    assert b"vm0002" not in stdin
    done = subprocess.run(argv, input=stdin, capture_output=True, check=True)
    assert parse_scores(done.stdout, done.stderr, "vm0001")["node2"] == 100
