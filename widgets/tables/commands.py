"""Every command that was sent: where, when, how it ended, and how long it took."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from textual.content import Content

from backends.model.keys import own_key
from backends.model.plan import Excerpt, SentCommand
from backends.model.text import bytes_text, moment_text
from widgets.base.content import heading, styled
from widgets.base.facts import field
from widgets.base.marks import Tone
from widgets.base.table import Cell, KeyedTable, Row
from widgets.base.text import escape_control


class CommandList(KeyedTable):
    """The commands of this session; those that change the cluster are marked."""

    def __init__(self) -> None:
        super().__init__("time", "node", "exit", "duration", "writes", "command", follow=True)

    def text_of(self, row: Row) -> str:
        """The command alone, ready to be pasted into a shell."""
        return escape_control(row[-1].text)

    def show_commands(self, commands: Sequence[SentCommand], now: float) -> None:
        """Draw these, oldest first."""
        hint = Cell(f"Nothing was changed. Press {own_key('d')} to show reads.", Tone.MUTED)
        nothing = (*[Cell("")] * 5, hint)
        self.show({str(sent.number): _row(sent, now) for sent in commands} or {"": nothing})


def _row(sent: SentCommand, now: float) -> Row:
    return (
        Cell(moment_text(sent.at, now), Tone.MUTED),
        Cell(sent.node),
        exit_cell(sent),
        Cell("" if sent.duration_s is None else f"{sent.duration_s * 1000:.0f} ms", Tone.MUTED),
        Cell("✎ writes" if sent.writes else "", Tone.WARN),
        Cell(sent.command, Tone.WARN if sent.writes else Tone.TEXT),
    )


def exit_cell(sent: SentCommand) -> Cell:
    if sent.duration_s is None:
        return Cell("… running", Tone.MUTED)
    if sent.exit_status is None:
        return Cell("✖ lost", Tone.BAD)
    if sent.exit_status:
        return Cell(f"✖ {sent.exit_status}", Tone.BAD)
    return Cell("✔ 0", Tone.OK)


RUNS = "The command is still running. Its output will be shown when it has finished."
LOST = "The connection was lost, so the command's output is unknown."
NOT_KEPT = "The input and output of this command are not kept."


def whole(sent: SentCommand, now: float) -> Content:
    """The whole command: input, output, exit code."""
    return Content("\n").join(_lines(sent, now))


def _lines(sent: SentCommand, now: float) -> Iterator[Content]:
    ended = exit_cell(sent)
    yield styled(sent.command, Tone.WARN if sent.writes else Tone.STRONG)
    yield Content("")
    yield field("At", moment_text(sent.at, now))
    yield Content.assemble(field("Exit code", ""), styled(ended.text, ended.tone))
    if sent.duration_s is not None:
        yield field("Took", f"{sent.duration_s * 1000:.0f} ms")
    if sent.stdin is None and sent.stdout is None and sent.stderr is None:
        lost = LOST if sent.exit_status is None else NOT_KEPT
        yield from (Content(""), styled(RUNS if sent.duration_s is None else lost, Tone.MUTED))
        return
    yield from _part("Output", sent.stdout)
    if sent.stderr is None or sent.stderr.chars:
        yield from _part("Errors (stderr)", sent.stderr)
    yield from _part("Input (stdin)", sent.stdin)


def _part(title: str, kept: Excerpt | None) -> Iterator[Content]:
    yield from heading(title)
    if kept is None or not kept.chars:
        yield styled("unknown" if kept is None else "nothing", Tone.MUTED)
        return
    for line in kept.text.rstrip("\n").split("\n"):
        yield Content(escape_control(line.expandtabs()))
    if kept.left_out_bytes:
        yield styled(f"… and {bytes_text(kept.left_out_bytes)} more", Tone.MUTED)
