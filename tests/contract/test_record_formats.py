"""Records of earlier releases are reverted. Later and damaged ones are left alone."""

from __future__ import annotations

import pytest

from backends.pacemaker.cib.parser import parse_cib
from support.pacemaker.cibs import sample
from support.pacemaker.records import CIB, after, begin_move, end_move, meaning

EARLIER = sample("records/3b3cbee7")
"""What `begin_move` wrote in that release."""
UNREADABLE = {
    "later format": ('"vmferry-format" value="5"', '"vmferry-format" value="6"'),
    "format is no number": ('"vmferry-format" value="5"', '"vmferry-format" value="x"'),
    "unknown key": ('"vmferry-prefers"', '"vmferry-hold-1"'),
    "unknown word": ("before=120s", "was=120s"),
    "word without a value": ("before=120s", "before=120s sticky"),
    "repeated word": ("before=120s", "before=120s before=9s"),
    "open quote": ("before=120s", "before='120s"),
    "no operation": ("before=120s op=op-1", "before=120s"),
    "unknown setting": ("failure-timeout=0", "priority=100"),
    "lost line": ('"vmferry-set-2"', '"other"'),
    "no run": ('"vmferry-run"', '"other"'),
}


def test_records_of_an_earlier_release_are_reverted():
    assert len(parse_cib(EARLIER).records) == 3
    assert meaning(after(EARLIER, end_move(EARLIER))) == meaning(CIB)


def test_next_move_takes_over_the_records_of_an_earlier_release():
    text = after(EARLIER, begin_move(EARLIER, "next"))
    assert b"3fa9c2d1" not in text
    assert meaning(after(text, end_move(text))) == meaning(CIB)


@pytest.mark.parametrize("fault", UNREADABLE)
def test_unreadable_record_stays_with_all_that_it_has_set(fault):
    text = after(CIB, begin_move(CIB)).replace(*map(str.encode, UNREADABLE[fault]), 1)
    kept = [each for each in meaning(text) if "id=held" not in each and "id=bare" not in each]
    text = after(text, end_move(text))
    assert {*kept} <= {*meaning(text)}
    [record] = parse_cib(text).records
    assert record.unreadable.is_later is (fault == "later format")
