from __future__ import annotations

from backends.analysis.clocks import CLOCK, ClockOffset, clock_offset, likely_offsets
from backends.model.findings import Facts, ProbeResult


def test_an_offset_is_known_as_exactly_as_the_node_answered() -> None:
    facts = Facts("a", {CLOCK.name: ProbeResult(0, "102.5\n")}, asked_at=100, answered_at=101)
    assert clock_offset(facts) == (1.5, 2.5)
    assert clock_offset(Facts("a")) is None
    assert clock_offset(Facts("a", {CLOCK.name: ProbeResult(1, "", "date?")})) is None


def test_a_second_answer_makes_it_more_exact_unless_the_clock_was_set_meanwhile() -> None:
    first = ClockOffset(1.0, 2.0)
    assert first.and_also(ClockOffset(1.5, 2.5)) == (1.5, 2.0)
    assert first.and_also(ClockOffset(-0.1, 0.1)) == (-0.1, 0.1)


def test_clocks_that_may_agree_are_not_pulled_apart() -> None:
    """Otherwise the noise of the measurement would put lines in the wrong order."""
    alike = {"a": ClockOffset(-0.05, 0.01), "b": ClockOffset(-0.01, 0.08)}
    assert likely_offsets({**alike, "c": ClockOffset(1.9, 2.1)}) == {"a": 0, "b": 0, "c": 2.0}


def test_node_offsets_agree_when_the_local_clock_is_wrong() -> None:
    found = likely_offsets({"a": ClockOffset(3600.0, 3600.1), "b": ClockOffset(3600.05, 3600.2)})
    assert found["a"] == found["b"]
    assert 3600.05 <= found["a"] <= 3600.1


def test_no_node_no_offset() -> None:
    assert likely_offsets({}) == {}
