"""The deadline on battery counts from the first call of the hook."""

import math

import pytest

from simulation.test_deadline import FORCE_S, SHUT_DOWN, WITHIN_S
from simulation.test_power import on_site


@pytest.mark.parametrize(
    ("elapsed_s", "counted_s"), [(90, 90), (WITHIN_S, 0)], ids=["repeated", "cancelled long ago"]
)
@on_site
async def test_deaf_guest_gets_the_time_that_is_left(site, elapsed_s, counted_s):
    site.state.guests["db"].shutdown_s = math.inf
    began = site.state.now - counted_s
    ended = await site.vmferry(f"{SHUT_DOWN} --elapsed {elapsed_s}", 0)
    assert ended.events("done")[0]["forced"] == ["db"]
    assert FORCE_S <= site.state.now - began < WITHIN_S
