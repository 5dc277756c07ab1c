"""With CIB_file, CIB_shadow or CIB_port set, vmferry changes nothing, and says what it reads."""

from __future__ import annotations

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.other_cib import VARIABLES, OtherCib
from support.app_operator import at_the_app
from support.cli.fixtures import home, vmferry
from support.cli.scene import calm
from tui.cli.config import Target
from tui.cli.connect import connect_live

__all__ = ["home", "vmferry"]

COPY = "CIB_file is set, so vmferry reads a copy of the CIB"


@pytest.fixture
def copy(monkeypatch):
    monkeypatch.setenv("CIB_file", "copy.xml")


@pytest.mark.parametrize("variable", VARIABLES)
@pytest.mark.parametrize(
    "line",
    [
        "shutdown-cluster --within 100s --until guests",
        "start-cluster",
        "move web1 bravo",
        "stop web1 --sudo",
        "fence-test bravo",
    ],
)
def test_a_change_is_refused_before_any_connection(vmferry, monkeypatch, variable, line):
    monkeypatch.setenv(variable, "1")
    ended = vmferry(*line.split(), "--yes")
    assert ended.code == 4
    assert f"while {variable} is set" in ended.err


@pytest.mark.usefixtures("copy")
@pytest.mark.parametrize("line", ["status", "doctor", "audit", "move web1 bravo --dry-run"])
def test_reading_works_with_a_warning_and_without_a_writer(vmferry, line):
    ended = vmferry(*line.split(), on=calm())
    assert ended.code in (0, 1) and ended.out
    assert f"warning: {COPY}\n" in ended.err
    assert connect_live(vmferry.target).writer is None


@pytest.mark.usefixtures("copy")
def test_check_does_not_judge_a_copy(vmferry):
    ended = vmferry("check", "--quick")
    assert ended.code == 3
    assert ended.out.startswith(f"UNKNOWN - vmferry: {COPY}")


def test_check_judges_a_remote_cib(vmferry, monkeypatch):
    monkeypatch.setenv("CIB_port", "1234")
    assert vmferry("check", "--quick", on=calm()).code == 0


@pytest.mark.usefixtures("copy")
def test_no_hook_runs_for_a_copy(vmferry, home):
    (home / "config.toml").write_text('[[hooks]]\ncommand = ["true"]\n')
    vmferry("status", "--config", str(home / "config.toml"), on=calm())
    assert vmferry.target.hooks == ()


@pytest.mark.usefixtures("copy")
def test_a_host_means_the_live_cluster(vmferry):
    ended = vmferry("status", "alpha", on=calm())
    assert "no effect over SSH" in ended.err
    assert connect_live(vmferry.target).writer is not None


def test_empty_variables_select_nothing(vmferry, monkeypatch):
    for variable in VARIABLES:
        monkeypatch.setenv(variable, "")
    assert vmferry("status", on=calm()).err == ""
    assert vmferry.target == Target(is_brief=True)


async def test_the_board_names_the_copy_and_confirms_nothing(tmp_path):
    backend = SimulatedBackend(3, 12, 1, 0, "calm", read_only=True)
    backend.other_cib = OtherCib("CIB_file")
    async with at_the_app(backend, Journal(tmp_path)) as operator:
        await operator.until_sees(f"⚠ {COPY}")
        await operator.drag("web1", "bravo")
        await operator.until_sees("read-only: CIB_file is set")
        assert not operator.app.screen.query_one("#confirm").display
