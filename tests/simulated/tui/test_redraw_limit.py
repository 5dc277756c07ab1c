"""A change is drawn at once; numbers alone are drawn at a readable pace."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from backends.model.cluster import CibVersion, Cluster, Migration, NodeState, Phase, VMState
from backends.model.replace import replace
from support.sample_clusters import make_cluster, migrating, node, vm, with_node, with_vm
from tui.terminal.throttle import COPY_S, FIRST_LOAD_S, GATHER_S, LOADS_S, RedrawLimiter


class Screen:
    """What was drawn, under a clock that is set by hand."""

    def __init__(self) -> None:
        self.now = 100.0
        self.drawn: list[Cluster] = []
        self._alarms: list[tuple[float, Callable[[], None]]] = []
        self.pace = RedrawLimiter(
            lambda new, _: self.drawn.append(new), self._later, lambda: self.now
        )

    def _later(self, after_s: float, call: Callable[[], None]) -> None:
        self._alarms.append((self.now + after_s, call))

    def wait(self, seconds: float) -> None:
        self.now += seconds
        due = [show_error for show_error in self._alarms if show_error[0] <= self.now]
        self._alarms = [show_error for show_error in self._alarms if show_error not in due]
        for _, call in due:
            call()


def busy(percent: float) -> Cluster:
    busier = with_vm(make_cluster(), vm("web01", "node01", cpu_percent=percent))
    return with_node(busier, node("node01", cpu_percent=percent, memory_used_bytes=int(percent)))


def test_of_loads_the_newest_is_drawn_when_a_second_is_over() -> None:
    screen = Screen()
    for percent in (10, 20, 30):
        screen.pace.take(busy(percent))
        screen.wait(LOADS_S / 5)
    assert screen.drawn == [busy(10)]
    screen.wait(LOADS_S)
    assert screen.drawn == [busy(10), busy(30)]
    screen.wait(10 * LOADS_S)
    screen.pace.take(busy(40))
    screen.wait(GATHER_S)
    assert screen.drawn[-1] == busy(40), "nothing was drawn for long"


def test_loads_that_arrive_together_are_drawn_together() -> None:
    screen = Screen()
    screen.pace.take(busy(10))
    screen.wait(10 * LOADS_S)
    for percent in (20, 30, 40):
        screen.pace.take(busy(percent))
        screen.wait(GATHER_S / 5)
    screen.wait(10 * LOADS_S)
    assert screen.drawn == [busy(10), busy(40)]


def test_the_first_load_of_a_node_does_not_wait_for_a_second() -> None:
    screen = Screen()
    screen.pace.take(with_node(busy(10), node("node01", cpu_percent=None)))
    screen.pace.take(busy(10))
    screen.wait(FIRST_LOAD_S)
    assert screen.drawn[1:] == [busy(10)]


@pytest.mark.parametrize(
    "change",
    [
        with_vm(busy(20), vm("web01", "node01", VMState.PAUSED)),
        with_vm(busy(20), vm("web01", "node02")),
        with_node(busy(20), node("node01", NodeState.UNCLEAN)),
        migrating(busy(20), "web01", "node02"),
        replace(busy(20), vms=busy(20).vms[1:]),
        replace(busy(20), quorum=False),
        replace(busy(20), version=CibVersion(0, 1, 2)),
    ],
)
def test_anything_else_is_drawn_at_once_and_what_waited_before_it_never(change: Cluster) -> None:
    screen = Screen()
    screen.pace.take(busy(10))
    screen.pace.take(busy(20))
    screen.pace.take(change)
    assert screen.drawn == [busy(10), change]
    screen.wait(10 * LOADS_S)
    assert len(screen.drawn) == 2


def copied(percent: float) -> Cluster:
    """The same, while a VM is copied and so much of it is there."""
    now = migrating(busy(percent), "web01", "node02")
    (copy,) = now.migrations
    further = replace(copy, total_bytes=100, remaining_bytes=100 - int(percent))
    return replace(now, migrations=(further,))


def test_a_copy_that_comes_further_is_drawn_twice_a_second_also_where_loads_waited() -> None:
    screen = Screen()
    screen.pace.take(copied(10))
    loaded = tuple(replace(each, cpu_percent=99.0) for each in copied(10).vms)
    screen.pace.take(replace(copied(10), vms=loaded))
    screen.wait(COPY_S / 2)
    screen.pace.take(copied(20))
    assert screen.drawn == [copied(10)]
    screen.wait(COPY_S / 2)
    assert screen.drawn == [copied(10), copied(20)]
    screen.wait(10 * LOADS_S)
    assert len(screen.drawn) == 2


@pytest.mark.parametrize(
    "change",
    [
        lambda copy: replace(copy, phase=Phase.SWITCHING),
        lambda copy: replace(copy, iteration=3),
        lambda copy: replace(copy, target=None),
    ],
)
def test_where_a_copy_stands_is_drawn_at_once(change: Callable[[Migration], Migration]) -> None:
    screen = Screen()
    screen.pace.take(copied(10))
    screen.pace.take(copied(20))
    changed = replace(copied(30), migrations=tuple(map(change, copied(30).migrations)))
    screen.pace.take(changed)
    assert screen.drawn == [copied(10), changed]
