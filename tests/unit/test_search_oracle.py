"""The search's oracle sees each kind of harm, so that a search without faults means something."""

import pytest

from backends.model.replace import replace
from search.oracle import Observation, find_faults
from search.trial import Script

BEFORE = Observation({"web1": ("alpha",)}, {"web1": "a"}, frozenset(), {"alpha": []}, frozenset())


@pytest.mark.parametrize(
    ("change", "fault", "excused_by_consent"),
    [
        ({"boot_ids": {"web1": "b"}}, "rebooted", True),
        ({"boot_ids": {}}, "stopped", True),
        ({"orders": {"alpha": [("Stop web1 ( alpha )", "web1")]}}, "scheduler ordered", True),
        ({"processes": {"web1": ("alpha", "bravo")}}, "runs on alpha and bravo", False),
        ({"settings": {("web1", "migrate_to on-fail", "block")}}, "left behind", False),
    ],
)
def test_harm_is_a_fault(change, fault, excused_by_consent):
    after = replace(BEFORE, **change)
    (text,) = find_faults(BEFORE, after, "migrate", ())
    assert fault in text
    assert any(find_faults(BEFORE, after, "migrate", ["web1"])) != excused_by_consent


def test_a_printed_sequence_is_read_back():
    script = Script(2, (), ("hand fail db1 bravo", "cleanup db1 --allow-reboot"))
    assert Script.parse(str(script)) == script
