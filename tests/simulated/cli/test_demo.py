"""The demo runs any command, and leaves no files on the machine, even if it was killed."""

from __future__ import annotations

import json
import os
import tempfile
from pathlib import Path

import pytest

from tui.cli import launcher, main
from tui.cli.commands import demo
from tui.cli.commands.demo import journal_directory


def test_the_directory_of_a_killed_demo_goes_with_the_next_and_that_of_a_running_one_stays(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    killed = tmp_path / "vmferry-demo-killed"
    killed.mkdir()
    (killed / "looks.json").write_text("{}")
    with journal_directory() as running:
        for each in (killed, running):
            os.utime(each, (0, 0))
        with journal_directory():
            assert running.exists() and not killed.exists()
    assert list(tmp_path.iterdir()) == []


def test_no_hook_runs_for_a_simulated_cluster(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Those of the configuration page people."""
    config, shown = tmp_path / "config.toml", []
    config.write_text('[[hooks]]\ncommand = ["page-the-team"]\n')
    monkeypatch.setattr(demo, "need_terminal", lambda: None)
    monkeypatch.setattr(launcher, "show_board", lambda _, target, *__, **___: shown.append(target))
    monkeypatch.setattr("sys.argv", ["vmferry", "demo", "--config", str(config)])
    with pytest.raises(SystemExit):
        main()
    assert [target.hooks for target in shown] == [()]


def test_a_command_changes_the_demo_and_leaves_no_journal(vmferry, home: Path) -> None:
    ended = vmferry("demo", "--speed", "50", "migrate", "web1", "bravo", "--yes", "--json")
    assert (ended.code, json.loads(ended.out.splitlines()[-1])["node"]) == (0, "bravo")
    assert list(home.iterdir()) == []
    assert "XDG_STATE_HOME" not in os.environ


@pytest.mark.parametrize(
    ("line", "code", "text"),
    [
        ("--scenario night why web1", 0, "bravo"),
        ("--scenario night since -12h", 0, "fenced"),
        ("--scenario quorum-loss status", 0, "no quorum"),
        ("--scenario fencing-fails status", 0, "unclean"),
        ("--scenario fencing-fails confirm-fencing delta --powered-off --yes", 0, "delta"),
        ("--scenario failed status", 0, "blocked"),
        ("--read-only stop web1 --yes", 4, "read-only"),
        ("status alpha", 2, "no host"),
        ("stop web1 --yes --host alpha", 2, "no host"),
    ],
)
def test_commands_see_the_scenario_and_no_real_cluster(vmferry, line, code, text) -> None:
    ended = vmferry("demo", "--speed", "50", *line.split())
    assert text in (ended.out + ended.err).lower()
    assert ended.code == code
    assert vmferry.target is None


def test_a_misspelt_command_gets_a_suggestion(vmferry) -> None:
    ended = vmferry("demo", "mvoe", "web1", "bravo")
    assert ended.code == 2
    assert "`vmferry demo move web1 bravo`" in ended.err


def test_console_is_not_taken_for_a_host(vmferry) -> None:
    ended = vmferry("console", "web1")
    assert ended.code == 2
    assert "a console needs a terminal" in ended.err


@pytest.mark.parametrize(("options", "verdict"), [((), "REFUSED"), (("--no-protect",), "REBOOT")])
def test_no_script_reads_live_for_a_move_that_will_fail(vmferry, options, verdict) -> None:
    demo = ("demo", "--speed", "50", "--scenario", "unfit")
    plan = json.loads(vmferry(*demo, "preview", "web1", "bravo", "--json", *options).out)
    assert (plan["verdict"], plan["expected_failures"]) == (verdict, ["web1"])


def test_nobody_else_moves_a_vm_in_the_plain_demo(monkeypatch: pytest.MonkeyPatch) -> None:
    shown = []
    monkeypatch.setattr(demo, "need_terminal", lambda: None)
    monkeypatch.setattr(launcher, "show_board", lambda backend, *_, **__: shown.append(backend))
    monkeypatch.setattr("sys.argv", ["vmferry", "demo"])
    with pytest.raises(SystemExit):
        main()
    world = shown[0].world
    before = [vm.node for vm in world.cluster().vms]
    world.advance(300)
    assert [vm.node for vm in world.cluster().vms] == before
