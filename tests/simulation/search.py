"""Which cases are run, and how a failure is made short."""

from __future__ import annotations

import gc
import random
from functools import cache
from operator import itemgetter

from simulation.caching import cache_pure_functions
from simulation.operations import OPERATIONS
from simulation.trial import Case, Result, run
from tui.cli.startup import THRESHOLD

_LATER_BY = 12
"""About as many moments as a recovery has."""


def prepare_worker() -> None:
    """Set up a process that will run many cases."""
    cache_pure_functions()
    gc.set_threshold(THRESHOLD)
    gc.freeze()


@cache
def _moments(operation: str) -> list[tuple[str, int]]:
    return run(Case(0, operation)).possible


def singles(operation: str) -> list[Case]:
    """The operation undisturbed, and with each disturbance at each moment at which it fits."""
    return [Case(0, operation), *(Case(0, operation, (each,)) for each in _moments(operation))]


def choose_operation(chance: random.Random) -> str:
    """Draw the operation of a seed, which is its first random choice."""
    return chance.choice(sorted(OPERATIONS))


def seeded(seed: int) -> Result:
    """Two to four disturbances on a generated cluster. Some come later than the undisturbed
    operation would last, so they meet what vmferry does about the first."""
    chance = random.Random(seed)
    operation = choose_operation(chance)
    possible = _moments(operation)
    kinds = sorted({name for name, _ in possible})
    strikes = [
        chance.choice([each for each in possible if each[0] == kind])
        for kind in chance.choices(kinds, k=chance.choice((2, 3, 3, 4)))
    ]
    first, *others = sorted(strikes, key=itemgetter(1))
    later = ((name, at + chance.choice((0, chance.randint(0, _LATER_BY)))) for name, at in others)
    return run(Case(seed, operation, (first, *later)))


def search_seed(seed: int) -> Result:
    """Run the case of a seed, and shorten it if it fails."""
    result = seeded(seed)
    return shortened(result) if result.complaints else result


def shortened(result: Result) -> Result:
    """Without the disturbances that the complaint does not need."""
    for strike in result.case.strikes:
        others = tuple(each for each in result.case.strikes if each != strike)
        shorter = run(result.case._replace(strikes=others))
        if shorter.complaints == result.complaints:
            result = shorter
    return result
