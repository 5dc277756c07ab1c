"""The view of all resources: rows lead to VMs, and actions work on what is no VM."""

from __future__ import annotations

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from support.app_operator import Operator, at_the_app
from widgets.tables.resources import ResourceTable


async def select(operator: Operator, name: str) -> None:
    await operator.open("resources")
    await operator.until_sees("└ with api")
    operator.app.query_one(ResourceTable).select(f"resource {name}")
    await operator.pilot.pause()


async def test_enter_goes_to_a_vm_and_tells_all_of_another_resource(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal, size=(140, 60)) as operator:
        await select(operator, "shared-storage")
        await operator.press("enter")
        await operator.until_sees("shared-storage-mount: running")
        await operator.press("escape")
        await select(operator, "mail")
        await operator.press("enter")
        assert operator.main.switcher.current_name == "board"
        assert operator.main.selection.vm == "mail"


async def test_maintenance_of_a_clone_has_the_same_plan_as_that_of_a_vm(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal, size=(140, 60)) as operator:
        await select(operator, "shared-storage")
        await operator.press("H")
        await operator.until_sees("nothing will be stopped or moved")
        await operator.press("enter")
        await operator.until_sees("in maintenance mode")
        clone = backend.cluster.resource("shared-storage")
        assert clone is not None and clone.maintenance


async def test_a_changed_option_says_its_default_and_its_meaning(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal, size=(160, 60)) as operator:
        await operator.open("resources")
        await operator.until_sees("default -1")
        assert operator.sees("How many VMs migrate")


async def test_the_view_asks_no_node_for_anything(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal, size=(140, 60)) as operator:
        await operator.until_sees("N+1 OK")
        before = [sent.command for sent in backend.commands.sent]
        await select(operator, "mail")
        assert [sent.command for sent in backend.commands.sent] == before
