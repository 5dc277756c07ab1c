"""How much vmferry asks of a real cluster. `make bench` shows where the time goes."""

from __future__ import annotations

from collections import Counter

import pytest

from cluster.live.test_command_line import vmferry
from support.timeline import read_waits

WITH_TIME = ("libvirt", "state", "memory")
"""These are repeated as time passes."""
WHEN_LATE = ("true", "kill -s")
"""These follow an answer that is late, as that of a new libvirtd or a busy machine is."""
ALWAYS = Counter({"login": 3, "members": 1, "probes": 1})


@pytest.mark.parametrize(
    ("command", "most"),
    [
        ("status", Counter(virsh=3)),
        ("check", Counter(virsh=3, probes=6, scheduler=9)),
        ("evacuate alpha --dry-run", Counter(probes=12, scheduler=16)),
    ],
)
def test_a_command_asks_no_more_than_it_has_to(settled_lab, tmp_path, command, most):
    log = tmp_path / "log"
    done = vmferry(settled_lab, *command.split(), f"--log={log}", state=tmp_path)
    assert done.returncode in (0, 1), done.stderr
    kinds = (wait.kind for wait in read_waits(log))
    counts = Counter(kind for kind in kinds if kind not in WITH_TIME + WHEN_LATE)
    assert ALWAYS <= counts <= ALWAYS + most
