"""vmferry's cost on the lab, each figure next to a reference that runs there at the same time."""

from __future__ import annotations

import os
import statistics
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from bench import changes, drag, far, logs, migrations, past, verdicts, waits, wire
from bench.board import board
from bench.result_row import Row
from lab import Lab
from lab.cib import MONITOR_S
from support.terminal import Terminal

PARTS = (
    "cold",
    "verdicts",
    "plan",
    "migrating",
    "glass",
    "standby",
    "mark",
    "past",
    "wire",
    "changes",
    "logs",
    "far",
    "forecast",
    "arrival",
)
STANDBY_TRIES = 9
AFTER_START_S = 5.0
"""The first try waits this long, because a board that has just started asks many things at once."""


def rows(parts: Sequence[str], rest_s: float) -> Iterator[Row]:
    """Those of `PARTS`, one after the other on one lab."""
    with a_lab() as lab, a_home() as home:
        if "cold" in parts:
            yield from waits.queries(lab, home)
        if "verdicts" in parts:
            yield verdicts.on_the_lab(lab)
        if "plan" in parts:
            yield from drag.plan(lab, home)
        if "migrating" in parts:
            yield from drag.migrating(lab, home)
        if "glass" in parts:
            with board(lab.ssh_config, home) as terminal:
                yield glass(lab, terminal)
        if "standby" in parts:
            with board(lab.ssh_config, home) as terminal:
                yield standby(lab, terminal)
        if "mark" in parts:
            with board(lab.ssh_config, home) as terminal:
                yield from mark(lab, terminal)
        if "past" in parts:
            yield from past.rows(lab)
        if "wire" in parts:
            yield from wire.rows(lab, home, rest_s)
        if "changes" in parts:
            yield from changes.rows(lab, home)
        if "logs" in parts:
            yield from logs.rows(lab, home)
        if "far" in parts:
            yield from far.rows(lab)
        if "forecast" in parts:
            yield from migrations.forecasts(lab, home)
        if "arrival" in parts:
            yield from waits.operations(lab, home)


@contextmanager
def a_lab() -> Iterator[Lab]:
    """The lab that stands, or one of its own; all its guests tick."""
    with ExitStack() as stack:
        if standing := os.environ.get("VMFERRY_TEST_LAB"):
            lab = Lab.attach(standing)
        else:
            up = Lab.up(base=f"bench-{os.getpid()}", owner=os.getpid())
            lab = stack.enter_context(up)
        lab.enter_network()
        lab.reset()
        lab.wait_guests()
        yield lab


@contextmanager
def a_home() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as home:
        yield Path(home)


def glass(lab: Lab, terminal: Terminal) -> Row:
    """From `virsh suspend` on a node to the word on the screen, beside virsh itself."""
    seen: list[float] = []
    beside: list[float] = []
    for _ in range(20):
        seen.append(shown(lab, terminal, ("virsh", "suspend", "web1"), "paused", beside))
        back: list[float] = []
        shown(lab, terminal, ("virsh", "resume", "web1"), "paused", back, there=False)
    return _of_medians("virsh suspend to glass", seen, "virsh itself", beside, "0.25 s")


def standby(lab: Lab, terminal: Terminal) -> Row:
    """From `crm_standby` to the word on the screen, beside crm_standby itself."""
    seen: list[float] = []
    beside: list[float] = []
    while_reading(terminal, partial(time.sleep, AFTER_START_S))
    for _ in range(STANDBY_TRIES):
        on = ("crm_standby", "-N", "charlie", "-v", "on")
        seen.append(shown(lab, terminal, on, "standby", beside))
        lab.run("alpha", "crm_standby", "-N", "charlie", "-v", "off")
        terminal.until(lambda text: "standby" not in strip_free(text), "the end of the standby")
        while_reading(terminal, lab.reset)
    return _of_medians("crm_standby to glass", seen, "crm_standby", beside, "0.6 s")


def while_reading(terminal: Terminal, work: Callable[[], object]) -> None:
    """Do something, and read the terminal meanwhile. Otherwise the next try would include the time
    to emulate all that the board has written since, which is about 0.1 s after a reset."""
    with ThreadPoolExecutor(1) as thread:
        done = thread.submit(work)
        while terminal.read(0.02) or not done.done():
            pass
        done.result()


def mark(lab: Lab, terminal: Terminal) -> Iterator[Row]:
    """From an act that leaves db1 no node but bravo, or undoes that, until the status line says so.
    The acts follow each other without a pause. The standby makes VMs migrate."""
    lab.run("alpha", "crm_resource", "--ban", "-r", "db1", "-N", "charlie")
    lab.run("alpha", "crm_resource", "-r", "db1", "--meta", "-p", "migration-threshold", "-v", "1")
    count = f"attrd_updater -N alpha -n fail-count-db1#monitor_{1000 * MONITOR_S}"
    targets = "crm_resource -r fencing -p pcmk_host_list -v alpha,charlie"
    acts = (
        ("crm_resource --ban -r db1 -N alpha", "crm_resource --clear -r db1 -N alpha"),
        (f"{count} -U 1", f"{count} -D"),
        (targets, f"{targets},bravo"),
    )
    seen: list[float] = []
    beside: list[float] = []
    terminal.until_sees("N+1 OK")
    for pair in (*acts * 3, ("crm_standby -N alpha -v on",)):
        for act, word in zip(pair, ("cannot afford", "N+1 OK"), strict=False):
            seen.append(shown(lab, terminal, tuple(act.split()), word, beside))
    lab.reset()
    yield _of_medians("an act to the mark for node losses", seen, "the act", beside, "5 s")
    yield Row(f"the slowest of these {len(seen)}", max(seen), "s", wanted="5 s")


def _of_medians(
    what: str, ours: Sequence[float], beside: str, theirs: Sequence[float], wanted: str
) -> Row:
    return Row(what, statistics.median(ours), "s", beside, statistics.median(theirs), wanted)


def strip_free(text: str) -> str:
    """The screen without the strip of events, in which words stay."""
    return "\n".join(text.splitlines()[:-6])


def shown(
    lab: Lab,
    terminal: Terminal,
    command: tuple[str, ...],
    word: str,
    durations: list[float],
    *,
    there: bool = True,
) -> float:
    """How long after the start of the command the word is there (or gone)."""
    started = time.monotonic()

    def act() -> None:
        lab.run("alpha", *command)
        durations.append(time.monotonic() - started)

    thread = threading.Thread(target=act)
    thread.start()
    terminal.until(lambda text: (word in strip_free(text)) is there, f"'{word}' on the glass")
    took = time.monotonic() - started
    thread.join()
    return took
