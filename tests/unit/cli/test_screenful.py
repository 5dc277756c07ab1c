"""However long an answer is, its cause stays on a terminal of 80×24."""

from __future__ import annotations

import math

import pytest

from tui.cli.output import width
from tui.cli.screenful import Part, Rank, Screenful, line


@pytest.mark.parametrize("filler", ["x", "語"])
def test_the_cause_stays_and_advice_is_never_cut(filler, capsys) -> None:
    screen = Screenful(verbose=False)
    details = [line(Rank.DETAIL, filler * 81)] * 30
    advice = Part(Rank.ADVICE, [("a step", None)] * 20)
    screen.show([*details, line(Rank.CAUSE, f"web failed {filler * 3000} no space"), advice])
    screen.finish()
    said = capsys.readouterr().out
    assert sum(math.ceil(width(each) / 80) for each in said.splitlines()) < 24
    assert "web failed" in said and "no space" in said and "a step" not in said
    assert said.endswith("--verbose\n")
