"""The results of one suite and of its tests, by commit. Lines are only appended."""

from dataclasses import dataclass
from pathlib import Path

import msgspec

WHOLE_SUITE = "*"


class Result(msgspec.Struct, frozen=True):
    test: str
    """A node id of pytest, or `WHOLE_SUITE`."""
    commit: str
    has_passed: bool
    rests_on: frozenset[str] = frozenset()
    """The commits on which the tests of a whole suite ran."""
    took_s: float = 0
    """The duration of one attempt at a whole suite."""


@dataclass(frozen=True)
class Ledger:
    path: str
    commits: tuple[str, ...]
    """The commits whose results count. The first is the one under test."""

    def add(self, test: str, has_passed: bool, took_s: float = 0) -> None:
        parts = self.read().values() if test == WHOLE_SUITE else ()
        rests_on = frozenset(each.commit for each in parts)
        line = msgspec.json.encode(Result(test, self.commits[0], has_passed, rests_on, took_s))
        with Path(self.path).open("ab") as file:
            file.write(line + b"\n")

    def read(self) -> dict[str, Result]:
        """Return the latest result of each test."""
        return {each.test: each for each in self._read_all()}

    def _read_all(self) -> list[Result]:
        if not Path(self.path).exists():
            return []
        results = msgspec.json.Decoder(Result).decode_lines(Path(self.path).read_bytes())
        return [each for each in results if {each.commit, *each.rests_on} <= set(self.commits)]

    def count_minutes(self) -> float:
        return sum(each.took_s for each in self._read_all()) / 60

    def list_passed(self) -> set[str]:
        return {each.test for each in self.read().values() if each.has_passed}

    def describe(self) -> str:
        """Say how far the suite has come, and on which commits."""
        results = self.read()
        if not results:
            return "not run"
        commits = ", ".join(dict.fromkeys(each.commit[:8] for each in results.values()))
        suite = results.pop(WHOLE_SUITE, None)
        if suite is not None and suite.has_passed:
            return f"passed on {commits}"
        state = "unfinished" if suite is None else "FAILED"
        passed = sum(each.has_passed for each in results.values())
        return f"{state} on {commits} (tests passed: {passed}, failed: {len(results) - passed})"
