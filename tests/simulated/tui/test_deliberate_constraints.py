"""A move of a VM with deliberate constraints names them, and offers to keep them."""

from __future__ import annotations

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.cluster import ConstraintKind, Operation
from support.app_operator import Operator, at_the_app
from support.app_scene import vm_of, writes
from support.workflow_helpers import outline

KEPT_FROM = ("delta", "echo")
MOVE = "move web1 charlie"


async def placed(backend: SimulatedBackend) -> None:
    """On bravo, which it prefers; kept from two nodes where it never was."""
    world = backend.world
    for node in KEPT_FROM:
        world.execute(("crm_resource", "--ban", "--resource", "web1", "--node", node))
        probe = Operation(node, "monitor", 1, 7, 0, world.state.now)
        world.state.guests["web1"].history[node, "last"] = probe
    world.execute(("crm_resource", "--move", "--resource", "web1", "--node", "bravo"))
    await backend.advance(120)


def preferred(operator: Operator) -> list[str | None]:
    constraints = vm_of(operator, "web1").constraints
    return [c.node for c in constraints if c.kind is ConstraintKind.PREFER]


def banned(operator: Operator) -> set[str | None]:
    constraints = vm_of(operator, "web1").constraints
    return {c.node for c in constraints if c.kind is ConstraintKind.BAN}


async def proposed(operator: Operator) -> None:
    await operator.until(lambda: vm_of(operator, "web1").node == "bravo", "placed")
    await operator.drag("web1", "charlie")
    await operator.until_sees("[ ] k  keep")
    assert operator.sees("cli-prefer-web1 seems to be intentional")


async def there(operator: Operator) -> None:
    await operator.until(
        lambda: (
            vm_of(operator, "web1").nodes == ("charlie",)
            and not operator.controller.runner.under_way
        ),
        "arrived",
    )


async def test_what_is_to_be_kept_names_the_new_node_and_stays(journal: Journal) -> None:
    backend = SimulatedBackend(nodes=5, vms=12, seed=1, speed=0, scenario="calm")
    async with at_the_app(backend, journal, size=(120, 50)) as operator:
        await placed(backend)
        await proposed(operator)
        await operator.press("k", "d")
        await operator.until_sees("[x] k  keep")
        await operator.until_sees("cli-prefer-web1 will point to charlie")
        assert not writes(operator)
        await operator.press("enter")
        await there(operator)
        assert outline(writes(operator)) == [MOVE]
        assert (preferred(operator), banned(operator)) == (["charlie"], set(KEPT_FROM))


async def test_by_default_the_preference_goes_and_the_bans_stay(journal: Journal) -> None:
    backend = SimulatedBackend(nodes=5, vms=12, seed=1, speed=0, scenario="calm")
    async with at_the_app(backend, journal, size=(120, 50)) as operator:
        await placed(backend)
        await proposed(operator)
        await operator.press("enter")
        await there(operator)
        assert outline(writes(operator)) == [
            MOVE,
            "clear web1",
        ]
        assert (preferred(operator), banned(operator)) == ([], set(KEPT_FROM))


async def test_nothing_is_offered_to_be_kept_where_nothing_is_on_purpose(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.drag("web1", "bravo")
        await operator.until_sees("d Details")
        assert not operator.sees("[ ]"), "a routine move has no checkbox"
        await operator.press("d")
        await operator.until_sees("What will happen")
        assert not operator.sees("[ ]")


async def test_a_dropped_vm_that_would_return_stays_by_default(backend, journal) -> None:
    backend.world.guest("web1").preferences["alpha"] = 500
    backend.world.state.configured()
    async with at_the_app(backend, journal) as operator:
        await operator.drag("web1", "charlie")
        await operator.until_sees("[x] k  keep")
        await operator.press("k")
        await operator.until_sees("WILL RETURN")
        await operator.press("k")
        await operator.until_sees("would undo this move")
        await operator.press("enter")
        await there(operator)
        assert preferred(operator) == ["charlie"]


async def test_of_several_dropped_vms_only_one_that_would_return_is_pinned(backend, journal):
    backend.world.guest("web1").preferences["alpha"] = 500
    backend.world.state.configured()
    async with at_the_app(backend, journal) as operator:
        for vm in ("cache", "web1"):
            operator.board.select(vm)
            await operator.press("x")
        await operator.drag("web1", "charlie")
        await operator.until_sees("would undo this move of web1,")
        await operator.press("enter")
        await there(operator)
        await operator.until(lambda: not operator.controller.runner.under_way, "ended")
        other = backend.cluster.vm("cache")
        assert (preferred(operator), other.node, other.constraints) == (["charlie"], "charlie", ())
