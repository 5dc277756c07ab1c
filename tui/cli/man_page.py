"""The man page, made of the texts of the help: `python -m tui.cli.man_page > docs/vmferry.1`."""

from __future__ import annotations

import inspect
from collections.abc import Iterable, Iterator

import click

from tui.cli.exits import ExitCode
from tui.cli.group import HOST, MANUAL, SECTIONS, vmferry
from tui.cli.options import COMMON, CONNECTION, LISTS, Command

_FILES = (
    ("~/.config/vmferry/config.toml", "The configuration."),
    ("~/.local/state/vmferry/", "The journal, which lets a later run finish what was interrupted."),
)


def man_page() -> str:
    """The whole page in man(7) format."""
    with click.Context(vmferry, info_name="vmferry", help_option_names=["-h", "--help"]) as ctx:
        return "\n".join(_page(ctx)) + "\n"


def _page(ctx: click.Context) -> Iterator[str]:
    summary, *paragraphs = _paragraphs(vmferry)
    yield from (".TH VMFERRY 1", ".nh", ".ad l")  # no hyphens in names, and no wide gaps
    yield from _section("NAME", [r"vmferry \- " + _text(summary.rstrip("."))])
    usage = (r"\fBvmferry\fR [\fIHOST\fR]...", r"\fBvmferry\fR \fICOMMAND\fR ...")
    yield from _section("SYNOPSIS", [usage[0], ".br", usage[1]])
    yield from _section("DESCRIPTION", _joined([*paragraphs, HOST, LISTS]))
    (_, own), *common = vmferry.sections(ctx).items()
    yield from _section("OPTIONS", _terms(own))
    for title, names in SECTIONS.items():
        yield from _section(title.upper(), [])
        for name in names:
            command = vmferry.get_command(ctx, name)
            assert isinstance(command, Command)
            with click.Context(command, parent=ctx, info_name=name) as inner:
                yield from _command(inner, command)
    for title, options in common:
        yield from _section(title.upper(), _terms(options))
    yield from _section("EXIT STATUS", _terms((str(code.value), code.meaning) for code in ExitCode))
    yield from _section("FILES", _terms(_FILES))
    yield from _section("EXAMPLES", _examples(vmferry))
    yield from _section("SEE ALSO", _joined([MANUAL]))


def _command(ctx: click.Context, command: Command) -> Iterator[str]:
    usage = " ".join(command.collect_usage_pieces(ctx))
    yield f'.SS "vmferry {_text(ctx.info_name or "")} {_text(usage)}"'
    yield from _joined(_paragraphs(command))
    for title, records in command.sections(ctx).items():
        if title not in (CONNECTION, COMMON):
            yield from _terms(each for each in records if each[0] != "-h, --help")
    yield from _examples(command)


def _examples(command: Command) -> Iterator[str]:
    for line, what in command.examples.items():
        yield from (".PP", f"{_text(what)}:", ".PP", ".RS 4", ".nf", _text(line), ".fi", ".RE")


def _paragraphs(command: click.Command) -> list[str]:
    text = inspect.cleandoc(command.help or "")
    return [" ".join(paragraph.split()) for paragraph in text.split("\n\n")]


def _joined(paragraphs: Iterable[str]) -> Iterator[str]:
    for paragraph in paragraphs:
        yield from (".PP", _text(paragraph))


def _section(title: str, lines: Iterable[str]) -> Iterator[str]:
    yield f'.SH "{title}"'
    yield from lines


def _terms(records: Iterable[tuple[str, str]]) -> Iterator[str]:
    for term, description in records:
        yield from (".TP", rf"\fB{_text(term)}\fR", _text(description))


def _text(text: str) -> str:
    """Text that troff prints as it is."""
    text = text.replace("\\", r"\e").replace("-", r"\-").replace("'", r"\(aq").replace("`", r"\(ga")
    return rf"\&{text}" if text.startswith(".") else text


if __name__ == "__main__":
    click.echo(man_page(), nl=False)
