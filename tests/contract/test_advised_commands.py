"""Each command line of vmferry that a message or the manual suggests is one that it accepts."""

import ast
import re

import click

from support.paths import ROOT
from tui.cli.group import COMMANDS, vmferry

NAME = "x"
SUGGESTION = re.compile(rf"`vmferry ({'|'.join(COMMANDS)}) ([^`]+)`")


def list_texts():
    """Yield the pages of the manual, and the strings of the source with NAME for each value."""
    for page in (ROOT / "docs").rglob("*.md"):
        yield page.read_text()
    for source in (*(ROOT / "backends").rglob("*.py"), *(ROOT / "tui").rglob("*.py")):
        if "`vmferry " not in (code := source.read_text()):
            continue
        for node in ast.walk(ast.parse(code)):
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                yield node.value
            elif isinstance(node, ast.JoinedStr):
                yield "".join(p.value if isinstance(p, ast.Constant) else NAME for p in node.values)


def find_mistake(verb, words):
    """An option without any name, as in `undo --list`, may only be a mention of that option."""
    command = vmferry.get_command(click.Context(vmferry), verb)
    known = {"--help", *(name for each in (*command.params, *vmferry.params) for name in each.opts)}
    if unknown := [word for word in words if word.startswith("--") and word not in known]:
        return f"no option {unknown[0]}"
    names = [word for word in words if not word.startswith("-")]
    needed = sum(isinstance(each, click.Argument) and each.required for each in command.params)
    return "too few arguments" if 0 < len(names) < needed else None


def test_suggested_commands_have_all_arguments_and_only_known_options():
    lines = {found.groups() for text in list_texts() for found in SUGGESTION.finditer(text)}
    assert len(lines) > 50
    mistakes = {f"{verb} {rest}": find_mistake(verb, rest.split()) for verb, rest in lines}
    assert {line: why for line, why in mistakes.items() if why} == {}


def test_a_missing_node_is_noticed():
    assert find_mistake("prefer", ["VM", "--lift"]) == "too few arguments"
