"""The table of options in the documentation, with the values that tests try."""

from __future__ import annotations

import tomllib
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from support.paths import ROOT

PAGE = ROOT / "docs/development/options.md"
TRIED = ROOT / "tests/support/options/tried.toml"

KINDS = {
    "Cluster options": "cluster",
    "Meta attributes of resources": "meta",
    "Attributes of operations": "operation",
    "Parameters of VirtualDomain": "parameter",
}
MOVES = "system/options/test_moves.py"
"""The test of all rows that have values and name no other."""
DRAWN = (MOVES, "system/options/test_failures.py")
"""The tests that draw options at random out of this table."""


@dataclass(frozen=True)
class Row:
    """What vmferry does with one option."""

    kind: str
    name: str
    tried: tuple[str, ...]
    treatment: str
    test: str


def rows() -> Iterator[Row]:
    kind, trials = "", tomllib.loads(TRIED.read_text())
    for line in PAGE.read_text().splitlines():
        if line.startswith("## "):
            kind = KINDS.get(line[3:], "")
        cells = [cell.strip() for cell in line.strip("|").split("|")]
        if kind and line.startswith("| `") and len(cells) == 2:
            name, treatment = cells[0].strip("`"), cells[1]
            trial = trials[kind].get(name, {})
            values = tuple(trial.get("tried", ()))
            yield Row(kind, name, values, treatment, trial.get("test", MOVES if values else ""))


def tried(known: Mapping[str, frozenset[str]]) -> dict[str, dict[str, tuple[str, ...]]]:
    """The values that moves are tried with, by kind and name, of options that a release knows (or
    does not list)."""
    found: dict[str, dict[str, tuple[str, ...]]] = defaultdict(dict)
    for row in rows():
        if row.test in DRAWN and row.name in known.get(row.kind, {row.name}):
            found[row.kind][row.name] = row.tried
    return found
