"""The doctor's report when every probe has enough time."""

from __future__ import annotations

from backends.backend import Backend
from backends.doctor.examine import examine
from backends.model.findings import Report, State

_TIMES = 4
_LATE = ("no answer in time", "did not respond within", "not asked, since")


async def examined(backend: Backend) -> Report:
    """A report in which nothing is unknown for lack of time, which a busy machine may give."""
    for _ in range(_TIMES):
        report = await examine(backend)
        unknown = [each.seen for each in report.findings if each.state is State.UNKNOWN]
        if not any(words in seen for seen in unknown for words in _LATE):
            return report
    raise AssertionError(f"asked {_TIMES} times and never answered in time: {unknown}")
