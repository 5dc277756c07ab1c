"""Runs the simulation. Without options: all cases that are not drawn at random."""

from __future__ import annotations

import argparse
import gc
import os
import re
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from concurrent.futures import Executor, ProcessPoolExecutor
from pathlib import Path
from random import Random
from typing import TextIO

from simulation.checkers import REFUSED
from simulation.drops import DROPS
from simulation.known import list_known_complaints
from simulation.operations import OPERATIONS
from simulation.outages import OUTAGES
from simulation.search import (
    STATEMENTS,
    choose_operation,
    list_cases,
    list_draws,
    prepare_worker,
    run,
    search_seed,
)
from simulation.trial import Case, Result
from tui.cli.startup import THRESHOLD

_NAMES = [*OPERATIONS, *OUTAGES, *DROPS, *STATEMENTS]


def main() -> int:
    given = _parse_arguments()
    gc.set_threshold(THRESHOLD)
    if len(given.replay) == 1 and given.replay_file is None:
        result = run(given.replay[0])
        print(*result.trace, sep="\n")
        return bool(result.complaints)
    pool = ProcessPoolExecutor(given.jobs, initializer=prepare_worker)
    with pool, Path(given.failures).open("w") as failures:
        return _report(_run_chosen(given, pool), failures)


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m simulation", description=__doc__)
    add = parser.add_argument
    add(
        "--replay",
        type=Case.parse,
        nargs="+",
        default=[],
        metavar="CASE",
        help="print the trace of one case, or the complaints about several",
    )
    add("--replay-file", type=_read_cases, metavar="FILE", help="run the case on each line")
    add("--seeds", metavar="FIRST-LAST", help="combine disturbances instead")
    add(
        "--operations",
        type=_parse_operations,
        default=_NAMES,
        metavar="A,B",
        help="run only these operations",
    )
    add("--only", default="", metavar="PATTERN", help="run only the cases that match")
    add("--every", type=int, default=1, metavar="N", help="run only every Nth case")
    add("--offset", type=int, default=0, metavar="N", help="skip the first N cases")
    add("--failures", default=os.devnull, metavar="FILE", help="write a file for --replay-file")
    add("--jobs", type=int, default=1, metavar="N", help="the number of processes")
    return parser.parse_args()


def _parse_operations(text: str) -> list[str]:
    names = text.split(",")
    if unknown := [name for name in names if name not in _NAMES]:
        raise argparse.ArgumentTypeError(f"{unknown[0]} is not one of {', '.join(_NAMES)}")
    return names


def _read_cases(path: str) -> list[Case]:
    lines = (line.partition("#")[0].strip() for line in Path(path).read_text().splitlines())
    return [Case.parse(line) for line in dict.fromkeys(lines) if line]


def _run_chosen(given: argparse.Namespace, pool: Executor) -> Iterator[Result]:
    sample = slice(given.offset, None, given.every)
    if given.seeds:
        first, _, last = given.seeds.partition("-")
        seeds = range(int(first), int(last or first) + 1)
        wanted = [
            (seed, names)
            for seed, names in list_draws(seeds)
            if choose_operation(Random(seed), names) in given.operations
        ]
        return pool.map(search_seed, *zip(*wanted[sample], strict=True))
    if given.replay or given.replay_file is not None:
        listed = (*given.replay, *(given.replay_file or ()))
        cases = [case for case in listed if case.operation in given.operations]
    else:
        cases = [case for some in pool.map(list_cases, given.operations) for case in some]
    chosen = [case for case in cases if re.search(given.only, str(case))]
    return pool.map(run, chosen[sample], chunksize=8)


def _report(results: Iterable[Result], failures: TextIO) -> int:
    began, codes, combined, cases = time.monotonic(), [], 0, defaultdict(list)
    excuses: Counter[str] = Counter()
    for result in results:
        excuses.update(result.excuses)
        codes.append(result.code)
        combined += len(result.case.strikes) > 1
        if result.complaints and result.complaints == list_known_complaints(str(result.case)):
            print(f"a known limit: make test-simulation REPLAY='{result.case}'", flush=True)
            continue
        for complaint in result.complaints:
            print(result.case, "#", *complaint.splitlines(), file=failures, flush=True)
            kind = (result.case.operation, complaint)
            if kind not in cases:
                print(f"{complaint}\n  make test-simulation REPLAY='{result.case}'", flush=True)
            cases[kind].append(result.case)
    print(*_summary(cases), sep="\n")
    for excuse, times in excuses.most_common():
        print(f"{times:4} × excused: {excuse}")
    failed = len({case for some in cases.values() for case in some})
    print(
        f"{len(codes)} runs in {time.monotonic() - began:.0f} s, {combined} with several "
        f"disturbances: {failed} with complaints, "
        f"{codes.count(REFUSED) / max(1, len(codes)):.0%} refused"
    )
    return bool(failed or not codes)


def _summary(cases: dict[tuple[str, str], list[Case]]) -> Iterator[str]:
    for (operation, complaint), some in cases.items():
        strikes = (str(case).replace(f" {operation}", "") for case in some[:4])
        yield f"{len(some):4} × {operation}: {complaint} [{' | '.join(strikes)}]"


if __name__ == "__main__":
    sys.exit(main())
