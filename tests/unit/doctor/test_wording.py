"""No finding chains colons, whatever the tools on a node print."""

import pytest

from backends.doctor.advice import in_words
from backends.doctor.examine import judge
from backends.doctor.registry import CHECKS
from backends.doctor.text import first_step
from backends.model.findings import ProbeResult
from backends.model.text import count_colons
from support.doctor.cases import make

CHAIN = 'error: cannot open "a: b": internal error: Permission denied'


@pytest.mark.parametrize(
    "answer",
    [ProbeResult(), ProbeResult(127), ProbeResult(1, "", CHAIN), ProbeResult(0, CHAIN)],
    ids=["late", "missing", "failed", "unexpected"],
)
def test_a_finding_has_one_colon_at_most(answer):
    probes = [probe for check in CHECKS for probe in check.probes(make(), "bravo")]
    report = judge(make({"*": {probe.name: answer for probe in probes}}), CHECKS)
    texts = {
        text
        for each in report.findings
        for text in (each.seen, each.why, in_words(each), first_step([each]) or "")
    }
    assert texts
    assert not [text for text in texts if count_colons(text) > 1]
