"""The CPU load over time, with a scale. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct
from textual.content import Content

from backends.model.text import duration_text
from widgets.base.content import styled
from widgets.base.marks import Tone

SAMPLE_S = 1.0
KEPT = 600
"""Samples: ten minutes."""
_LINES = 4
_SCALE = ("100%", "", "50%", "")
_EIGHTHS = " ▁▂▃▄▅▆▇█"


class LoadSamples(Struct, frozen=True):
    """The load of one VM or node, about one sample a second."""

    subject: str = ""
    percents: tuple[float | None, ...] = ()
    times: tuple[float, ...] = ()
    """When each was taken, epoch seconds."""

    @property
    def span_s(self) -> float:
        """From the first sample to the last."""
        return self.times[-1] - self.times[0] if self.times else 0.0

    def after(self, subject: str, percent: float | None, at: float) -> LoadSamples:
        """With the load at this time, epoch seconds. Another subject begins anew."""
        if subject != self.subject:
            return LoadSamples(subject, (percent,), (at,))
        if at - self.times[-1] < SAMPLE_S:
            return self
        percents, times = self.percents[1 - KEPT :], self.times[1 - KEPT :]
        return LoadSamples(subject, (*percents, percent), (*times, at))


def chart(samples: LoadSamples, width: int) -> Iterator[Content]:
    """The samples as columns, `width` cells with the scale; gaps where nothing is known."""
    percents = samples.percents
    room = max(1, width - 5)
    each = max(1, -(-len(percents) // room))
    columns = [_mean(percents[at : at + each]) for at in range(0, len(percents), each)]
    for line in range(_LINES):
        bars = "".join(_cell(percent, _LINES - 1 - line) for percent in columns)
        scale = styled(f"{_SCALE[line]:>4} ", Tone.MUTED)
        yield Content.assemble(scale, styled(bars.rjust(room), Tone.ACCENT))
    began = f"{duration_text(samples.span_s)} ago"
    yield styled(f"  0% {began:<{max(0, room - 3)}}now", Tone.MUTED)


def _mean(percents: Sequence[float | None]) -> float | None:
    known = [percent for percent in percents if percent is not None]
    return sum(known) / len(known) if known else None


def _cell(percent: float | None, above: int) -> str:
    """One cell of a column; `above`: how many lines are below it."""
    if percent is None:
        return " "
    eighths = round(min(100.0, percent) / 100 * _LINES * 8) - above * 8
    return _EIGHTHS[max(0 if above else 1, min(8, eighths))]
