"""Time limits follow a node's speed and the operator's setting."""

import pytest

from backends.aio.limits import Pace
from backends.clusters.ssh import Login
from tui.cli.config import Options, resolve


@pytest.mark.parametrize(
    ("starts_s", "factor"),
    [([], 1), ([0.02, 5, 0.02], 1), ([0.7, 0.7], 4), ([60], 10), ([9] * 9 + [0.02] * 3, 1)],
)
def test_limits_follow_the_recent_commands(starts_s, factor, monkeypatch):
    pace = Pace()
    for start_s in starts_s:
        pace.record(start_s)
    assert pace.factor == factor
    monkeypatch.setattr(Pace, "setting", 3)
    assert (pace.factor, Login().connect_timeout_s) == (3 * factor, 30)


def test_the_option_overrides_the_configuration(tmp_path):
    path = tmp_path / "config.toml"
    path.write_text('[clusters.a]\nhosts = ["alpha"]\ntimeout_factor = 3\n')
    assert resolve(Options(cluster="a", config=path)).timeout_factor == 3
    assert resolve(Options(cluster="a", config=path, timeout_factor=5)).timeout_factor == 5
