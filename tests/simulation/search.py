"""Which cases are run, and how a failure is made short."""

from __future__ import annotations

import random

from simulation.operations import OPERATIONS
from simulation.trial import Case, Result, run


def singles(operation: str) -> list[Case]:
    """The operation undisturbed, and with each disturbance at each moment at which it fits."""
    calm = Case(0, operation)
    return [calm, *(calm._replace(strikes=(strike,)) for strike in run(calm).possible)]


def seeded(seed: int) -> Result:
    """Up to three disturbances on a generated cluster. Each is drawn from the moments of the run
    with the earlier ones, so it also meets what vmferry does about those. The first complaint ends
    it."""
    chance = random.Random(seed)
    result = run(Case(seed, chance.choice(sorted(OPERATIONS))))
    for _ in range(chance.choice((2, 2, 3))):
        strikes = result.case.strikes
        later = [each for each in result.possible if not strikes or each[1] > strikes[-1][1]]
        if result.complaints or not later:
            break
        name = chance.choice(sorted({name for name, _ in later}))
        strike = chance.choice([each for each in later if each[0] == name])
        result = run(result.case._replace(strikes=(*strikes, strike)))
    return result


def shortened(result: Result) -> Result:
    """Without the disturbances that the complaint does not need."""
    for strike in result.case.strikes[:-1]:
        others = tuple(each for each in result.case.strikes if each != strike)
        shorter = run(result.case._replace(strikes=others))
        if shorter.complaints == result.complaints:
            result = shorter
    return result
