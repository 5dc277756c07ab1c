"""The progress of a migration, in words and as a bar."""

from __future__ import annotations

from backends.analysis.moves.progress import progress_text
from backends.model.cluster import Migration, Phase
from backends.model.text import rate_text, span_text


def progress_words(migration: Migration) -> str:
    """Such as `copying pass 1, 41 % of 8 GiB, 118 MiB/s, …`, without unknown values."""
    text = progress_text(migration)
    if migration.phase is not Phase.COPYING or migration.percent is None:
        return text
    words = [f"{migration.phase} {text}"]
    if migration.rate_bytes_per_s is not None:
        words.append(rate_text(migration.rate_bytes_per_s))
    eta_s, deadline_s = migration.eta_s, migration.deadline_s
    may_be_late = (migration.iteration or 0) > 2 if eta_s is None else eta_s >= (deadline_s or 0)
    if deadline_s is not None and may_be_late:
        words.append(f"timeout in {span_text(deadline_s)}")
    return ", ".join(words)


def draw_bar(migration: Migration, cells: int) -> str:
    done = round(cells * (migration.percent or 0) / 100)
    return "━" * done + "─" * (cells - done)
