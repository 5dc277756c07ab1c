"""Runs the suites of a release. What has passed on this commit is not repeated."""

import argparse
import os
import shlex
import subprocess
import sys
import time
from pathlib import Path

import msgspec

from release.ledger import WHOLE_SUITE, Ledger
from release.plugin import VARIABLE
from release.suites import REGULAR, SUITES

FOLDER = Path(".release").resolve()


def main() -> int:
    given = _parse_arguments()
    if _git("status", "--porcelain"):
        sys.exit("Results are kept by commit: commit your changes first.")
    FOLDER.mkdir(exist_ok=True)
    commits = _list_commits(given.since)
    ledgers = {name: Ledger(f"{FOLDER}/{name}.jsonl", commits) for name in SUITES}
    try:
        for name in given.only:
            if not given.report and WHOLE_SUITE not in ledgers[name].list_passed():
                _run(name, ledgers[name], given.pacemakers)
    except KeyboardInterrupt:
        print("Interrupted. The same command continues.")
    for name, ledger in ledgers.items():
        if name in REGULAR or name in given.only or ledger.read():
            print(f"{name:18} {ledger.count_minutes():3.0f} min  {ledger.describe()}")
    return 0 if all(WHOLE_SUITE in ledgers[name].list_passed() for name in given.only) else 1


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m release", description=__doc__)
    add = parser.add_argument
    add("--only", type=_parse_names, default=list(REGULAR), help="run these entries instead")
    add("--since", default="HEAD", help="count the results of this commit and later ones")
    add("--pacemakers", type=Path, help="a folder with compiled sources in 2.1.2/")
    add("--report", action="store_true", help="run nothing, and print the results")
    return parser.parse_args()


def _parse_names(text: str) -> list[str]:
    names = text.split(",")
    for name in names:
        if name not in SUITES:
            raise argparse.ArgumentTypeError(f"{name} is not one of {', '.join(SUITES)}")
    return names


def _git(*arguments: str) -> str:
    answer = subprocess.run(["git", *arguments], capture_output=True, text=True, check=False)
    if answer.returncode:
        sys.exit(answer.stderr)
    return answer.stdout.strip()


def _list_commits(since: str) -> tuple[str, ...]:
    """Return the commits from HEAD back to `since`."""
    return (*_git("rev-list", f"{since}..HEAD").split(), _git("merge-base", since, "HEAD"))


def _run(name: str, ledger: Ledger, pacemakers: Path | None) -> None:
    if pacemakers is None and "{pacemakers}" in SUITES[name]:
        print(f"{name} needs PACEMAKERS=, see docs/development/releases.md")
        return
    command = ["make", *(word.format(pacemakers=pacemakers) for word in shlex.split(SUITES[name]))]
    environment = {**os.environ, VARIABLE: msgspec.json.encode(ledger).decode()}
    print("==", shlex.join(command), flush=True)
    began = time.monotonic()
    ended = subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, check=False)
    ledger.add(WHOLE_SUITE, has_passed=ended.returncode == 0, took_s=time.monotonic() - began)
    print(f"== {name}: {ledger.describe()}", flush=True)


if __name__ == "__main__":
    sys.exit(main())
