"""Actions on the board with a real cluster: no guest is restarted, and nothing is left behind."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from textual.pilot import Pilot

from backends.clusters.live.backend import LiveBackend
from backends.journal.store import Journal
from backends.model.cluster import Phase
from backends.model.timeline import Severity
from lab import Lab
from lab.pace import held, hurried
from support import screen_text
from support.engine.acting import modify
from support.engine.aftermath import Aftermath
from support.engine.tally import Tally
from support.waiting import until
from tui.app import VmferryApp

Connect = Callable[..., LiveBackend]
BOTH = ("web1", "web2")
TIMEOUT_S = 80
"""Long enough to guard a copy that is held, on a busy machine."""


class Operator:
    """Somebody who reads the screen, presses keys, and clicks on what is to be selected."""

    def __init__(self, app: VmferryApp, pilot: Pilot[None], backend: LiveBackend) -> None:
        self.app = app
        self.backend = backend
        self.press = pilot.press
        self._pilot = pilot

    async def sees(self, pattern: str) -> tuple[int, int]:
        return await screen_text.shows(self.app, pattern, f"{pattern!r} on the screen")

    async def select(self, name: str) -> None:
        """The card of a VM, or the head of a node."""
        await self._pilot.click(offset=await self.sees(rf"[●➜◐] {name}\b"))

    async def drop(self, hand: str, node: str) -> None:
        """What is selected or marked, on a node; `hand`: how the board calls it."""
        await until(lambda: not self.backend.cluster.stale, "all answer")
        await self.press("m", *node)
        await self.sees(rf"{hand} → {node} .*LIVE")
        await self.press("enter")

    async def confirm(self, *patterns: str) -> None:
        """With Enter, when all of this can be read in the dialog."""
        for pattern in patterns:
            await self.sees(pattern)
        dialog = self.app.screen
        await until(lambda: bool(dialog.query("#confirm:focus")), "a way to confirm")
        await until(lambda: dialog.query_one("#confirm").drawn_at, "its button drawn")
        await self.press("enter")
        await until(lambda: self.app.screen is not dialog, "the dialog closed")

    async def copying(self, *vms: str) -> None:
        """All of them at the same moment."""

        def copied() -> bool:
            known = self.backend.cluster.migrations
            return {m.vm for m in known if m.phase is Phase.COPYING and m.percent} >= set(vms)

        await until(copied, f"{' and '.join(vms)} being copied")


@asynccontextmanager
async def at_the_board(backend: LiveBackend, journal: Journal) -> AsyncIterator[Operator]:
    app = VmferryApp(backend, journal)
    async with app.run_test(size=(120, 70), notifications=True) as pilot:
        operator = Operator(app, pilot, backend)
        await operator.sees(r"● web1")
        yield operator
        app.exit()
        await until(lambda: not app.is_running, "the app to leave")


@pytest.fixture
def journal(tmp_path: Path) -> Journal:
    return Journal(tmp_path / "acts")


async def test_a_copy_is_aborted_another_guarded_and_a_leftover_cleared(
    settled_lab: Lab, connect: Connect, journal: Journal, tally: Tally
) -> None:
    lab = settled_lab
    modify(lab, f'<op id="web1-migrate_to" timeout="{TIMEOUT_S}s"/>')
    aftermath = Aftermath(lab, tally)
    async with at_the_board(connect(), journal) as operator:
        await operator.select("web2")
        await operator.drop("web2", "bravo")
        with held(lab, "web2"):
            await operator.confirm("Move web2 to bravo")
            await operator.copying("web2")
            await operator.sees(r"web2 → bravo +(\d+%|⚠)")
            await operator.press("a")
            await operator.confirm(
                "Abort the migration of web2", "The guest keeps running on alpha"
            )
            await operator.sees("Aborted. web2 is still running on alpha.")

        await operator.select("web1")
        await until(lambda: not operator.app.screen.controller.runner.under_way, "the move ended")
        with held(lab, "web1"):  # a colleague's move: vmferry would abort its own in time
            lab.run("bravo", "crm_resource", "--move", "--resource", "web1", "--node", "charlie")
            await operator.copying("web1")
            await operator.sees(r"⚠ (late|stalled|REBOOT in)")
            operator.app.screen.action_start("guard")
            await operator.confirm("puts web1 into maintenance mode")
            await operator.sees("web1 is on alpha; its guest was not restarted")

        lab.run("bravo", "crm_resource", "--ban", "--resource", "app1", "--node", "alpha")
        await operator.sees(r"● app1 .*⚑")
        await operator.select("app1")
        await operator.press("c")
        await operator.confirm("cli-ban-app1-on-alpha", "nothing will be stopped or moved")
        await operator.sees("app1 no longer has a ban or a preference")

        await operator.press("4")
        # On a busy machine, late answers of libvirt would push these off the screen.
        await operator.press("slash", *"web", "enter")
        await operator.sees("migrate_to of web1 failed on alpha")
        log = operator.app.screen.controller.session_events.log
        text = "the move was cancelled: web2 is running on alpha"
        await until(
            lambda: any(text in e.text and e.severity is Severity.NEUTRAL for e in log.events), text
        )
        stopped = re.compile(r"web\d is stopped")
        assert not any(stopped.search(each.text) for each in log.events), "they ran throughout"
    assert not list(journal.interrupted())
    aftermath.check()


@pytest.mark.variant
async def test_two_go_side_by_side_a_node_is_emptied_and_its_vms_come_home(
    settled_lab: Lab, connect: Connect, journal: Journal, tally: Tally
) -> None:
    lab = settled_lab
    aftermath = Aftermath(lab, tally)
    seeded = lab.cluster.configuration()
    async with at_the_board(connect(), journal) as operator:
        for vm in BOTH:
            await operator.select(vm)
            await operator.press("x")
        await operator.drop("2 VMs", "charlie")
        await operator.sees("Leave out")
        await operator.press("d")
        with held(lab, *BOTH):
            await operator.confirm("protected by on-fail=block")
            await operator.press("t")
            await operator.sees("2 running, 0 waiting")
            await operator.copying(*BOTH)
        with hurried(lab):
            await operator.sees("✔ finished.*2 of 2 done")
        await until(lambda: not operator.app.screen.controller.runner.under_way, "the end")

        await operator.press("1")
        await operator.select("charlie")
        await operator.press("e")
        with hurried(lab):
            await operator.confirm("3 VMs on charlie", "3 VMs move live")
            await operator.sees("charlie is in standby and empty")
        assert "charlie" not in lab.cluster.placement().values()

        await operator.select("charlie")
        await operator.press("b")
        await operator.confirm("Take charlie out of standby", "Pacemaker will start")
        await operator.sees("b Move VMs back")
        await operator.press("b")
        with hurried(lab):
            home = ("app1", *BOTH)
            await operator.confirm(*(rf"{vm} +\w+ → charlie" for vm in home))
            await operator.press("t")
            await operator.sees("✔ finished.*3 of 3 done")
        await until(lambda: not operator.app.screen.controller.runner.under_way, "the end")
        assert {vm: lab.where(vm) for vm in home} == dict.fromkeys(home, "charlie")
    assert not list(journal.interrupted())
    for section in ("resources", "nodes"):  # on-fail=block stays, and so does standby=off
        text = seeded[section]
        lab.cluster.ask("cibadmin", "--replace", "--scope", section, "--xml-pipe", stdin=text)
    aftermath.check()
