"""How much vmferry asks of a real cluster. `make bench` shows where the time goes."""

from __future__ import annotations

import time
from collections import Counter

import pytest

from cluster.live.test_command_line import vmferry
from support.timeline import count_work, read_waits

WITH_TIME = ("libvirt", "state", "memory", "sign of life")
"""These are repeated as time passes."""
WHEN_LATE = ("true", "kill -s")
"""These follow an answer that is late, as that of a new libvirtd or a busy machine is."""
ALWAYS = Counter({"login": 3, "members": 1, "probes": 1})
WHEN_HARDENED = Counter({"login": 3, "sudo -n": 6, "sh -c": 8})
"""A second connection to each node for MaxSessions, finding and starting its relay to libvirt, and
asking sudo what it allows."""
WITH_OLDER_SCHEMA = Counter(scheduler=1)
"""Pacemaker 3 upgrades the lab's schema for each run, so moves are planned on the whole CIB."""
WITH_NEW_QEMU = Counter(probes=3)
"""The releases with Pacemaker 3 can compress, so each node is asked once whether that is safe."""
PROCESSES_PER_S = 15
"""Pacemaker's monitors and vmferry's samples go on while a busy machine takes longer."""


def base_cost(lab, command):
    cost = ALWAYS + WHEN_HARDENED if lab.is_enterprise else ALWAYS
    plans_moves = command.startswith(("evacuate", "migrate"))
    is_pacemaker_2 = lab.run("alpha", "pacemakerd", "--version").startswith("Pacemaker 2.")
    if plans_moves and not is_pacemaker_2:
        return cost + WITH_OLDER_SCHEMA + WITH_NEW_QEMU
    return cost


def process_limit(lab, usual):
    """On enterprise nodes sudo precedes each command, and idle daemons start with their threads."""
    return 2 * usual if lab.is_enterprise else usual


def count(lab, command, state):
    """Return its commands by kind, the processes on the nodes, and the seconds that it took."""
    log = state / "log"
    log.write_text("")
    before, began = count_work(lab), time.monotonic()
    done = vmferry(lab, *command.split(), f"--log={log}", state=state)
    took_s, work = time.monotonic() - began, count_work(lab) - before
    assert done.returncode in (0, 1), done.stderr
    kinds = (wait.kind for wait in read_waits(log))
    return Counter(k for k in kinds if k not in WITH_TIME + WHEN_LATE), work["processes"], took_s


@pytest.mark.parametrize(
    ("command", "most", "most_processes", "usual_s"),
    [
        ("status", Counter(virsh=3), 100, 1),
        ("check", Counter(virsh=3, probes=6, scheduler=3), 500, 1.5),
        ("evacuate alpha --dry-run", Counter(probes=10, scheduler=6), 650, 3),
    ],
)
def test_a_query_asks_no_more_than_it_has_to(
    settled_lab, tmp_path, command, most, most_processes, usual_s
):
    """The nodes count Pacemaker's monitors too, which come in bursts: the least count decides."""
    most_processes = process_limit(settled_lab, most_processes)
    excess = []
    while len(excess) < 4 and min(excess, default=1) > 0:
        commands, processes, took_s = count(settled_lab, command, tmp_path)
        assert ALWAYS <= commands <= base_cost(settled_lab, command) + most
        excess.append(processes - most_processes - PROCESSES_PER_S * max(0, took_s - usual_s))
    assert min(excess) <= 0


def test_a_move_asks_no_more_than_it_has_to(settled_lab, tmp_path):
    commands, processes, took_s = count(settled_lab, "migrate web2 bravo --yes", tmp_path)
    assert (
        ALWAYS + Counter(patch=2)
        <= commands
        <= base_cost(settled_lab, "migrate") + Counter(probes=10, scheduler=7, patch=2, clock=3)
    )
    assert processes <= process_limit(settled_lab, 900) + PROCESSES_PER_S * max(0, took_s - 9)
