"""The pace that is chosen is the quicker one, on the links of real servers."""

from __future__ import annotations

import pytest

from backends.analysis.moves.link import Link
from backends.analysis.moves.pace import Pace, choose_pace
from backends.model.migration import Estimate

MiB = 1 << 20


def guests(*writes_mib_per_s, **facts):
    facts = {"copied_bytes": 4096 * MiB, "timeout_s": 600, "link_bytes_per_s": 1192 * MiB} | facts
    return [
        Estimate(f"vm{number}", "alpha", "bravo", dirty_rate_bytes_per_s=rate * MiB, **facts)
        for number, rate in enumerate(writes_mib_per_s)
    ]


def link(**totals):
    counts = {"one": 1, "two": 2}
    return Link({counts[name]: total * MiB for name, total in totals.items()})


@pytest.mark.parametrize(
    ("forecasts", "measured", "alone", "at_once"),
    [
        (guests(40, 64, 0, 0), link(one=112), {"vm0", "vm1"}, 3),
        (guests(40, 64, 0, 0), link(), {"vm0", "vm1"}, 2),
        (guests(40, 64, 0, 0), link(one=1100), set(), 4),
        (guests(40, 40), link(one=112, two=224), set(), 2),
        (guests(40, 40), link(one=112, two=114), {"vm0", "vm1"}, 2),
        (guests(10, 45, 10, speed_limit_bytes_per_s=50 * MiB), link(), set(), 4),
        (guests(0, 0, 0, timeout_s=120), link(one=112), set(), 2),
        (guests(40, 0, line_bytes_per_s=1100 * MiB), link(one=112), {"vm0"}, 3),
    ],
    ids=[
        "busy guests on 1 Gbit/s",
        "nothing is measured",
        "the same on 10 Gbit/s",
        "a bond",
        "a link that has proved full",
        "speed limits",
        "a short timeout",
        "the link has become slower",
    ],
)
def test_who_shares_the_link(forecasts, measured, alone, at_once):
    assert choose_pace(forecasts, 4, measured) == Pace(at_once, frozenset(alone))


def test_waiting_moves_keep_their_pace_unless_another_pays_for_the_change():
    forecasts, present = guests(40, 40, 40), Pace(2)
    assert len(choose_pace(forecasts, 4, link(one=112), present=present, change_s=6).alone) == 3
    assert choose_pace(forecasts, 4, link(one=1100), present=present, change_s=6) == present
