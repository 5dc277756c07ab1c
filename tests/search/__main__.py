"""Searches random clusters and operations for one that harms a guest: `make test-search`."""

from __future__ import annotations

import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor, as_completed
from pathlib import Path

import click

from search.steps import CONSENT
from search.trial import FAILED, REFUSED, Result, Script, replay, search, shorten
from support.paths import PROGRAM


@click.command(help=__doc__)
@click.option("--seeds", default="1-20", metavar="FIRST-LAST", help="One cluster for each.")
@click.option("--operations", default=15, help="For each seed.")
@click.option("--jobs", default=3, help="Labs side by side.")
@click.option("--program", default=PROGRAM, type=Path, help="Another vmferry to try.")
@click.option("--replay", "scripts", type=Script.parse, multiple=True, help="A printed sequence.")
@click.option("--mishaps", is_flag=True, help="Also kills, failed copies and a second operator.")
@click.option("--shorten/--no-shorten", "short", default=True, help="Shorten failing sequences.")
def main(
    seeds: str,
    operations: int,
    jobs: int,
    program: Path,
    scripts: tuple[Script, ...],
    mishaps: bool,
    short: bool,
) -> None:
    first, _, last = seeds.partition("-")
    results = []
    with ProcessPoolExecutor(jobs) as pool:
        trials = {pool.submit(replay, script, program): "replay" for script in scripts} or {
            pool.submit(search, seed, operations, program, mishaps): f"seed {seed}"
            for seed in range(int(first), int(last or first) + 1)
        }
        for trial in as_completed(trials):
            if error := trial.exception():
                click.echo(f"{trials[trial]}: DID NOT END: {error!r}")
            else:
                results.append(trial.result())
                _report(trials[trial], trial.result())
        faulty = [result for result in results if result.faults]
        if short and not scripts:
            for result in pool.map(shorten, faulty, [program] * len(faulty)):
                click.echo(f"SHORTENED: {result}")
    ends = [(step, code) for result in results for step, code, _ in result.operations]
    refused = [step for step, code in ends if code == REFUSED]
    click.echo(
        f"{len(ends)} operations: {len(refused)} refused "
        f"({sum(CONSENT not in step for step in refused)} of them without {CONSENT}), "
        f"{sum(code == FAILED for _, code in ends)} failed, {len(faulty)} with a fault; "
        f"{sum(result.warned for result in results)} guests restarted as the plan had warned"
    )
    sys.exit(bool(faulty) or len(results) < len(trials))


def _report(name: str, result: Result) -> None:
    click.echo(f"{name}: {len(result.operations)} operations: {result.script}")
    for step, code, reason in result.operations:
        if code:
            click.echo(f"  exit code {code}: {step}: {reason}")
    if result.faults:
        with tempfile.NamedTemporaryFile("w", prefix="vmferry-search-", delete=False) as file:
            file.write(result.evidence)
        click.echo(f"FAULT: {result}\n  output and logs: {file.name}")


if __name__ == "__main__":
    main()
