"""On a real cluster: see a VM, drag it to another node, watch it migrate. The guest keeps
running."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from textual.pilot import Pilot

from backends.clusters.live.backend import LiveBackend
from backends.journal.store import Journal
from backends.model.cluster import Cluster
from lab import Lab
from lab.pace import hurried, slowed
from support import screen_text
from support.waiting import until
from tui.app import VmferryApp

Connect = Callable[..., LiveBackend]


@asynccontextmanager
async def board(
    backend: LiveBackend, directory: Path
) -> AsyncIterator[tuple[VmferryApp, Pilot[None]]]:
    """The real app on the real cluster, up to its first picture."""
    app = VmferryApp(backend, Journal(directory))
    async with app.run_test(size=(120, 40)) as pilot:
        await screen_text.shows(app, r"● web1", "web1 on the board")
        yield app, pilot
        app.exit()
        await until(lambda: not app.is_running, "the app to leave")


async def follow_to_the_end(
    app: VmferryApp, backend: LiveBackend, vm: str, target: str
) -> tuple[list[Cluster], list[int]]:
    """Watch the screen and the cluster until the VM has settled on its target, unconstrained."""
    seen: list[Cluster] = []
    drawn: list[int] = []

    def arrived() -> bool:
        cluster = backend.cluster
        if not seen or seen[-1] is not cluster:
            seen.append(cluster)
        for line in screen_text.lines(app):
            if f"{vm} → {target}" in line:
                drawn.extend(screen_text.percentages(line.partition(f"{vm} →")[2]))
        known = cluster.vm(vm)
        return (
            known is not None
            and known.nodes == (target,)
            and not known.constraints
            and cluster.migration(vm) is None
        )

    await until(arrived, f"{vm} on {target}")
    await until(lambda: not app.screen.controller.runner.under_way, "the closing check")
    return seen, drawn


def assert_rose(drawn: list[int]) -> None:
    different = [n for index, n in enumerate(drawn) if index == 0 or n != drawn[index - 1]]
    assert len(different) >= 5, f"only {different} was drawn"
    assert different[0] < 50 < max(different)


def assert_same_guest(lab: Lab, vm: str, boot_id: str, ticks: int) -> None:
    after = lab.wait_guest(vm, after_ticks=ticks + 2)
    assert after.boot_id == boot_id, "the guest was rebooted"
    assert after.ticks > ticks


@pytest.mark.short
async def test_a_vm_is_dragged_to_another_node_with_the_mouse(
    settled_lab: Lab, connect: Connect, tmp_path: Path
) -> None:
    before = settled_lab.guest("web1")
    backend = connect()
    async with board(backend, tmp_path) as (app, pilot):
        await screen_text.shows(app, r"● web1", "the card")
        # What stands above the board while libvirt is slow to answer would move it meanwhile.
        await until(lambda: not backend.cluster.stale, "all answer")
        await until(
            lambda: screen_text.place(app, "unreachable") is None, "and nothing else is said"
        )
        calm = 0
        while calm < 16:  # a libvirt that has just been started may fall silent once more
            calm = 0 if backend.cluster.stale else calm + 1
            await asyncio.sleep(0.5)
        card = await screen_text.shows(app, r"● web1", "the card")
        column = await screen_text.shows(app, r"● bravo", "the column of bravo")
        target = (column[0] + 4, card[1] + 3)
        assert await pilot.mouse_down(offset=card)
        await pilot.hover(offset=(card[0] + 4, card[1] + 1))
        await pilot.hover(offset=target)
        await screen_text.shows(app, r"LIVE", "the verdict, while it is carried")
        await pilot.mouse_up(offset=target)
        await screen_text.shows(app, "d Details", "the plan")
        assert all(not sent.writes for sent in backend.commands.sent), (
            "sent before it was confirmed"
        )
        with slowed(settled_lab, "web1"):
            await pilot.press("enter")
            states, drawn = await follow_to_the_end(app, backend, "web1", "bravo")
    assert_rose(drawn)
    moved = [m for cluster in states if (m := cluster.migration("web1"))]
    assert {(m.source, m.target) for m in moved} == {("alpha", "bravo")}
    assert any(m.remaining_bytes and m.rate_bytes_per_s and m.iteration for m in moved)
    assert_same_guest(settled_lab, "web1", before.boot_id, before.ticks)
    assert "cli-" not in settled_lab.run("alpha", "cibadmin", "-Q", "-o", "constraints")


@pytest.mark.variant
async def test_the_same_with_the_keyboard(
    settled_lab: Lab, connect: Connect, tmp_path: Path
) -> None:
    before = settled_lab.guest("web2")
    backend = connect()
    async with board(backend, tmp_path) as (app, pilot):
        await pilot.press("slash", *"web2", "enter")
        await until(lambda: screen_text.place(app, r"● web1") is None, "the filter")
        await pilot.press("m", *"char")
        await screen_text.shows(app, r"LIVE", "the verdict")
        await pilot.press("enter")
        await screen_text.shows(app, "d Details", "the plan")
        with slowed(settled_lab, "web2"):
            await pilot.press("enter")
            await screen_text.shows(app, r"web2 → charlie.*\d%", "its progress")
        with hurried(settled_lab):
            await follow_to_the_end(app, backend, "web2", "charlie")
    assert_same_guest(settled_lab, "web2", before.boot_id, before.ticks)
    assert "cli-" not in settled_lab.run("alpha", "cibadmin", "-Q", "-o", "constraints")


@pytest.mark.variant
async def test_a_vm_that_would_reboot_says_so_and_a_plain_enter_does_not_move_it(
    settled_lab: Lab, connect: Connect, tmp_path: Path
) -> None:
    backend = connect()
    async with board(backend, tmp_path) as (app, pilot):
        await pilot.press("slash", *"db1", "enter")
        await until(lambda: screen_text.place(app, r"● web1") is None, "the filter")
        await pilot.press("m", *"alpha")
        await screen_text.shows(app, r"REBOOT", "the verdict, before it is dropped")
        await screen_text.shows(app, r"allow-migrate", "the reason")
        await pilot.press("enter")
        await screen_text.shows(app, "Ctrl-D Details", "the plan")
        await pilot.press("enter", "enter")
        await pilot.press("escape")
        await until(lambda: screen_text.place(app, "Ctrl-D Details") is None, "the plan closed")
        assert all(not sent.writes for sent in backend.commands.sent)
    vm = backend.cluster.vm("db1")
    assert vm is not None and vm.node == "bravo"
    assert "cli-" not in settled_lab.run("alpha", "cibadmin", "-Q", "-o", "constraints")
