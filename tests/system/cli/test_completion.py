"""Shells complete commands, options and names without waiting for a cluster."""

from __future__ import annotations

import json
import os
import shutil
import sys
from pathlib import Path

import pytest

from support.cli.terminal import PROGRAM
from support.paths import ROOT
from support.terminal import Terminal
from support.waiting import until

SHELLS = {
    "bash": ["bash", "--norc", "--noprofile", "-i"],
    "zsh": ["zsh", "-f", "-i"],
    "fish": ["fish", "--no-config", "-i"],
}
SETUP = {
    "bash": 'eval "$(vmferry completion bash)"',
    "zsh": 'autoload -U compinit; compinit -u; eval "$(vmferry completion zsh)"',
    "fish": "vmferry completion fish | source",
}
INSTALLED = [shell for shell in SHELLS if shutil.which(shell)]


def ask(home: Path, line: str) -> dict[str, str]:
    """The environment in which click completes this line, as a shell sets it."""
    words = {"COMP_WORDS": line, "COMP_CWORD": str(len(line.split(" ")) - 1)}
    return {
        "HOME": str(home),
        "PYTHONPATH": str(ROOT),
        "_VMFERRY_COMPLETE": "bash_complete",
    } | words


def complete(home: Path, line: str, scenario: str = "calm") -> list[str]:
    with Terminal([sys.executable, str(PROGRAM), "1", scenario], ask(home, line)) as terminal:
        assert terminal.end() == 0
    return [each.partition(",")[2] for each in terminal.written.split()]


def know_names(home: Path) -> None:
    """Complete a name until the cluster has answered in time."""
    while not complete(home, "vmferry migrate web1 "):
        for file in (home / ".cache/vmferry/names").iterdir():
            os.utime(file, (0, 0))


async def test_adopt_completes_the_domains_without_a_resource(home: Path) -> None:
    await until(lambda: complete(home, "vmferry adopt w", "by-hand") == ["wiki"], "wiki is offered")


@pytest.mark.parametrize("shell", INSTALLED)
def test_a_shell_completes_commands_options_and_names(home: Path, shell: str) -> None:
    know_names(home)
    program = home / "bin/vmferry"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\nexec "{sys.executable}" "{PROGRAM}" 1 calm "$@"\n')
    program.chmod(0o755)
    environment = {
        "HOME": str(home),
        "PATH": f"{program.parent}:{os.environ['PATH']}",
        "PYTHONPATH": str(ROOT),
    }
    with Terminal(SHELLS[shell], environment) as terminal:
        terminal.type(f"{SETUP[shell]}; echo re''ady\n")
        terminal.until_sees("ready")
        terminal.type("vmferry unst\t")
        terminal.until_sees("vmferry unstandby ")
        terminal.type("char\t")
        terminal.until_sees("vmferry unstandby charlie ")
        terminal.type("--dry\t")
        terminal.until_sees("vmferry unstandby charlie --dry-run ")
        terminal.type("\x15vmferry stop web1,tag:pr\t")  # Ctrl-U clears the line.
        terminal.until_sees("vmferry stop web1,tag:prod ")


@pytest.mark.parametrize(
    ("line", "offered"),
    [
        ("vmferry migr", ["migrate"]),
        ("vmferry migrate web", ["web1", "web2"]),
        ("vmferry migrate web1 b", ["bravo"]),
        ("vmferry move web1,web", ["web1,web2"]),
        ("vmferry ban tag : prod b", ["bravo"]),  # as bash splits it
        ("vmferry why mai", ["mail"]),
        ("vmferry doctor --vm mai", ["mail"]),
        ("vmferry evacuate ", ["alpha", "bravo", "charlie"]),
        ("vmferry status al", ["alpha", "alias"]),
        ("vmferry status -c pr", ["prod"]),
        ("vmferry demo --scenario node", ["node-loss"]),
        ("vmferry completion f", ["fish"]),
        ("vmferry status --conf", ["--config"]),
        ("vmferry stauts al", ["alpha", "alias"]),  # completing refuses nothing
    ],
)
def test_what_is_offered(known: Path, line: str, offered: list[str]) -> None:
    assert sorted(complete(known, line)) == sorted(offered)


@pytest.fixture(scope="module")
def known(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A home with a configuration, and with the names of a cluster."""
    home = tmp_path_factory.mktemp("home")
    (home / ".ssh").mkdir()
    (home / ".ssh/config").write_text("Host alias\n")
    (home / ".config/vmferry").mkdir(parents=True)
    (home / ".config/vmferry/config.toml").write_text("[clusters.prod]\nhosts = ['prod1']\n")
    know_names(home)
    return home


SILENT = """
import os, sys, time
from pathlib import Path
from support.cli.still_backend import StillBackend
from tui.cli.entry import main

class Silent(StillBackend):
    async def open(self):
        try:
            os.close(os.open("/dev/tty", os.O_RDWR))
            terminal = True
        except OSError:
            terminal = False
        asked = Path.home() / "asked"
        asked.with_suffix(".new").write_text(f'{{"pid": {os.getpid()}, "terminal": {terminal:d}}}')
        asked.with_suffix(".new").rename(asked)
        time.sleep(1000)

main([], connect=lambda target: Silent())
"""


async def test_a_cluster_that_does_not_answer_blocks_no_shell_and_asks_for_nothing(
    home: Path,
) -> None:
    """Its names are those of the last time."""
    know_names(home)
    (names,) = (home / ".cache/vmferry/names").iterdir()
    os.utime(names, (0, 0))
    environment = ask(home, "vmferry evacuate b")
    environment["PYTHONPATH"] += f":{ROOT / 'tests'}"
    with Terminal([sys.executable, "-c", SILENT], environment) as terminal:
        assert terminal.end() == 0
        assert terminal.written.split() == ["plain,bravo"]
    await until((home / "asked").exists, "the cluster is asked")
    asked = json.loads((home / "asked").read_text())
    os.kill(asked["pid"], 9)  # fails if somebody has waited for its end
    assert not asked["terminal"]


def test_a_broken_configuration_writes_nothing_between_the_words(home: Path) -> None:
    path = home / ".config/vmferry/config.toml"
    path.parent.mkdir(parents=True)
    path.write_text("no toml")
    assert complete(home, "vmferry migrate ") == []
