"""A hook gets the event on its standard input, once."""

from __future__ import annotations

import json
from pathlib import Path

import msgspec
import pytest

from backends.analysis.health.events import Event
from backends.model.timeline import Severity
from support.cli.fixtures import Vmferry
from support.cli.schema import HookDocument
from support.cli.still_backend import StillBackend
from support.waiting import until
from tui.cli.hooks import Hooks

EVENT = Event(12.5, "node", Severity.BAD, "alpha; $(touch x) is lost", None, "alpha")


async def test_it_gets_the_event_and_no_shell_sees_it(tmp_path: Path) -> None:
    heard, failures = tmp_path / "heard", list[str]()
    Hooks([["tee", "-a", str(heard)]], "prod", failures.append).run(EVENT)
    await until(lambda: heard.exists() and heard.read_text().endswith("\n"), "the hook has run")
    (line,) = heard.read_text().splitlines()
    msgspec.json.decode(line, type=HookDocument)
    assert json.loads(line)["text"] == EVENT.text and json.loads(line)["cluster"] == "prod"
    assert not failures


async def test_a_hook_that_fails_is_named() -> None:
    failures: list[str] = []
    Hooks([["/nowhere/hook"], ["false"]], None, failures.append).run(EVENT)
    await until(lambda: len(failures) == 2, "both failures")
    assert failures == ["/nowhere/hook: No such file or directory", "false ended with exit code 1"]


def test_the_configuration_names_hooks(vmferry: Vmferry, home: Path) -> None:
    file = home / "config.toml"
    file.write_text('[[hooks]]\ncommand = ["~/page", "team"]\n')
    backend = StillBackend()
    backend._states.close()
    vmferry("watch", "--config", str(file), on=backend)
    assert vmferry.target is not None and vmferry.target.hooks == ((f"{home}/page", "team"),)
    file.write_text('[[hooks]]\ncommand = "page"\n')
    ended = vmferry("watch", "--config", str(file))
    assert ended.code == 2 and "command" in ended.err


@pytest.mark.parametrize(
    ("present", "run"),
    [(["cfg"], "cfg"), (["work"], "work"), (["cfg", "work"], "cfg"), ([], "cfg")],
)
def test_a_relative_hook_is_beside_the_file_or_in_the_working_directory(
    vmferry: Vmferry, home: Path, monkeypatch: pytest.MonkeyPatch, present: list[str], run: str
) -> None:
    for folder in ("cfg", "work"):
        (home / folder / "bin").mkdir(parents=True)
    for folder in present:
        (home / folder / "bin/page").touch(0o755)
    (home / "cfg/config.toml").write_text('[[hooks]]\ncommand = ["bin/page"]\n')
    monkeypatch.chdir(home / "work")
    backend = StillBackend()
    backend._states.close()
    vmferry("watch", "--config", "../cfg/config.toml", on=backend)
    assert vmferry.target is not None
    [(program,)] = vmferry.target.hooks
    assert Path(program).resolve() == (home / run / "bin/page").resolve()
