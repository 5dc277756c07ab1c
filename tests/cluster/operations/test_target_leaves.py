"""The target leaves the cluster cleanly while a guest is copied to it."""

from __future__ import annotations

import asyncio

from backends.journal.store import Journal
from lab import Lab
from lab.pace import held
from support.engine.acting import copied, moving
from support.engine.aftermath import Aftermath
from support.engine.fixtures import Connect
from support.workflow_helpers import failure_of, found


async def test_pacemaker_is_stopped_on_the_target(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    """Else the guest arrives where Pacemaker no longer looks, and is started elsewhere as well."""
    async with connect("alpha") as backend, moving(backend, "web1", "charlie", journal) as task:
        with held(lab, "web1"):
            await copied(backend, "web1")
            await asyncio.to_thread(lab.stop_pacemaker, "charlie")
        ending = (await failure_of(task)).ending
        assert ending.startswith("charlie ") and ending.endswith("web1 is still running on alpha.")
        assert not found(backend, "web1").maintenance
        lab.start_pacemaker("charlie")
    assert not list(journal.interrupted())
    aftermath.check()
