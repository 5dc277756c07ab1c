"""Before Pacemaker 2.1.5, the stop on the source of a migration overwrites its `migrate_to`."""

from __future__ import annotations

import pytest

from backends.model.timeline import outages
from support.history.cibs import cib, operation, taken
from support.history.timeline import build_timeline

RUNS = {("web", "alpha"): [operation("start", 900)]}
ARRIVAL = operation("migrate_from", 1010, 0.1, to="bravo").replace('"x"', '"alpha"')


def moved(stopped_at: int) -> dict[tuple[str, str], list[str]]:
    return {("web", "alpha"): [operation("stop", stopped_at, call=5)], ("web", "bravo"): [ARRIVAL]}


@pytest.mark.parametrize("stopped_at", [1008, 1010, 1011])
def test_a_live_migration_is_no_outage_even_if_the_clocks_differ(stopped_at: int) -> None:
    inputs = [taken(cib(1000, RUNS), 1000), taken(cib(1020, moved(stopped_at)), 1020)]
    (entry,) = build_timeline(inputs)
    assert (entry.text, entry.effects, entry.outage) == ("web migrated alpha → bravo", (), None)


def test_a_later_stop_on_the_former_source_is_an_outage() -> None:
    back = {
        ("web", "alpha"): [operation("start", 1032)],
        ("web", "bravo"): [operation("stop", 1030)],
    }
    stopped = {**back, ("web", "alpha"): [operation("stop", 1050)]}
    states = {1000: RUNS, 1020: moved(1011), 1040: back, 1060: stopped}
    entries = build_timeline([taken(cib(at, each), at) for at, each in states.items()])
    assert sorted(each.began for each in outages(entries)) == [1030, 1050]
