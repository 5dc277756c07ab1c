"""What is advised if no cluster was chosen, and this machine runs none."""

from functools import partial

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.errors import ClusterStopped
from support.app_operator import Operator
from tui.app import VmferryApp
from tui.cli.config import Options, advise_cluster


class Stopped(SimulatedBackend):
    async def open(self):
        raise ClusterStopped("Pacemaker is not running there", fix="start it")


@pytest.mark.parametrize(("words", "advice"), [((), "`-c prod`"), (("-c", "prod"), "start it")])
def test_the_configured_clusters_are_named_unless_one_was_chosen(vmferry, home, words, advice):
    (config := home / "config.toml").write_text('[clusters.prod]\nhosts = ["alpha"]\n')
    assert (
        advice in vmferry("status", "--config", str(config), *words, on=Stopped(1, 0)).err.lower()
    )


def test_without_any_cluster_a_host_and_the_demo_are_suggested(vmferry):
    said = vmferry("status", on=Stopped(1, 0)).err
    assert "start it" in said.lower() and "`vmferry HOST`" in said and "`vmferry demo`" in said
    assert "demo" not in vmferry("status", "alpha", on=Stopped(1, 0)).err


async def test_the_board_gives_the_same_advice(home):
    app = VmferryApp(Stopped(1, 0), Journal(home))
    app.advise_cluster = partial(advise_cluster, Options())
    async with app.run_test() as pilot:
        await Operator(app, pilot, app.backend).until_sees("vmferry HOST", step_s=0)
