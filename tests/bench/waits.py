"""Each wait of an operator, near and far: its timeline, its counts, and the fastest other way."""

from __future__ import annotations

import statistics
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from bench import bare_ssh
from bench.board import VMFERRY, board, command_s, environment
from bench.result_row import Row, timed_s
from bench.slow_line import slow_line
from lab import Lab
from support.terminal import Terminal
from support.timeline import commands, count_work, in_a_row, read_waits
from support.waiting import PATIENCE_S

FAR_S = 0.2
FAR_KBIT_PER_S = 100_000
COLUMNS = 72
LOG_NAME = "timeline.log"


def queries(lab: Lab, home: Path) -> Iterator[Row]:
    """From cold, in turns with the references."""
    with slow_line(lab, home, kbit_per_s=FAR_KBIT_PER_S, delay_s=FAR_S) as far:
        for where, config, rounds in (("near", lab.ssh_config, 7), ("200 ms away", far, 3)):
            ours = [f"--ssh-config={config}", "alpha"]
            ssh = ["ssh", "-F", str(config), "alpha", "crm_mon", "-1", "--output-as=xml"]
            bare = [sys.executable, bare_ssh.__file__, str(config), "alpha"]
            ways: dict[str, Callable[..., float]] = {
                name: partial(_query_s, home, name, *ours) for name in ("status", "doctor", "check")
            }
            ways["first board"] = partial(_board_s, home, config)
            for name, way in ways.items():
                with timeline(lab, home, f"{name}, {where}") as log:
                    way(log)
            ways |= {"ssh": partial(command_s, ssh, home), "bare": partial(command_s, bare, home)}
            took = [{name: way() for name, way in ways.items()} for _ in range(rounds)]
            usual = {name: statistics.median(each[name] for each in took) for name in ways}
            ssh_s, bare_s = usual.pop("ssh"), usual.pop("bare")
            yield Row(f"status, {where}", usual["status"], "s", "a bare asyncssh script", bare_s)
            for name, took_s in usual.items():
                yield Row(f"{name}, {where}", took_s, "s", "ssh alpha crm_mon", ssh_s)


def _query_s(home: Path, *words: str) -> float:
    """The exit code of doctor and check is their judgement."""
    argv = [str(VMFERRY), *words]
    return timed_s(partial(subprocess.run, argv, env=environment(home), capture_output=True))


def _board_s(home: Path, config: Path, *options: str) -> float:
    started = time.monotonic()
    with board(config, home, *options):
        return time.monotonic() - started


def operations(lab: Lab, home: Path, rounds: int = 3) -> Iterator[Row]:
    """In turns with Pacemaker's own tools. Each begins on a lab at its seed."""
    move = "crm_resource --move -r web2 -N bravo"
    ways = (
        ("a move", ("migrate", "web2", "bravo"), move),
        ("an evacuation", ("evacuate", "alpha"), "crm_standby -N alpha -v on"),
    )
    for name, words, theirs in ways:
        confirmed = partial(_confirmed_s, lab, home, words)
        by_hand = partial(lab.run, "alpha", "sh", "-c", f"{theirs} && crm_resource --wait")
        took = []
        for _ in range(rounds):
            with timeline(lab, home, f"{name}, near") as log:
                ours = confirmed(lab.ssh_config, log)
            lab.reset()
            with timeline(lab, home, theirs):
                took.append((*ours, timed_s(by_hand)))
            lab.reset()
        whole_s, entered_s, theirs_s = map(statistics.median, zip(*took, strict=True))
        beside = f"{theirs.split(' -r ')[0]}, and --wait", theirs_s
        yield Row(f"{name}, from Enter to the last line", entered_s, "s", *beside)
        yield Row(f"{name}, with its plan from cold", whole_s, "s", *beside)
        with (
            slow_line(lab, home, kbit_per_s=FAR_KBIT_PER_S, delay_s=FAR_S) as far,
            timeline(lab, home, f"{name}, 200 ms away") as log,
        ):
            entered_s = confirmed(far, log)[1]
        yield Row(f"{name}, from Enter to the last line, 200 ms away", entered_s, "s")
        lab.reset()


def _confirmed_s(
    lab: Lab, home: Path, words: Sequence[str], config: Path, log: str
) -> tuple[float, float]:
    """Until the last line: from the start, and from Enter."""
    argv, started = [str(VMFERRY), *words, log, f"--ssh-config={config}", "alpha"], time.monotonic()
    with Terminal(argv, environment(home)) as terminal:
        terminal.until_writes("[y/N]")
        terminal.type("y\r")
        entered = last_written = time.monotonic()
        while terminal.read(PATIENCE_S):
            last_written = time.monotonic()
        assert terminal.end() == 0, terminal.text
    return last_written - started, last_written - entered


@contextmanager
def timeline(lab: Lab, home: Path, title: str) -> Iterator[str]:
    """Yields the option that vmferry needs. Prints a bar for each kind of wait, and the counts."""
    log = home / LOG_NAME
    log.write_text("")
    before, began = count_work(lab), time.time()
    yield f"--log={log}"
    took_s, counts = time.time() - began, count_work(lab) - before
    waits = read_waits(log)
    sent = commands(waits)
    print(
        f"{title}: {took_s:.2f} s; {len(sent)} commands, {in_a_row(sent)} of them in a",
        f"row, {counts['processes']} processes on the nodes, {counts['writes']} writes of the",
        f"configuration, {counts['transitions']} transitions",
    )
    for kind, count in Counter(wait.kind for wait in waits).items():
        bar = [" "] * COLUMNS
        for wait in (wait for wait in waits if wait.kind == kind):
            first, last = (int((at - began) / took_s * COLUMNS) for at in (wait.began, wait.ended))
            bar[first : last + 1] = "|".ljust(last + 1 - first, "-")
        print(f"  {count:3} {kind:<24}{''.join(bar)}".rstrip(), flush=True)
