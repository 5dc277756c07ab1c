"""The demo leaves no files on the machine, even if it was killed."""

from __future__ import annotations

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
