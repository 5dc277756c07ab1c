"""Runs the simulation. Without options: every single disturbance of every operation."""

from __future__ import annotations

import argparse
import gc
import re
import sys
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator
from concurrent.futures import ProcessPoolExecutor

from simulation.checkers import REFUSED
from simulation.operations import OPERATIONS
from simulation.search import seeded, shortened, singles
from simulation.trial import Case, Result, run
from tui.cli.startup import THRESHOLD


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m simulation", description=__doc__)
    parser.add_argument("--replay", type=Case.parse, metavar="CASE", help="print one run's trace")
    parser.add_argument("--seeds", metavar="FIRST-LAST", help="combine disturbances instead")
    parser.add_argument("--only", default="", metavar="PATTERN", help="the cases that match")
    parser.add_argument("--every", type=int, default=1, metavar="N", help="each Nth case only")
    parser.add_argument("--jobs", type=int, default=1, metavar="N", help="processes")
    given = parser.parse_args()
    gc.set_threshold(THRESHOLD)
    if given.replay:
        result = run(given.replay)
        print(*result.trace, sep="\n")
        return bool(result.complaints)
    gc.freeze()
    with ProcessPoolExecutor(given.jobs) as pool:
        if given.seeds:
            first, _, last = given.seeds.partition("-")
            return _report(pool.map(_short, range(int(first), int(last or first) + 1)))
        cases = (case for some in pool.map(singles, OPERATIONS) for case in some)
        chosen = [case for case in cases if re.search(given.only, str(case))]
        return _report(pool.map(run, chosen[:: given.every], chunksize=8))


def _short(seed: int) -> Result:
    result = seeded(seed)
    return shortened(result) if result.complaints else result


def _report(results: Iterable[Result]) -> int:
    began, codes, combined, cases = time.monotonic(), [], 0, defaultdict(list)
    for result in results:
        codes.append(result.code)
        combined += len(result.case.strikes) > 1
        for complaint in result.complaints:
            kind = (result.case.operation, complaint)
            if kind not in cases:
                print(f"{complaint}\n  make test-simulation REPLAY='{result.case}'", flush=True)
            cases[kind].append(result.case)
    print(*_summary(cases), sep="\n")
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
