"""A load over time, with a scale. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise

from msgspec import Struct
from textual.content import Content

from backends.model.text import duration_text
from widgets.base.content import styled
from widgets.base.marks import Tone

SAMPLE_S = 1.0
KEPT = 600
"""Samples: ten minutes."""
_LINES = 4
_EIGHTHS = " ▁▂▃▄▅▆▇█"


class Samples(Struct, frozen=True):
    """Percentages of one VM or node, about one sample a second."""

    subject: str = ""
    percents: tuple[float | None, ...] = ()
    times: tuple[float, ...] = ()
    """When each was taken, epoch seconds."""

    @property
    def span_s(self) -> float:
        """From the first sample to the last."""
        return self.times[-1] - self.times[0] if self.times else 0.0

    def columns(self, count: int) -> list[float | None]:
        """All samples, stretched or averaged to so many values."""
        edges = [column * len(self.percents) // count for column in range(count + 1)]
        return [_mean(self.percents[start : max(end, start + 1)]) for start, end in pairwise(edges)]

    def after(self, subject: str, percent: float | None, at: float) -> Samples:
        """With the value at this time, epoch seconds. Another subject begins anew."""
        if subject != self.subject:
            return Samples(subject, (percent,), (at,))
        if at - self.times[-1] < SAMPLE_S:
            return self
        percents, times = self.percents[1 - KEPT :], self.times[1 - KEPT :]
        return Samples(subject, (*percents, percent), (*times, at))


def chart(samples: Samples, width: int) -> Iterator[Content]:
    """The samples as columns, `width` cells with the scale; gaps where nothing is known."""
    room = max(1, width - 5)
    columns = samples.columns(room)
    for line in range(_LINES):
        bars = "".join(_cell(percent, _LINES - 1 - line) for percent in columns)
        mark = {0: "100%", _LINES - 1: "0"}.get(line, "")
        scale = styled(f"{mark:>4}{'┤' if mark else '│'}", Tone.MUTED)
        yield Content.assemble(scale, styled(bars, Tone.ACCENT))
    began = f"{duration_text(samples.span_s)} ago"
    yield styled(f"     {began:<{max(0, room - 3)}}now", Tone.MUTED)


def _mean(percents: Sequence[float | None]) -> float | None:
    known = [percent for percent in percents if percent is not None]
    return sum(known) / len(known) if known else None


def _cell(percent: float | None, above: int) -> str:
    """One cell of a column; `above`: how many lines are below it."""
    if percent is None:
        return " "
    eighths = round(min(100.0, percent) / 100 * _LINES * 8) - above * 8
    return _EIGHTHS[max(0 if above else 1, min(8, eighths))]
