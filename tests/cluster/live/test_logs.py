"""The merged log of real nodes, one of which has a wrong clock."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from backends.logs.merge import MergedLog
from backends.logs.reader import read_logs
from backends.model.logs import LogRequest
from backends.model.names import find_vm
from lab import Lab
from lab.system import call
from support.engine.acting import to_and_fro
from support.live.fixtures import Connect
from support.waiting import PATIENCE_S


@pytest.fixture
def charlie_ahead(settled_lab: Lab) -> Iterator[Lab]:
    """Pacemaker and all new processes on charlie have a clock that is 2 s ahead."""
    lab, root = settled_lab, settled_lab.members["charlie"].root
    source = Path(__file__).with_name("clock_ahead.c")
    maintenance = ("crm_attribute", "--name", "maintenance-mode")
    try:
        call("gcc", "-shared", "-fPIC", "-o", root / "run/ahead.so", source)
        lab.run("charlie", "sh", "-c", "echo /run/ahead.so >/etc/ld.so.preload")
        lab.run("alpha", *maintenance, "--update", "true")
        lab.stop_pacemaker("charlie")
        lab.start_pacemaker("charlie")
        lab.wait_for_vm("app1", "charlie")
        lab.wait(lab.cluster.is_idle, PATIENCE_S, "all probes")
        lab.run("alpha", *maintenance, "--delete")
        yield lab
    finally:
        lab.rebuild()


async def test_a_vm_is_found_by_its_domain_right_after_connecting(connect: Connect) -> None:
    async with connect() as backend:
        assert find_vm(await backend.with_domains(), "APP1-guest").id == "app1"


@pytest.mark.variant
async def test_the_cause_comes_before_its_effect(connect: Connect, charlie_ahead: Lab) -> None:
    lab, log, since = charlie_ahead, MergedLog(100_000), time.time()
    assert float(lab.run("charlie", "date", "+%s.%N")) > since + 2
    to_and_fro(lab, ["app1"], "alpha")
    async with connect() as backend:
        await read_logs(backend, lab.nodes, LogRequest(since), lambda some: log.add(some.lines))
    results = [
        line for line in log.lines if line.text.startswith("Result of") and "app1" in line.vms
    ]
    steps = [(line.text.split()[2], line.node) for line in results]
    assert [step for step in steps if step[0] not in ("monitor", "probe")] == [
        ("migrate_to", "charlie"),
        ("migrate_from", "alpha"),
        ("stop", "charlie"),
    ]
