"""Describe the commands and their options with the texts of the help."""

import inspect
from collections import Counter

import click

from support.reference.markdown import format_code, format_table
from tui.cli.group import COMMANDS, HOST, SECTIONS, vmferry
from tui.cli.options import LISTS

SHARED_BY = 5
"""An option with the same help in this many commands is described only once."""


def describe_commands():
    root = click.Context(vmferry, info_name="vmferry")
    contexts = {
        name: click.Context(vmferry.get_command(root, name), parent=root, info_name=name)
        for name in COMMANDS
    }
    shared = _find_shared_options(contexts.values())

    yield "# Commands and options"
    yield "These are the texts of `--help`. [Command line](../commands.md) is the introduction."
    for title, names in SECTIONS.items():
        rows = [
            (f"[`{name}`](#{name})", contexts[name].command.get_short_help_str(limit=200))
            for name in names
        ]
        yield format_table((title, ""), rows)

    yield "## Common options"
    yield HOST
    yield LISTS
    for title in vmferry.common_sections:
        yield _format_options(vmferry.sections(root)[title], title)

    yield "## Shared options"
    yield "Each command below names those that it takes."
    yield _format_options(shared)

    yield "## The board"
    yield format_code(["vmferry [OPTIONS] [HOST]..."])
    yield _format_options(_list_own_options(root))

    for title, names in SECTIONS.items():
        yield f"## {title}"
        for name in names:
            yield from _describe_command(contexts[name], shared)


def _describe_command(context, shared):
    command = context.command
    yield f"### {context.info_name}"
    yield format_code(
        [" ".join(["vmferry", context.info_name, *command.collect_usage_pieces(context)])]
    )
    yield inspect.cleandoc(command.help)

    options = _list_own_options(context)
    if special := [option for option in options if option not in shared]:
        yield _format_options(special)
    if names := [f"`{name}`" for name, text in options if (name, text) in shared]:
        yield f"[Shared options](#shared-options): {' '.join(names)}"
    for title, rows in command.sections(context).items():
        if title not in ("Options", *command.common_sections):
            yield _format_options(rows, title)
    if command.examples:
        yield format_code(f"# {what}\n{line}" for line, what in command.examples.items())


def _list_own_options(context):
    options = context.command.sections(context)["Options"]
    return [(name, text) for name, text in options if name != "-h, --help"]


def _find_shared_options(contexts):
    """Return the options that many commands have, each with its most frequent help."""
    counts = Counter()
    for context in contexts:
        counts.update(_list_own_options(context))
    shared = {}
    for (name, text), count in counts.most_common():
        if count >= SHARED_BY:
            shared.setdefault(name, text)
    # --yes comes first, since the help of the others refers to it.
    return sorted(shared.items(), key=lambda option: (option[0] != "--yes", option))


def _format_options(options, title="option"):
    return format_table((title, ""), [(f"`{name}`", text) for name, text in options])
