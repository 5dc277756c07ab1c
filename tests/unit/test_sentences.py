"""vmferry decides on fields, and words a sentence last. No code cuts or searches one afterwards.

A sentence is recognized by the name that the source gives it, or by the function that words it.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

import pytest

from support.paths import ROOT

SENTENCE = re.compile(
    r"(.*\.|^)(what|why|seen|reason|refusal|summary|fix|fate|sentence|statement|who)"
    r"|.*(error|event|entry|problem|cause|step|remark|progress|each|self)\.text"
    r"|str\(error\)|(describe|why|word)_\w+\(.*\)|\w+_text\(.*\)"
)
CUTS = re.compile(r"r?partition|r?split|r?find|replace|remove(pre|suf)fix|(start|end)swith")
SEARCHES = re.compile(r"search|match|fullmatch|findall|finditer|sub|split")

PACKAGES = ("backends", "widgets", "tui")
PARSERS = (
    "backends/clusters/ssh/",
    "backends/logs/",
    "backends/pacemaker/scheduler/",
    "backends/journal/old_",
    "tui/cli/config.py",
)
"""These read what other programs, or old releases, have written."""
EXCUSED = re.compile(r"# .*'s words$")
"""A line that says whose words it reads."""


def find_cuts(source: str) -> Iterator[int]:
    """Yield the numbers of the lines that take a sentence apart, or look for something in it."""
    for node in ast.walk(ast.parse(source)):
        texts: list[ast.expr] = []
        match node:
            case ast.Call(ast.Attribute(value, method), arguments):
                texts += [value] if CUTS.fullmatch(method) else []
                texts += arguments[-1:] if SEARCHES.fullmatch(method) else []
            case ast.Compare(_, [ast.In() | ast.NotIn()], [ast.Attribute() | ast.Call() as text]):
                texts.append(text)  # A plain name may be that of a collection.
        texts = [each.values[0] if isinstance(each, ast.BoolOp) else each for each in texts]
        if any(SENTENCE.fullmatch(ast.unparse(each)) for each in texts):
            yield node.lineno


@pytest.mark.parametrize(
    "line",
    [
        'fate.replace("was", "were")',
        'error.what.partition(": ")',
        '(action.reason or "").startswith("blocked")',
        "name in problem.text",
        'describe_state(vm).removeprefix("it ")',
        're.sub("is", "are", finding.seen)',
    ],
)
def test_a_cut_is_found(line: str) -> None:
    assert [*find_cuts(line)] == [1]


def test_no_code_cuts_or_searches_a_sentence() -> None:
    found = []
    for file in (each for top in PACKAGES for each in (ROOT / top).rglob("*.py")):
        name, source = str(file.relative_to(ROOT)), file.read_text()
        if not name.startswith(PARSERS):
            lines = (source.splitlines()[number - 1].strip() for number in find_cuts(source))
            found += (f"{name}: {line}" for line in lines if not EXCUSED.search(line))
    assert not found, "\n".join(found)
