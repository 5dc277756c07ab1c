"""One run of each view, and of each command that changes no cluster, for the quick `make test`.

`tests/simulation/test_simulation.py` runs each of the other commands.
"""

from __future__ import annotations

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from simulation.operations import OPERATIONS
from support.app_operator import at_the_app, keys_of_view
from support.cli.fixtures import home, vmferry
from support.cli.still_backend import StillBackend
from tui.cli.group import COMMANDS
from tui.views.registry import VIEWS

__all__ = ["home", "vmferry"]

CHANGING = {operation.line.split()[0] for operation in OPERATIONS.values()}

RUNS = {
    "status": ("status", 0, "quorum, DC alpha"),
    "resources": ("resources", 0, "fence device for alpha"),
    "watch": ("watch", 0, "4 nodes (4 online)"),
    "since": ("demo --vms 12 --scenario night since -12h", 0, "fenced"),
    "why": ("demo --vms 12 --scenario calm why web1", 0, "web1 is running on alpha"),
    "logs": ("demo --vms 12 --scenario night logs --since -12h", 0, "pacemaker"),
    "report": ("demo --vms 12 --scenario calm report -", 0, "Quorum: yes"),
    "preview": ("preview web1 bravo", 0, "web1 → bravo: LIVE"),
    "doctor": ("doctor", 0, "legacy-erp: allow-migrate is not set"),
    "audit": ("audit", 0, "the cluster can survive the failure of any one node"),
    "check": ("check", 0, "4 of 4 nodes online"),
    "console": ("console web1", 2, "a console needs a terminal"),
    "demo": ("demo --nodes 2 --vms 4 status", 0, "demo: quorum"),
    "completion": ("completion bash", 0, "_vmferry_completion"),
}
"""A command line, its exit code, and a part of its output."""

SHOWN = {
    "board": "4 VMs",
    "list": "10.0.0.21",
    "nodes": "256 GiB",
    "resources": "shared-storage-mount",
    "queue": "The queue is empty",
    "problems": "web1 can run only on bravo",
    "doctor": "resource: allow-migrate",
    "audit": "would stay down: web1",
    "timeline": "delta was put in standby",
    "commands": "Nothing was changed",
    "logs": "notices and worse",
}
"""A text that each view shows."""


@pytest.mark.parametrize("name", [name for name in COMMANDS if name not in CHANGING])
def test_each_command_runs(vmferry, name):
    line, code, text = RUNS[name]
    backend = SimulatedBackend(4, 12, 1, 0, "calm")
    if name == "watch":  # It ends only with its connection.
        backend = StillBackend(backend.world.cluster())
        backend._states.close()
    ended = vmferry(*line.split(), on=backend)
    assert ended.code == code, ended.err
    assert text in ended.out + ended.err


@pytest.mark.parametrize("name", [view.NAME for view in VIEWS])
async def test_each_view_opens(tmp_path, name):
    backend = SimulatedBackend(4, 12, 1, 0, "night")
    async with at_the_app(backend, Journal(tmp_path)) as operator:
        await operator.press(*keys_of_view(name))
        assert operator.main.switcher.current_name == name
        await operator.until_sees(SHOWN[name])
