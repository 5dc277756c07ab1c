"""The commands of the guides print what the guides say. There, `…` stands for any text."""

import re
import shlex
import sys

import pytest

from support.guides import find_block, read_guide
from support.paths import ROOT
from support.terminal import Terminal

REFERENCE = [ROOT / f"docs/{name}.md" for name in ("json", "history", "logs")]
PAGES = [ROOT / "README.md", *REFERENCE, *sorted((ROOT / "docs/guides").glob("*.md"))]
EXAMPLES = {
    command.partition("#")[0].strip(): output
    for page in PAGES
    for command, output in re.findall(
        r"^(?:\$ )?vmferry (demo.*)\n((?:(?!\$ |```|vmferry ).*\n)*)", page.read_text(), re.M
    )
}


@pytest.mark.parametrize("command", [each for each in EXAMPLES if EXAMPLES[each]])
def test_a_command_prints_what_is_shown(vmferry, command):
    ended = vmferry(*shlex.split(command))
    for line in EXAMPLES[command].splitlines():
        pattern = ".*".join(map(re.escape, line.split("…")))
        assert re.search(f"^{pattern}$", ended.out + ended.err, re.M), ended.out + ended.err


@pytest.mark.parametrize("command", [each for each in EXAMPLES if not EXAMPLES[each]])
def test_a_command_without_output_opens_the_board(home, command):
    argv = [sys.executable, "-m", "vmferry", *shlex.split(command)]
    with Terminal(argv, {"HOME": str(home), "PYTHONPATH": str(ROOT)}) as terminal:
        terminal.until_sees("web1")


def test_the_keys_of_the_first_steps_open_the_plan_of_a_move(home):
    command = find_block(read_guide("first-steps"), "--scenario calm").removeprefix("$")
    argv = [sys.executable, "-m", *shlex.split(command)]
    with Terminal(argv, {"HOME": str(home), "PYTHONPATH": str(ROOT)}) as terminal:
        terminal.until_sees("web1")
        x, y = terminal.at("web1")
        terminal.type(f"\x1b[<0;{x};{y}M\x1b[<0;{x};{y}m")  # A click.
        terminal.until_sees("▌● web1")
        for keys, shown in (("m", "LIVE"), ("bravo", "web1 → bravo"), ("\r", "Move web1 to bravo")):
            terminal.type(keys)
            terminal.until_sees(shown)


def test_each_message_of_the_troubleshooting_guide_exists():
    source = "".join(
        path.read_text() for top in ("backends", "tui") for path in (ROOT / top).rglob("*.py")
    )
    messages = re.findall(
        r"^\| `(.+?)` \|", (ROOT / "docs/guides/troubleshooting.md").read_text(), re.M
    )
    assert messages and not [message for message in messages if message not in source]
