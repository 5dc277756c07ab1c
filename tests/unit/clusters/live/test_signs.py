"""Whether a colleague's operation still runs, by what `attrd_updater` answers."""

import asyncio
import os

import pytest

from backends.clusters.live.signs import Signs
from backends.clusters.ssh.local import LocalHost
from backends.command_log import CommandLog
from backends.model.cluster import Cluster
from backends.model.record import Life, Record

SIGN = 'echo "name=\\"$4\\" host=\\"alpha\\" value=\\"{}\\""'


@pytest.mark.parametrize(
    ("answer", "life"),
    [
        pytest.param(SIGN.format("$(date +%s)"), Life.RUNNING, id="a fresh sign"),
        pytest.param(SIGN.format("0"), Life.ABANDONED, id="it has ended"),
        pytest.param("exit 78", Life.ABANDONED, id="no such attribute"),
        pytest.param("exit 102", Life.UNKNOWN, id="attrd cannot be reached"),
    ],
)
async def test_only_an_answer_tells_that_it_was_abandoned(answer, life, tmp_path, monkeypatch):
    tool = tmp_path / "attrd_updater"
    tool.write_text(f"#!/bin/sh\n{answer}\n")
    tool.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    host, has_answer = LocalHost("alpha", CommandLog()), asyncio.Event()

    async def queried():
        return host

    signs = Signs(queried, lambda _: host, has_answer.set)
    cluster = Cluster(records=(Record("web1", "1f", "ann@desk", "2026-01-01T00:00:00Z"),))
    signs.add_to(cluster)
    following = asyncio.create_task(signs.follow())
    await has_answer.wait()
    following.cancel()
    assert [each.life for each in signs.add_to(cluster).records] == [life]
