"""The palette leads to another configured cluster, which inherits nothing from the first."""

import pytest

from backends.aio.limits import Pace
from support.app_operator import Operator, at_the_app
from support.app_scene import confirm
from tui.app import VmferryApp
from tui.cli import board, launcher
from tui.cli.config import Options
from tui.cli.entry import run_command_line
from tui.cli.switching import ClusterSwitch

CONFIG = """
clusters.prod = { hosts = ["alpha"], read_only = true, sudo = true, timeout_factor = 3 }
clusters.staging = { hosts = ["one"] }
clusters.broken = { host = "two" }
"""


@pytest.fixture
def config(tmp_path):
    (tmp_path / "config.toml").write_text(CONFIG)
    return tmp_path / "config.toml"


async def choose(operator, config, name):
    switch = ClusterSwitch(Options(config=config))
    operator.app.other_clusters, operator.app.on_switch = ("staging", "broken"), switch.choose
    await operator.press("colon")
    await operator.type(name)
    await operator.until_sees(f"Switch to cluster {name}")
    await operator.press("enter")
    return switch


async def test_the_board_ends_for_the_chosen_cluster(backend, journal, config):
    async with at_the_app(backend, journal) as operator:
        switch = await choose(operator, config, "staging")
        await operator.until(lambda: operator.app.return_code == 0, "the app has ended")
    assert switch.wanted.cluster == "staging"


async def test_the_board_stays_if_the_other_cluster_is_configured_wrongly(backend, journal, config):
    async with at_the_app(backend, journal) as operator:
        switch = await choose(operator, config, "broken")
        await operator.until_sees("there is no key `host`")
    assert switch.wanted is None


async def test_the_board_stays_while_an_operation_runs(backend, journal, config):
    async with at_the_app(backend, journal) as operator:
        await operator.drag("web1", "bravo")
        await confirm(operator)
        await operator.until(lambda: bool(operator.controller.runner.under_way), "the move runs")
        switch = await choose(operator, config, "staging")
        await operator.until_sees("Switch clusters when that has finished")
    assert switch.wanted is None


@pytest.mark.parametrize("read_only", [(), ("--read-only",)])
def test_only_the_option_read_only_carries_over(config, monkeypatch, read_only):
    shown = []

    def show_board(_backend, target, *, switch, **_):
        shown.append(target)
        if target.name == "prod":
            switch.choose("staging", "vmferry-light")
        return 0

    monkeypatch.setattr(launcher, "show_board", show_board)
    monkeypatch.setattr(board, "need_terminal", lambda: None)
    words = ["--config", str(config), "-c", "prod", "--user", "ops", "--no-protect", *read_only]
    assert run_command_line(words, lambda _target: None) == 0
    _, second = shown
    assert (second.hosts, second.user, second.sudo) == (("one",), None, False)
    assert second.read_only is bool(read_only)
    assert second.policy.protect
    assert Pace.setting == 1
    assert second.other_clusters == ("prod", "broken")


async def test_one_of_several_clusters_goes_by_its_configured_name(backend, journal):
    app = VmferryApp(backend, journal, title="staging")
    app.is_one_of_several = True
    async with app.run_test() as pilot:
        await Operator(app, pilot, backend).until_sees("staging  ✔ quorum")
