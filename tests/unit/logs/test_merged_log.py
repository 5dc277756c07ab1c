from __future__ import annotations

from backends.logs.merge import HeldBack, LogFilter, MergedLog, fold
from backends.model.logs import Level, LogLine, Source


def line(
    at: float, text: str = "x", node: str = "alpha", program: str = "corosync", *vms: str
) -> LogLine:
    return LogLine(at, node, Source.COROSYNC, Level.NOTICE, program, text, vms)


def test_late_lines_go_where_they_belong_and_the_oldest_are_dropped() -> None:
    log = MergedLog(keep=3)
    log.add([line(1), line(3)])
    log.add([line(2, node="bravo"), line(4)])
    assert [each.at for each in log.lines] == [2, 3, 4]
    assert log.dropped == 1


def test_lines_that_cannot_be_taken_back_wait_for_slower_nodes() -> None:
    held = HeldBack(hold_s=1)
    held.add([line(10), line(12)], now=0)
    assert held.ready(now=0.5) == []
    held.add([line(11, node="bravo")], now=0.6)
    assert [each.at for each in held.ready(now=1.2)] == [10, 11, 12]
    held.add([line(13)], now=2)
    assert [each.at for each in held.rest()] == [13]


def test_repeats_are_folded_also_if_two_nodes_repeat_themselves_in_turn() -> None:
    lines = [line(at, f"retry | id={at}", node) for at in range(12) for node in ("alpha", "bravo")]
    folded = fold([*lines, line(13, "done"), line(14, "retry")])
    assert [(f.line.node, f.times) for f in folded] == [
        ("alpha", 12), ("bravo", 12), ("alpha", 1), ("alpha", 1),
    ]  # fmt: skip
    assert folded[0].ending == " … 12 times"


def test_filters() -> None:
    about = line(1, "Lost contact", "alpha", "corosync", "web1")
    for passing in (
        LogFilter(vm="web1", node="alpha", source=Source.COROSYNC, level=Level.NOTICE),
        LogFilter(text="LOST web1 alpha notice"),
    ):
        assert passing.passes(about)
    for other in (
        LogFilter(vm="web"),
        LogFilter(node="bravo"),
        LogFilter(source=Source.QEMU),
        LogFilter(level=Level.WARNING),
        LogFilter(text="lost bravo"),
    ):
        assert not other.passes(about)
