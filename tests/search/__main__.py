"""Searches random clusters and operations for one that breaks a promise: `make test-search`."""

from __future__ import annotations

import sys
import tempfile
from collections import Counter
from concurrent.futures import ProcessPoolExecutor, as_completed
from pathlib import Path
from textwrap import indent

import click

from search.calls import FAILED, REFUSED
from search.trial import Result, Script, replay, search, shorten
from support.paths import PROGRAM


@click.command(help=__doc__)
@click.option("--seeds", default="1-6", metavar="FIRST-LAST", help="One cluster for each.")
@click.option("--operations", default=10, help="For each seed.")
@click.option("--jobs", default=3, help="Labs side by side.")
@click.option("--program", default=PROGRAM, type=Path, help="Another vmferry to try.")
@click.option("--replay", "scripts", type=Script.parse, multiple=True, help="A printed sequence.")
@click.option("--cluster", type=Script.parse, help="'NODES | TRAITS |', in place of drawn ones.")
@click.option("--verbose", is_flag=True, help="Print the last words of each command, and check's.")
@click.option("--mishaps", is_flag=True, help="Also kills, failed copies and a second operator.")
@click.option("--shorten/--no-shorten", "short", help="Shorten the sequence of each fault.")
def main(
    seeds: str,
    operations: int,
    jobs: int,
    program: Path,
    scripts: tuple[Script, ...],
    cluster: Script | None,
    verbose: bool,
    mishaps: bool,
    short: bool,
) -> None:
    first, _, last = seeds.partition("-")
    results = []
    with ProcessPoolExecutor(jobs) as pool:
        trials = {pool.submit(replay, script, program): "replay" for script in scripts} or {
            pool.submit(search, seed, operations, program, mishaps, cluster): f"seed {seed}"
            for seed in range(int(first), int(last or first) + 1)
        }
        for trial in as_completed(trials):
            if error := trial.exception():
                click.echo(f"{trials[trial]}: DID NOT END: {error!r}{error.__cause__ or ''}")
            else:
                results.append(trial.result())
                _report(trials[trial], trial.result(), verbose=verbose)
        faults = [fault for result in results for fault in result.faults]
        if short:
            for fault in pool.map(shorten, faults, [program] * len(faults)):
                click.echo(f"SHORTENED: {fault}")
    codes = [code for result in results for _, code, _ in result.operations]
    kinds = Counter(kind for fault in faults for kind in fault.kinds)
    click.echo(
        f"{len(codes)} commands: {codes.count(REFUSED)} refused, {codes.count(FAILED)} failed, "
        f"{len(faults)} with a fault {dict(kinds) or ''}; "
        f"{sum(result.warned for result in results)} guests restarted as the plan had warned"
    )
    sys.exit(bool(faults) or len(results) < len(trials))


def _report(name: str, result: Result, *, verbose: bool) -> None:
    click.echo(f"{name}: {len(result.operations)} commands: {result.script}")
    if verbose:
        click.echo(indent("\n".join(result.transcript), "  "))
    for step, code, last_words in result.operations:
        if code and not verbose:
            click.echo(f"  exit code {code}: {step}: {last_words}")
    for fault in result.faults:
        with tempfile.NamedTemporaryFile("w", prefix="vmferry-search-", delete=False) as file:
            file.write(fault.evidence)
        click.echo(f"FAULT: {fault}\n  output and logs: {file.name}")


if __name__ == "__main__":
    main()
