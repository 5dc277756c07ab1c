"""A fix is printed whole, and in a form that can be copied."""

from backends.doctor.text import first_fix_lines, fix_lines
from backends.model.findings import Finding, Fix, Report, State, Topic
from backends.model.impact import HARMLESS

BLOCK = ("disk {", "    fencing resource-only;", "}", "handlers {", "    fence-peer x;", "}")
ADJUST = Fix(("drbdadm adjust r0",))


def finding(node, *fixes):
    return Finding(
        Topic.STORAGE, "drbd", State.WARNING, "", node=node, fixes=fixes, impact=HARMLESS
    )


def test_equal_advice_is_given_once_with_all_its_lines():
    findings = [finding(node, Fix(BLOCK, "r0.res"), ADJUST) for node in ("alpha", "bravo")]
    assert list(map(str, fix_lines(Report(()), findings))) == [
        "on alpha, bravo, in r0.res:",
        *BLOCK,
        "on alpha, bravo: drbdadm adjust r0",
    ]


def test_a_long_list_is_cut_only_between_findings():
    findings = [finding(node, Fix(BLOCK, f"{node}.res"), ADJUST) for node in "abc"]
    lines, left_out = first_fix_lines(Report(()), findings, 2)
    assert (str(lines[-1]), left_out) == ("on b: drbdadm adjust r0", 1)
