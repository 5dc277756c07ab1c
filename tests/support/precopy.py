"""How long a simulated memory copy takes."""

from backends.clusters.simulated.precopy import PreCopy

LONGEST_S = 7200.0


def duration_s(copy: PreCopy, bandwidth: float) -> float | None:
    """Run it to its end; `None` if that takes more than two hours."""
    spare_s = copy.advance(LONGEST_S, bandwidth)
    return LONGEST_S - spare_s if copy.done else None
