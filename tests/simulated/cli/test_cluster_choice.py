"""What is advised if no cluster was chosen, and this machine runs none."""

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.model.errors import ClusterStopped


class Stopped(SimulatedBackend):
    async def __aenter__(self):
        raise ClusterStopped("Pacemaker is not running there", fix="start it")


@pytest.mark.parametrize(("words", "advice"), [((), "`-c prod`"), (("-c", "prod"), "start it")])
def test_the_configured_clusters_are_named_unless_one_was_chosen(vmferry, home, words, advice):
    (config := home / "config.toml").write_text('[clusters.prod]\nhosts = ["alpha"]\n')
    assert (
        advice in vmferry("status", "--config", str(config), *words, on=Stopped(1, 0)).err.lower()
    )
