"""Whether a colleague's operation still runs, by what `attrd_updater` answers."""

import asyncio
import os
from types import SimpleNamespace

import pytest

from backends.clusters.live.signs import Signs
from backends.clusters.ssh.local import LocalHost
from backends.command_log import CommandLog
from backends.model.cluster import Cluster, StaleSource
from backends.model.record import Life, Record
from backends.model.shutdown import parse_shutdown

SIGN = 'echo "name=\\"$4\\" host=\\"alpha\\" value=\\"{}\\""'
FRESH = SIGN.format("$(date +%s)")
RECORDED = Cluster(records=(Record("web1", "1f", "ann@desk", "2026-01-01T00:00:00Z"),))


class Attrd:
    """Runs `Signs` against a script that stands in for `attrd_updater`."""

    def __init__(self, tool):
        self.tool, self.has_answer = tool, asyncio.Event()
        host = LocalHost("alpha", CommandLog())

        async def queried():
            return host

        self.signs = Signs(queried, lambda _: host, self.has_answer.set)

    def install(self, script):
        self.tool.write_text(f"#!/bin/sh\n{script}\n")
        self.tool.chmod(0o755)

    async def read_life(self, answer):
        self.install(answer)
        self.has_answer.clear()
        self.signs.add_to(RECORDED)
        self.signs._is_due.set()
        following = asyncio.create_task(self.signs.follow())
        await self.has_answer.wait()
        following.cancel()
        return self.signs.add_to(RECORDED).records[0].life


@pytest.fixture
def attrd(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    return Attrd(tmp_path / "attrd_updater")


@pytest.mark.parametrize(
    ("answer", "life"),
    [
        pytest.param(FRESH, Life.RUNNING, id="a fresh sign"),
        pytest.param(SIGN.format("0"), Life.ABANDONED, id="it has ended"),
        pytest.param("exit 78", Life.ABANDONED, id="no such attribute"),
        pytest.param("exit 102", Life.UNKNOWN, id="attrd cannot be reached"),
    ],
)
async def test_only_an_answer_tells_that_it_was_abandoned(answer, life, attrd):
    assert await attrd.read_life(answer) is life


@pytest.mark.parametrize(
    ("answer", "after_s", "life"),
    [
        pytest.param("exit 78", 19, Life.RUNNING, id="just vanished"),
        pytest.param("exit 78", 26, Life.ABANDONED, id="not renewed"),
        pytest.param(SIGN.format("0"), 1, Life.ABANDONED, id="ended"),
        pytest.param(SIGN.format("1000"), 1, Life.ABANDONED, id="expired"),
    ],
)
async def test_only_a_vanished_heartbeat_gets_more_time(answer, after_s, life, attrd, monkeypatch):
    clock = SimpleNamespace(monotonic=lambda: 0)
    monkeypatch.setattr("backends.clusters.live.signs.time", clock, raising=False)
    assert await attrd.read_life(FRESH) is Life.RUNNING
    clock.monotonic = lambda: after_s
    assert await attrd.read_life(answer) is life


@pytest.mark.parametrize(("cluster", "sent"), [(Cluster(), "--delete"), (RECORDED, "--update 0")])
async def test_heartbeat_is_deleted_at_the_end_unless_records_remain(cluster, sent, attrd):
    attrd.install('echo "$@" >"$0.sent"')
    attrd.signs.add_to(cluster)
    await attrd.signs.give("1f", is_running=False)
    assert attrd.tool.with_suffix(".sent").read_text() == f"--private --name vmferry-1f {sent}\n"


async def test_heartbeat_of_a_colleagues_shutdown_is_read(attrd):
    marked = Cluster(shutdown=parse_shutdown({"web1": "nodes=alpha"}, {}))
    attrd.install(f'[ "$4" = vmferry-shutdown-cluster ] || exit 78\n{FRESH}')
    assert attrd.signs.add_to(marked).power_runs is None
    following = asyncio.create_task(attrd.signs.follow())
    await attrd.has_answer.wait()
    following.cancel()
    assert attrd.signs.add_to(marked).power_runs == ("shutdown-cluster",)


async def test_start_sends_its_heartbeat_as_soon_as_pacemaker_answers(attrd, tmp_path):
    marks, calls = parse_shutdown({"web1": "nodes=alpha"}, {}), tmp_path / "calls"
    attrd.install(f'echo "$@" >>"{calls}"')
    attrd.signs.add_to(Cluster(shutdown=marks, stale=(StaleSource("pacemaker", None, 0, ""),)))
    await attrd.signs.give("start-cluster", is_running=True)
    assert not calls.exists()

    attrd.has_answer.clear()
    attrd.signs.add_to(Cluster(shutdown=marks))
    following = asyncio.create_task(attrd.signs.follow())
    await attrd.has_answer.wait()
    following.cancel()
    assert "vmferry-start-cluster --update" in calls.read_text()
