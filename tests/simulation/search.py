"""Which cases are run, and how a failure is made short."""

from __future__ import annotations

import gc
import random
from collections.abc import Iterable, Iterator
from functools import cache
from operator import itemgetter

from simulation import trial
from simulation.board_trial import BoardTrial
from simulation.caching import cache_pure_functions
from simulation.clusters import PLAIN_SEEDS, STORED, WITH_DEPENDENT
from simulation.disturbances import AIMED
from simulation.drops import DROPS
from simulation.operations import DRAWN, OPERATIONS
from simulation.outage_trial import OutageTrial
from simulation.outages import OUTAGES
from simulation.statement_trial import (
    OWN_DISTURBANCES,
    PAUSE,
    PREFIX,
    VISITS,
    BoardStatementTrial,
    StatementTrial,
)
from simulation.trial import Case, Result
from tui.cli.startup import THRESHOLD

STATEMENTS = [PREFIX + name for name in (*OPERATIONS, *VISITS)]
"""The operations again, for the runs that judge what vmferry says."""
_CASES_PER_STATEMENT = 7
_SEEDS_PER_STATEMENT = 7
_LATER_BY = 12
"""About as many moments as a recovery has."""
_SEEDS_PER_OUTAGE = 9
_SEEDS_PER_VISIT = 7
_SEEDS_PER_AIM = 3
_PLAN = 1
"""The number of the moment at which the plan is shown."""
_CHANGES_AND_FAILURES = (
    ("hand-brings-other", "other-copy-fails"),
    ("hand-brings-other", "copy-fails"),
    ("hand-adds-order", "copy-fails"),
    ("hand-adds-order", "arrival-fails"),
    ("hand-stops-other", "copy-fails"),
    ("snapshot-taken", "copy-fails"),
    ("backup-begins", "copy-fails"),
)
_NEED_A_RESCUE = ("replica-stale", "copy-stalls", "copy-fails", "hand-bans-it")
_ERRORS = ("command-lost", "command-fails", "scheduler-fails", "probes-fail")


def prepare_worker() -> None:
    """Set up a process that will run many cases."""
    cache_pure_functions()
    gc.set_threshold(THRESHOLD)
    gc.freeze()


def run(case: Case) -> Result:
    """Run the case of an operation, of a power cut, or of a visit to the board."""
    if case.operation in STATEMENTS:
        is_visit = case.operation.removeprefix(PREFIX) in VISITS
        return trial.run(case, BoardStatementTrial if is_visit else StatementTrial)
    if case.operation in DROPS:
        return trial.run(case, BoardTrial)
    return trial.run(case, OutageTrial if case.operation in OUTAGES else None)


@cache
def _moments(operation: str, seed: int = WITH_DEPENDENT) -> list[tuple[str, int]]:
    twin = operation.removeprefix(PREFIX)
    if twin == operation or twin not in (*OPERATIONS, *DROPS):
        return run(Case(seed, operation)).possible
    possible = _moments(twin, seed)  # That run is quicker, and has the same moments.
    moments = sorted({at for name, at in possible if name == "source-dies"})
    own = [*OWN_DISTURBANCES, *(PAUSE if twin in DROPS else ())]
    return [*possible, *((name, at) for at in moments for name in own)]


def list_cases(operation: str) -> list[Case]:
    """Return all cases of an operation that are not drawn at random."""
    if operation in OUTAGES:
        return singles(operation)
    if operation in STATEMENTS:
        return _list_statement_cases(operation)
    cases = []
    for seed in (*PLAIN_SEEDS, STORED + WITH_DEPENDENT):
        cases += singles(operation, seed)
        cases += _list_open_plans(operation, seed)
        cases += _list_failing_rescues(operation, seed)
    return cases


def _list_statement_cases(operation: str) -> list[Case]:
    """Return the undisturbed case, those that have no twin, and a share of the others."""
    undisturbed, *disturbed = singles(operation)
    own = [case for case in disturbed if case.strikes[0][0] in (*OWN_DISTURBANCES, *PAUSE)]
    twins = [case for case in disturbed if case not in own and case.strikes[0][0] not in AIMED]
    return [undisturbed, *own, *twins[::_CASES_PER_STATEMENT]]


def singles(operation: str, seed: int = WITH_DEPENDENT) -> list[Case]:
    """The operation undisturbed, and with each disturbance at each moment at which it fits."""
    disturbed = [Case(seed, operation, (each,)) for each in _moments(operation, seed)]
    return [Case(seed, operation), *disturbed]


def _list_open_plans(operation: str, seed: int) -> Iterator[Case]:
    """Yield the cases in which the cluster changes while the plan is open."""
    hesitation = ("operator-hesitates", _PLAN)
    for name, moment in _moments(operation, seed):
        if moment == _PLAN and (name, moment) != hesitation:
            yield Case(seed, operation, (hesitation, (name, _PLAN)))
    if _find_first_copy(operation, seed) is not None:
        for change, failure in _CHANGES_AND_FAILURES:
            yield Case(seed, operation, (hesitation, (change, _PLAN), (failure, _PLAN)))


def _list_failing_rescues(operation: str, seed: int) -> Iterator[Case]:
    """Yield the cases in which a copy needs a rescue, and vmferry's next command fails."""
    moment = _find_first_copy(operation, seed)
    if moment is None:
        return
    for cause in _NEED_A_RESCUE:
        for error in _ERRORS:
            yield Case(seed, operation, ((error, moment), (cause, moment)))


def _find_first_copy(operation: str, seed: int) -> int | None:
    return next((at for name, at in _moments(operation, seed) if name == "copy-fails"), None)


def choose_operation(chance: random.Random, names: Iterable[str]) -> str:
    """Draw the operation of a seed, which is its first random choice."""
    return chance.choice(sorted(names))


def list_draws(seeds: Iterable[int]) -> Iterator[tuple[int, list[str]]]:
    """Yield each seed with the names that it draws from. Some draw a further run."""
    for seed in seeds:
        yield seed, list(DRAWN)
        if seed % _SEEDS_PER_OUTAGE == 0:
            yield seed, list(OUTAGES)
        if seed % _SEEDS_PER_VISIT == 0:
            yield seed, list(DROPS)
        if seed % _SEEDS_PER_STATEMENT == 1:
            yield seed, STATEMENTS


def seeded(seed: int, names: Iterable[str] = DRAWN) -> Result:
    """Two to four disturbances on a generated cluster. Some come later than the undisturbed
    operation would last, so they meet what vmferry does about the first."""
    chance = random.Random(seed)
    operation = choose_operation(chance, names)
    possible = _moments(operation)
    kinds = sorted({name for name, _ in possible} - AIMED.keys())
    strikes = [
        chance.choice([each for each in possible if each[0] == kind])
        for kind in chance.choices(kinds, k=chance.choice((2, 3, 3, 4)))
    ]
    if seed % _SEEDS_PER_AIM == 0 and (aimed := [each for each in possible if each[0] in AIMED]):
        strikes[0] = chance.choice(aimed)
        seed += STORED
    first, *others = sorted(strikes, key=itemgetter(1))
    later = ((name, at + chance.choice((0, chance.randint(0, _LATER_BY)))) for name, at in others)
    return run(Case(seed, operation, (first, *later)))


def search_seed(seed: int, names: Iterable[str]) -> Result:
    """Run the case of a seed, and shorten it if it fails."""
    result = seeded(seed, names)
    return shortened(result) if result.complaints else result


def shortened(result: Result) -> Result:
    """Without the disturbances that the complaint does not need."""
    for strike in result.case.strikes:
        others = tuple(each for each in result.case.strikes if each != strike)
        shorter = run(result.case._replace(strikes=others))
        if shorter.complaints == result.complaints:
            result = shorter
    return result
