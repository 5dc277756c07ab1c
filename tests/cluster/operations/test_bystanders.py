"""No operation ends a guest that its plan does not name. The witnesses are those of the search:
boot ids, and every stop that the scheduler has ordered, even one that the guest escaped."""

import asyncio

import pytest

from backends.journal.store import Journal
from backends.operations.supervising.rescue.mode import RescueMode
from lab import Lab
from lab.pace import ENDLESS_MIB_PER_S, UNLIMITED_MIB_PER_S, set_speed, slowed
from search.oracle import find_faults, observe
from search.trial import Script, replay
from support.engine.acting import copied, foreign_move, modify, rescue
from support.engine.aftermath import Aftermath
from support.engine.fixtures import Connect
from support.waiting import until
from support.workflow_helpers import found

pytestmark = pytest.mark.lab
TIED = "colocation db1 web2 INFINITY, order db1 web2, colocation web1 app1 INFINITY"


def variant(script: str, codes: list[int], name: str):
    return pytest.param(script, codes, id=name, marks=pytest.mark.variant)


@pytest.mark.parametrize(
    ("script", "codes"),
    [
        pytest.param(
            f"3 | {TIED} | refresh db1, hand fail db1 bravo, cleanup db1, "
            "hand slow-move web1 charlie, abort web1",
            [0, 0, 0],
            id="without history",
        ),
        pytest.param(
            "2 | colocation web1 web2 INFINITY "
            "| failing web2 migrate web1 bravo, failing web1 migrate web1 bravo",
            [1, 1],
            id="either copy of two colocated VMs fails",
        ),
        variant(
            "2 | order web1 web2, live db1 | failing web1 evacuate alpha",
            [1],
            "two ordered VMs are evacuated",
        ),
        variant(
            "2 | | migrate web2 bravo, hand fail web2 bravo, cleanup web2",
            [0, 0],
            "after a migration",
        ),
        variant(
            "2 | set order app1 web2 db1, clone web1 db1, utilization utilization 5, stickiness 0 "
            "| refresh web2, refresh storage",
            [0, 0],
            "orders and utilization",
        ),
        variant(
            "2 | ping db1 web1, preference db1 bravo 200 | stop ping, hand standby bravo, "
            "unstandby bravo, unstandby bravo --allow-reboot, stop ping --allow-reboot",
            [4, 4, 0, 0],
            "attributes of agents",
        ),
        variant(
            "2 | colocation web1 app1 -INFINITY, preference app1 alpha -INFINITY "
            "| hand standby alpha, hand move web1 bravo, unstandby alpha --allow-reboot, "
            "evacuate bravo --allow-reboot",
            [0, 0],
            "a VM starts on the node that is being emptied",
        ),
        variant(
            "2 | colocation web2 db1 -INFINITY, order web1 db1, preference app1 bravo 200 "
            "| hand move web2 bravo, clear web2, "
            "raced web2 migrate web2 alpha & abort web2 --allow-reboot",
            [0, 1],
            "a VM that has made room waits for its start",
        ),
        variant(
            "2 | colocation db1 web1 INFINITY | failing web1 migrate web1 alpha --allow-reboot",
            [1],
            "a failed copy is tied to a VM that was restarted",
        ),
    ],
)
def test_bystanders_keep_running_or_are_named(script: str, codes: list[int]) -> None:
    result = replay(Script.parse(script), with_witness=False)
    assert (result.faults, result.warned) == ([], 0), [each.evidence for each in result.faults]
    assert [code for _, code, _ in result.operations] == codes, result.operations


@pytest.mark.variant
@pytest.mark.parametrize("mode", [RescueMode.ABORT, RescueMode.GUARD, RescueMode.RECOVER])
async def test_a_rescue_spares_the_vm_that_migrates_along(
    mode: RescueMode, lab: Lab, connect: Connect, aftermath: Aftermath, journal: Journal
) -> None:
    tie = '<rsc_colocation id="tie" rsc="web1" with-rsc="web2" score="INFINITY"/>'
    modify(lab, f"<constraints>{tie}</constraints>")
    modify(lab, '<op id="web2-migrate_to" on-fail="block"/>')
    aftermath.begin()
    before = observe(lab)
    async with connect() as backend:
        with slowed(lab, "web1", "web2"):
            foreign_move(lab, "web2", "bravo")
            await copied(backend, "web1")
            await copied(backend, "web2")
        set_speed(lab, ENDLESS_MIB_PER_S, ["web1", "web2"])
        if mode is RescueMode.RECOVER:
            lab.run("alpha", "virsh", "domjobabort", found(backend, "web2").domain)
            await until(lambda: found(backend, "web2").failed, "the failure")
        task = asyncio.create_task(rescue(backend, "web2", mode, journal))
        await until(lambda: task.done() or found(backend, "web1").maintenance, "the hold")
        set_speed(lab, UNLIMITED_MIB_PER_S, ["web1", *["web2"] * (mode is RescueMode.GUARD)])
        await task
        assert found(backend, "web1").node == found(backend, "web2").node
    aftermath.check()
    assert [*find_faults(before, observe(lab), mode, ())] == []
