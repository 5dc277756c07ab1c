"""The queried node is one with quorum, if any such node answers."""

import asyncio
from types import SimpleNamespace

import pytest

from backends.clusters.live import newest, watcher
from backends.model.cluster import NodeState
from backends.model.errors import TimedOut, Unreachable
from backends.model.replace import replace
from support.core.clusters import NODES, make_cluster


@pytest.fixture
def scene(monkeypatch):
    """Return a watcher whose nodes report the values in `quorum`. Other nodes are unreachable."""
    pace = SimpleNamespace(factor=1)
    hosts = {
        node.name: SimpleNamespace(name=node.name, pace=pace, answered_bytes=0) for node in NODES
    }
    scene = SimpleNamespace(quorum={}, shown=[], entry=hosts["charlie"], delays=[], silent=())

    async def fetch_state(host, *_):
        if host.name in scene.silent:
            raise TimedOut("no answer")
        if host.name not in scene.quorum:
            raise Unreachable("no route to host")
        nodes = (n if n.name == host.name else replace(n, state=NodeState.UNCLEAN) for n in NODES)
        cluster = replace(make_cluster(nodes=tuple(nodes)), quorum=scene.quorum[host.name])
        if scene.delays:
            await scene.delays.pop().wait()
        return SimpleNamespace(host=host.name, cluster=cluster, status=cluster, proven=True)

    monkeypatch.setattr(watcher, "fetch_state", fetch_state)
    monkeypatch.setattr(watcher, "ask_node_names", lambda *_: asyncio.sleep(0))
    monkeypatch.setattr(newest, "fetch_newest", lambda known, *_: asyncio.sleep(0, known))
    pool = SimpleNamespace(host=hosts.get)
    scene.watcher = watcher.PacemakerWatcher(pool, None, None, scene.shown.append, None)
    return scene


@pytest.mark.parametrize(("bravo", "queried"), [(True, "bravo"), (False, "charlie")])
async def test_minority_is_shown_only_if_no_node_has_quorum(scene, bravo, queried):
    scene.quorum = {"charlie": False, "bravo": bravo}
    await scene.watcher.open(scene.entry)
    assert [each.host for each in scene.shown] == [queried] == [scene.watcher.host.name]


async def test_late_answer_of_the_minority_does_not_undo_the_switch(scene):
    scene.quorum = {"charlie": True, "bravo": True}
    await scene.watcher.open(scene.entry)
    scene.delays.append(arrival := asyncio.Event())
    late = asyncio.create_task(scene.watcher.read_now())
    await asyncio.sleep(0)
    scene.quorum["charlie"] = False
    await scene.watcher.read_now()
    arrival.set()
    await late
    assert [each.host for each in scene.shown] == ["charlie", "bravo", "bravo"]


async def test_read_that_times_out_is_repeated_on_another_node(scene):
    scene.quorum = {"charlie": True, "bravo": True}
    await scene.watcher.open(scene.entry)
    scene.silent = ("charlie",)
    await scene.watcher.read_now()
    assert scene.shown[-1].host == scene.watcher.host.name == "bravo"
    scene.silent = ("charlie", "bravo")
    with pytest.raises(TimedOut):
        await scene.watcher.read_now()
