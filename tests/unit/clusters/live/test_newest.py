"""The newest CIB counts, whether Pacemaker runs on its node or not."""

import asyncio
from types import SimpleNamespace

import pytest

from backends.clusters.live import newest, watcher
from backends.model.cluster import CibVersion, NodeState
from backends.model.errors import ClusterStopped
from backends.model.replace import replace
from backends.model.shutdown import NO_SHUTDOWN, NodeMark, Shutdown
from support.operations.states import HEALTHY

OLD, NEW = CibVersion(0, 90, 0), CibVersion(1, 50, 0)
"""The old CIB has counted up its epoch since."""
MARKS = Shutdown(nodes=(NodeMark("bravo"),))


def state(host, version, *online, shutdown=NO_SHUTDOWN, vms=()):
    nodes = (n if n.name in online else replace(n, state=NodeState.OFFLINE) for n in HEALTHY.nodes)
    cluster = replace(HEALTHY, nodes=tuple(nodes), version=version, shutdown=shutdown, vms=vms)
    return SimpleNamespace(host=host, cluster=cluster, status=cluster, proven=True)


class Host:
    pace = SimpleNamespace(factor=1)
    answered_bytes = 0
    connected = True

    def __init__(self, name):
        self.name, self.live, self.saved = name, None, None

    async def connect(self):
        pass

    async def read_live(self, *_):
        if self.live is None:
            raise ClusterStopped("Pacemaker is not running there")
        return self.live

    async def read_saved(self, *_):
        return self.saved


@pytest.fixture
def site(monkeypatch):
    """Return a watcher and its nodes, of which alpha has missed a shutdown."""
    hosts = {node.name: Host(node.name) for node in HEALTHY.nodes}
    hosts["alpha"].saved = state("alpha", OLD)
    hosts["bravo"].saved = state("bravo", NEW, shutdown=MARKS)
    monkeypatch.setattr(watcher, "fetch_state", Host.read_live)
    monkeypatch.setattr(newest, "fetch_saved_state", Host.read_saved)
    monkeypatch.setattr(watcher, "ask_node_names", lambda *_: asyncio.sleep(0))
    pool, shown = SimpleNamespace(host=hosts.get), []
    made = watcher.PacemakerWatcher(pool, None, None, shown.append, lambda *_: None)
    return SimpleNamespace(watcher=made, shown=shown, **hosts)


async def test_pacemaker_that_missed_the_shutdown_does_not_hide_it(site):
    site.alpha.live = state("alpha", OLD, "alpha")
    with pytest.raises(ClusterStopped, match="outdated"):
        await site.watcher.open(site.alpha)
    assert not await site.watcher.open_elsewhere(site.alpha.saved)
    assert site.watcher.reading.cluster.shutdown


async def test_vms_that_run_under_an_old_cib_are_shown_and_the_start_learns_of_it(site):
    site.alpha.live = state("alpha", OLD, "alpha", vms=HEALTHY.vms)
    await site.watcher.open(site.alpha)
    assert site.shown == [site.alpha.live]
    assert await site.watcher.find_missed_shutdown() == "bravo"


async def test_running_majority_counts_without_a_wait_for_a_silent_node(site):
    site.alpha.connect = asyncio.Event().wait
    site.charlie.live = state("charlie", OLD, "alpha", "charlie")
    async with asyncio.timeout(watcher.FAILOVER_S / 2):
        assert await site.watcher.open_elsewhere(site.bravo.saved)
    assert site.shown == [site.charlie.live]


async def test_cib_of_a_late_node_replaces_an_older_one(site):
    await site.watcher.open_elsewhere(site.bravo.saved)
    site.charlie.saved = state("charlie", CibVersion(1, 60, 0))
    await site.watcher.refresh_saved()
    assert site.shown == [site.charlie.saved]
