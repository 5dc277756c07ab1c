"""Each node has its own time for a fencing, and Pacemaker 2.1.2 only its uptime."""

from __future__ import annotations

import pytest

from backends.model.cluster import Fencing
from backends.model.fencings import get_local_time, list_new_fencings


def fenced(completed: str, at: float | None = None) -> Fencing:
    return Fencing("alpha", "reboot", "success", completed, at)


OLD, ELSEWHERE, NEW = (fenced(f"1970-01-0{day} 10:00:00Z") for day in (3, 5, 6))


@pytest.mark.parametrize(
    ("before", "after", "new"),
    [
        ([], [OLD], [OLD]),
        ([OLD], [NEW, OLD], [NEW]),
        ([OLD], [ELSEWHERE], []),
        ([OLD], [NEW, ELSEWHERE], [NEW]),
        ([fenced("a", 100.1)], [fenced("b", 100.2)], []),
        ([fenced("a", 100.1)], [fenced("b", 900.0)], [fenced("b", 900.0)]),
        ([Fencing("alpha", "reboot", "pending")], [OLD], [OLD]),
    ],
)
def test_an_old_fencing_is_not_new_when_another_node_reports_it(before, after, new) -> None:
    assert list_new_fencings(before, after) == new


def test_an_uptime_is_not_shown_as_a_date() -> None:
    assert get_local_time(OLD) is None
    assert get_local_time(fenced("2027-01-01 19:10:00")) == "2027-01-01 19:10:00"
