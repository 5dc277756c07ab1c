"""All nodes are sampled at the same moments, whenever each was sampled last."""

from __future__ import annotations

import pytest

from backends.clusters.hypervisor.node_watcher import CALM_EVERY_S, until_next_sample_s


@pytest.mark.parametrize("began", [0.01, 1.0, 3.3, 4.49])
def test_after_two_pauses_a_node_is_sampled_with_the_others(began: float) -> None:
    now = 100 * CALM_EVERY_S + began
    for _ in range(2):
        pause_s = until_next_sample_s(now, CALM_EVERY_S)
        assert 1.0 < pause_s <= CALM_EVERY_S
        now += pause_s + 0.01
    assert now % CALM_EVERY_S == pytest.approx(0.01)
