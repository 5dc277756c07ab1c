"""The status line names problems even if their column is out of sight."""

from __future__ import annotations

import pytest
from textual.app import App, ComposeResult

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.audit import Audit, Fate, Loss, LossReport, VMFate
from backends.model.cluster import Cluster, Migration, NodeState, Phase, StaleSource
from backends.model.replace import replace
from backends.model.text import clock_text
from support import screen_text
from support.app_operator import Operator
from support.core.clusters import NODES, make_cluster, vm
from tui.app import VmferryApp
from widgets.bars.status import StatusLine

NOW = 1000.0


async def shown(cluster: Cluster, width: int = 100, audit: Audit | None = None) -> str:
    class Screen(App[None]):
        def compose(self) -> ComposeResult:
            yield StatusLine("prod", clock=lambda: NOW)

    app = Screen()
    async with app.run_test(size=(width, 8)) as pilot:
        app.query_one(StatusLine).cluster = replace(cluster, quorum=True, dc="alpha")
        app.query_one(StatusLine).audit = audit
        await pilot.pause()
        return screen_text.text(app)


def with_nodes(*states: NodeState) -> Cluster:
    nodes = (replace(node, state=state) for node, state in zip(NODES, states, strict=True))
    return make_cluster(vm(), nodes=tuple(nodes))


UP, UNCLEAN, OFFLINE = NodeState.ONLINE, NodeState.UNCLEAN, NodeState.OFFLINE


@pytest.mark.parametrize(
    ("states", "said"),
    [
        ((UP, UP, UNCLEAN), "✖ charlie unclean"),
        ((UP, OFFLINE, UP), "✖ bravo offline"),
        ((UP, OFFLINE, UNCLEAN), "✖ 2 nodes lost"),
    ],
)
async def test_a_node_that_is_lost_is_named(states: tuple[NodeState, ...], said: str) -> None:
    assert said in await shown(with_nodes(*states))


async def test_a_node_that_joins_or_rests_is_not_lost() -> None:
    assert "✖" not in await shown(with_nodes(UP, NodeState.PENDING, NodeState.STANDBY))


async def test_what_was_known_before_pacemaker_fell_silent_does_not_look_fresh() -> None:
    silent = StaleSource("pacemaker", None, NOW - 7000, "connection timed out")
    text = await shown(replace(make_cluster(vm()), stale=(silent,)))
    assert "quorum?" in text and "DC alpha?" in text and "✔" not in text
    assert "(1:56:40)  connection timed out" in text


async def test_sources_that_have_no_line_of_their_own_are_counted() -> None:
    many = tuple(StaleSource("libvirt", f"node{n}", NOW - 5, "refused") for n in range(5))
    text = await shown(replace(make_cluster(vm()), stale=many))
    assert "libvirt on node2: unreachable" in text and "(5 s)" in text
    assert "node3" not in text and "and 2 more are not responding" in text


async def test_one_is_no_plural() -> None:
    assert "1 of 1 VM up  3 nodes" in await shown(make_cluster(vm()))


async def test_who_is_on_the_way_and_who_takes_no_vm_is_counted() -> None:
    one = with_nodes(UP, NodeState.STANDBY, UP)
    assert "◐ bravo standby" in await shown(one)
    assert "◐ 2 nodes standby" in await shown(with_nodes(UP, NodeState.STANDBY, NodeState.STANDBY))
    assert "standby" not in await shown(with_nodes(UP, UP, UP))
    moving = Migration("web1", "alpha", "bravo", Phase.COPYING)
    waiting = Migration("web2", "alpha", "bravo", Phase.WAITING)
    assert "➜ 1 migrating" in await shown(replace(one, migrations=(moving, waiting)))


@pytest.mark.parametrize("width", [80, 120, 200])
async def test_whether_any_node_may_fail_is_always_said(width: int) -> None:
    report = LossReport(Loss(("bravo",)), (VMFate("db1", "bravo", Fate.LOST, reason="banned"),))
    for audit, said in (
        (Audit((LossReport(Loss(("alpha",))),)), "✔ N+1 OK"),
        (Audit((report,)), "⚠ cannot afford to lose bravo: db1"),
    ):
        assert said in await shown(make_cluster(), width, audit)


async def test_the_time_and_the_age_of_a_silence_go_on_without_a_new_state(tmp_path) -> None:
    now = NOW
    app = VmferryApp(SimulatedBackend(3, 6, 1, 0), Journal(tmp_path), clock=lambda: now)
    async with app.run_test(size=(100, 24)) as pilot:
        operator = Operator(app, pilot, app.backend)
        operator.step_s = 0.0
        await operator.until_sees("quorum")
        await operator.press("p")
        silence = StaleSource("libvirt", "alpha", NOW - 5, "no answer")
        line = operator.main.query_one(StatusLine)
        line.cluster = replace(with_nodes(UP, UP, UP), stale=(silence,))
        await operator.until_sees("(5 s)")
        now += 2
        await operator.until_sees("(7 s)")
        await operator.until(lambda: operator.lines()[0].rstrip().endswith(clock_text(now)), "time")


@pytest.mark.parametrize(
    ("setting", "words"),
    [({"fencing_enabled": False}, "fencing is off"), ({"maintenance": True}, "maintenance")],
)
async def test_a_setting_that_is_the_worst_problem_is_named_once(setting, words):
    cluster = replace(make_cluster(vm()), quorum=True, dc="alpha", **setting)
    app = App()
    async with app.run_test(size=(200, 8)) as pilot:
        await app.mount(line := StatusLine("prod", clock=lambda: NOW))
        line.cluster, line.health = cluster, judge_health(cluster, HealthInputs())
        await pilot.pause()
        assert words in line.health.worst.text
        assert screen_text.text(app).count(words) == 1


@pytest.mark.parametrize(
    ("third", "said"), [(UP, "⚠ no node may fail  "), (OFFLINE, "⚠ no other node may fail  ")]
)
async def test_the_next_loss_is_not_mistaken_for_a_failover_that_has_failed(third, said) -> None:
    fates = (VMFate("a-database-with-a-long-name", "bravo", Fate.LOST),)
    audit = Audit(tuple(LossReport(Loss((name,)), fates) for name in ("alpha", "bravo")))
    text = await shown(with_nodes(UP, UP, third), 72, audit)
    assert said in text and "…" not in text
