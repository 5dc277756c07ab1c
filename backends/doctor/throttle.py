"""Limit the CPU time that examinations take on this machine.

An examination that the user asks for starts at once. Before an automatic one there is a pause, so
long that the doctor uses no more than `SHARE` of one core in the long run, however large the
cluster is and however often it changes.
"""

from __future__ import annotations

SHARE = 0.02


def pause_after(worked_s: float) -> float:
    """Seconds without an automatic examination, after one that took `worked_s` seconds of
    CPU time."""
    return worked_s / SHARE
