"""A location constraint is described by what it does to its resource."""

import pytest
from lxml import etree

from backends.history.timeline.config import _constraint_text
from backends.history.timeline.diff import differences
from support.history.cibs import cib, taken

MATCHING = "the nodes that match its rule"


@pytest.mark.parametrize(
    ("attributes", "rule", "text"),
    [
        ("", 'score="-INFINITY"', f"is banned from {MATCHING}"),
        ("", 'score="-INFINITY" role="Promoted"', f"is banned from {MATCHING} when promoted"),
        ("", 'score="50"', f"prefers {MATCHING} (50)"),
        ("", 'score-attribute="pingd"', f"has a score on {MATCHING} (pingd)"),
        ('node="alpha" score="-INFINITY"', "", "is banned from alpha"),
        ('node="alpha" score="-100"', "", "avoids alpha (-100)"),
        ('node="alpha" score="INFINITY"', "", "prefers alpha (INFINITY)"),
        ('node="alpha" score="0"', "", "has a score on alpha (0)"),
    ],
)
def test_a_location_says_whether_it_bans_or_prefers(attributes, rule, text):
    inner = f"<rule {rule}/>" if rule else ""
    location = etree.fromstring(f'<rsc_location rsc="web1" {attributes}>{inner}</rsc_location>')
    assert _constraint_text(location) == f"web1 {text}"


@pytest.mark.parametrize(("end", "kind"), [("1970-01-01", "constraint"), ("2099-01-01", "prefer")])
def test_a_preference_that_has_expired_sends_its_vm_nowhere(end, kind):
    preference = (
        '<rsc_location id="cli-prefer-web" rsc="web"><rule id="r" score="INFINITY">'
        '<expression id="e" attribute="#uname" operation="eq" value="bravo"/>'
        f'<date_expression id="d" operation="lt" end="{end} 00:00:00 +00:00"/>'
        "</rule></rsc_location>"
    )
    inputs = taken(cib(990), 990), taken(cib(1000, constraints=preference), 1000)
    (entry,) = differences(*inputs)
    assert (entry.kind, "told to run" in entry.text) == (kind, kind == "prefer")
