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
PROCESSES_PER_S = 15
"""Pacemaker's monitors and vmferry's samples go on while a busy machine takes longer."""


@pytest.mark.parametrize(
    ("command", "most", "processes", "usual_s"),
    [
        ("status", Counter(virsh=3), 100, 1),
        ("check", Counter(virsh=3, probes=6, scheduler=3), 500, 2),
        ("evacuate alpha --dry-run", Counter(probes=10, scheduler=6), 650, 3),
        ("migrate web2 bravo --yes", Counter(probes=10, scheduler=7, patch=2), 900, 12),
    ],
)
def test_a_command_asks_no_more_than_it_has_to(
    settled_lab, tmp_path, command, most, processes, usual_s
):
    log, before, began = tmp_path / "log", count_work(settled_lab), time.monotonic()
    done = vmferry(settled_lab, *command.split(), f"--log={log}", state=tmp_path)
    later_s, work = time.monotonic() - began - usual_s, count_work(settled_lab) - before
    assert done.returncode in (0, 1), done.stderr
    kinds = (wait.kind for wait in read_waits(log))
    counts = Counter(kind for kind in kinds if kind not in WITH_TIME + WHEN_LATE)
    assert ALWAYS <= counts <= ALWAYS + most
    assert work["processes"] <= processes + PROCESSES_PER_S * max(0, later_s)
