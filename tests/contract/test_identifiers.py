"""A script that selects by a value in JSON finds what it found with each earlier release.

The samples were recorded from those releases' own code: see `support/cli/identifiers.py`.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict

import pytest

from support.cli.identifiers import SITES, collect_identifiers, examine_site
from support.paths import TESTS
from tui.cli.formats.doctor import report_document

CORRECTED = {
    # That code says that only allow-migrate is missing, but the address would still force a reboot.
    "a VM in a group with an address": {".findings[](allow-migrate, warning).code=not-allowed"},
}
"""Values that were wrong. The changelog has to name each."""


def read_promises() -> dict[str, set[str]]:
    promised = defaultdict(set)
    for sample in sorted(TESTS.glob("samples/identifiers-*.jsonl")):
        for each in map(json.loads, sample.read_text().splitlines()):
            promised[each["question"]].update(each["values"])
    return promised


PROMISED = read_promises()


@pytest.mark.usefixtures("home")
@pytest.mark.parametrize("question", {**SITES, **PROMISED})
def test_every_value_of_an_earlier_release_is_still_there(question: str) -> None:
    promised = PROMISED[question] - CORRECTED.get(question, set())
    assert promised
    assert promised - collect_identifiers(question) == set()


@pytest.mark.parametrize("site", SITES)
def test_a_finding_with_two_names_counts_once(site: str) -> None:
    findings = examine_site(site).findings
    document = json.loads(json.dumps(report_document(findings, cluster=None)))
    originals = [each for each in document["findings"] if each["duplicate_of"] is None]
    assert [each["check"] for each in originals] == [each.check for each in findings]
    assert Counter(document["counts"]) == Counter(each["state"] for each in originals)
    for each in document["findings"]:
        check = each["duplicate_of"] or each["check"]
        assert {**each, "check": check, "duplicate_of": None} in originals
