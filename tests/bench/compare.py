"""Compares this tree with an earlier commit: each runs its own benchmarks, in turns.
A benchmark that only looks at the command from outside is the same one for both.

Both use the same libraries and the same lab, so only vmferry's code differs. They never run at the
same time, because on a small machine each would measure the other.
"""

from __future__ import annotations

import compileall
import json
import os
import statistics
import subprocess
import sys
import sysconfig
import tempfile
import tomllib
import venv
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import click

from bench.board import COMMAND_VARIABLE

ROOT = Path(__file__).parents[2]
PACKAGES = ("backends", "tests", "tui", "widgets")

Figures = Mapping[tuple[str, str], float]
"""One run: each figure by its name and unit."""


@dataclass(frozen=True, slots=True)
class Comparison:
    """One figure of both trees, with a value for each round."""

    what: str
    unit: str
    now: tuple[float, ...]
    before: tuple[float, ...]

    def __str__(self) -> str:
        now, before = statistics.median(self.now), statistics.median(self.before)
        ratio = f"; ratio {now / before:.2f}" if now >= 0 and before > 0 else ""
        return f"{self.what}: {self._text(self.now)}; before: {self._text(self.before)}{ratio}"

    def _text(self, values: Sequence[float]) -> str:
        median = f"{statistics.median(values):.3g} {self.unit}".rstrip()
        return f"{median} ({min(values):.3g} to {max(values):.3g})"


def comparisons(now: Sequence[Figures], before: Sequence[Figures]) -> list[Comparison]:
    """The figures that all runs of both trees have."""
    return [
        Comparison(*key, tuple(run[key] for run in now), tuple(run[key] for run in before))
        for key in now[0]
        if all(key in run for run in (*now, *before))
    ]


@dataclass(frozen=True, slots=True)
class Tree:
    """vmferry's source, and a Python that imports it. `command`: the `vmferry` that its benchmarks
    start, if not its own."""

    root: Path
    python: Path
    command: Path | None = None

    def under_our_benchmarks(self) -> Tree:
        """This tree's command, measured by the benchmarks of the working tree."""
        return Tree(THIS_TREE.root, THIS_TREE.python, self.python.with_name("vmferry"))

    def compile(self) -> None:
        """An installed program has its byte code. Without it, each start would compile."""
        for package in PACKAGES:
            compileall.compile_dir(self.root / package, quiet=2)

    def has(self, part: str) -> bool:
        """Whether the help lists this part among the choices of `--only`, as in `[cold|far]`."""
        return part in self._bench(["--help"], {}).replace("[", "|").replace("]", "|").split("|")

    def measure(self, options: Sequence[str], environment: Mapping[str, str]) -> Figures:
        with tempfile.NamedTemporaryFile("r", encoding="utf-8") as file:
            self._bench([*options, "--json", file.name], environment)
            return {(row["what"], row["unit"]): row["ours"] for row in json.load(file)}

    def _bench(self, options: Sequence[str], environment: Mapping[str, str]) -> str:
        variables = {**os.environ, **environment, "PYTHONPATH": "tests"}
        variables[COMMAND_VARIABLE] = str(self.command or "")
        return _run([str(self.python), "-m", "bench", *options], self.root, variables).decode()


THIS_TREE = Tree(ROOT, Path(sys.executable))


@contextmanager
def tree_of(commit: str) -> Iterator[Tree]:
    """A temporary copy of a commit, with a `vmferry` command and the libraries of this Python."""
    with tempfile.TemporaryDirectory(prefix="vmferry-bench-") as name:
        root = Path(name)
        _run(["git", "archive", "--output", str(root / "source.tar"), commit, "--"], ROOT)
        _run(["tar", "-xf", "source.tar"], root)
        venv.create(root / ".venv", symlinks=True)
        libraries = sysconfig.get_path("purelib")
        own = sysconfig.get_path("purelib", "venv", {"base": str(root / ".venv")})
        Path(own, "vmferry.pth").write_text(f"{root}\n{libraries}\n")
        python, command = root / ".venv/bin/python", root / ".venv/bin/vmferry"
        project = tomllib.loads((root / "pyproject.toml").read_text())["project"]
        module, function = project["scripts"]["vmferry"].split(":")
        command.write_text(f"#!{python}\nfrom {module} import {function}\n{function}()\n")
        command.chmod(0o755)
        yield Tree(root, python)


def in_turns(
    earlier: Tree, options: Sequence[str], rounds: int, environment: Mapping[str, str]
) -> list[Comparison]:
    """Each round starts with the tree that ended the last one, so a trend favours neither."""
    runs: dict[Tree, list[Figures]] = {earlier: [], THIS_TREE: []}
    for number in range(rounds):
        for tree in reversed(runs) if number % 2 else runs:
            runs[tree].append(tree.measure(options, environment))
    return comparisons(runs[THIS_TREE], runs[earlier])


def _run(argv: Sequence[str], where: Path, variables: Mapping[str, str] | None = None) -> bytes:
    done = subprocess.run(argv, cwd=where, env=variables, stdout=subprocess.PIPE, check=False)
    if done.returncode:
        raise click.ClickException(f"`{' '.join(argv)}` failed in {where}")
    return done.stdout
