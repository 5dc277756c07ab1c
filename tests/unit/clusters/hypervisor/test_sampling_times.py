"""Nodes are sampled one after another, yet close enough to be drawn together."""

from __future__ import annotations

from itertools import pairwise

import pytest

from backends.clusters.hypervisor.watcher import (
    CALM_EVERY_S,
    MEMORY_EVERY_S,
    SAMPLE_EVERY_S,
    first_memory_pause_s,
    until_next_sample_s,
)
from tui.terminal.throttle import GATHER_S


def sampled_at(began, every_s, position):
    """When, in the period, the second sample after `began` is due."""
    now = 100 * every_s + began
    for _ in range(2):
        pause_s = until_next_sample_s(now, every_s, position)
        assert every_s / 2 <= pause_s <= every_s
        now += pause_s + 0.01
    return now % SAMPLE_EVERY_S


@pytest.mark.parametrize("every_s", [SAMPLE_EVERY_S, CALM_EVERY_S])
def test_after_two_pauses_all_nodes_are_sampled_in_time_for_one_drawing(every_s):
    times = [sampled_at(0.37 * position, every_s, position) for position in range(32)]
    assert max(times) - min(times) < GATHER_S


def test_nodes_that_began_together_are_not_sampled_at_once():
    times = sorted(sampled_at(1.0, CALM_EVERY_S, position) for position in range(8))
    assert all(later - earlier > 0.02 for earlier, later in pairwise(times))


def test_a_change_of_the_interval_causes_no_early_sample():
    now = 100 * SAMPLE_EVERY_S + 0.01
    for every_s in (CALM_EVERY_S, SAMPLE_EVERY_S, CALM_EVERY_S, CALM_EVERY_S, SAMPLE_EVERY_S):
        pause_s = until_next_sample_s(now, every_s, 0)
        assert pause_s == pytest.approx(every_s - 0.01)
        now += pause_s + 0.01


def test_nodes_read_their_memory_one_after_the_other_and_none_later_than_promised():
    pauses = sorted(first_memory_pause_s(position) for position in range(32))
    assert min(later - earlier for earlier, later in pairwise(pauses)) >= 0.25
    assert pauses[-1] <= MEMORY_EVERY_S
