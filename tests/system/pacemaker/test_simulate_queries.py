"""What a live cluster asks the scheduler, and on which nodes."""

from __future__ import annotations

import asyncio
import os
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from backends.aio.race import cancel
from backends.backend import CommandResult
from backends.clusters.live.queries import Queries
from backends.clusters.ssh.local import LocalHost
from backends.command_log import CommandLog
from backends.model.audit import NO_LOSS, Loss, PlannedMoves
from backends.model.commands import constraint_commands
from backends.model.errors import Unreachable
from backends.model.plan import Prediction
from backends.pacemaker.scheduler import moves
from support.pacemaker.cibs import cib, history, nvpairs, op, vm
from support.waiting import until

NAMES = [f"vm{number}" for number in range(50)]
NODES = ("alpha", "bravo", "charlie")
STICKY = nvpairs("meta_attributes", "sticky", {"resource-stickiness": "100"})


class ThisMachine:
    """A node whose commands run here."""

    def __init__(self, *, connected: bool = True, answers: bool = True) -> None:
        self.connected = connected
        self._answers = answers
        self.received: list[int] = []

    async def run(self, argv: Sequence[str], *, stdin: bytes, **_: Any) -> CommandResult:
        self.received.append(len(stdin))
        if not self._answers:
            raise Unreachable("the connection was lost")
        done = await asyncio.to_thread(subprocess.run, argv, input=stdin, capture_output=True)
        return CommandResult(done.returncode, done.stdout, done.stderr)


def fifty(**more: str) -> bytes:
    """VMs on alpha."""
    status = history(1, "alpha", **{name: [op(name, "start", 5)] for name in NAMES})
    for number, node in ((2, "bravo"), (3, "charlie")):
        status += history(number, node, **{name: [op(name, "monitor", 4, rc=7)] for name in NAMES})
    resources = "".join(vm(name, {"allow-migrate": "true"}) for name in NAMES)
    return cib(resources, status=status, nodes=NODES, **more)


def queries(text: bytes, hosts: Mapping[str, Any], nodes: Sequence[str] = NODES) -> Queries:
    """Those of a cluster whose first node is the queried one."""

    async def active_host() -> Any:
        return hosts[nodes[0]]

    status = SimpleNamespace(nodes=[SimpleNamespace(name=name) for name in nodes])
    reading = SimpleNamespace(cib_text=text, status=status)
    client: Any = SimpleNamespace(active_host=active_host, reading=reading)
    pool: Any = SimpleNamespace(host=hosts.__getitem__)
    return Queries(pool, client)


def predicted(text: bytes, hosts: Mapping[str, ThisMachine]) -> list[Mapping[str, Prediction]]:
    """What came one after the other on moves of vm0 to the other nodes."""

    async def collect() -> list[Mapping[str, Prediction]]:
        coming = queries(text, hosts).predict_each(["vm0"], NODES[1:], ())
        return [some async for some in coming]

    return asyncio.run(collect())


@pytest.mark.usefixtures("tools")
class TestPredictions:
    def test_one_vm_is_asked_about_without_the_others(self) -> None:
        hosts = {name: ThisMachine() for name in NODES}
        (found,) = predicted(fifty(rsc_defaults=STICKY), hosts)
        assert [str(*each.moved) for each in found.values()] == [
            "migrate vm0 from alpha to bravo",
            "migrate vm0 from alpha to charlie",
        ]
        (received,) = hosts["alpha"].received
        assert received < 10_000
        assert not hosts["bravo"].received

    @pytest.mark.parametrize(
        "bravo", [{}, {"connected": False}, {"answers": False}], ids=["able", "away", "lost"]
    )
    def test_nodes_share_simulations_when_vms_influence_each_other(
        self, bravo: dict[str, bool], monkeypatch: pytest.MonkeyPatch
    ) -> None:
        """Without stickiness the scheduler spreads the VMs, and others move along."""
        monkeypatch.setattr(moves, "LITTLE_WORK_S", 0.1)
        hosts = {"alpha": ThisMachine(), "bravo": ThisMachine(**bravo), "charlie": ThisMachine()}
        found = predicted(fifty(), hosts)
        assert {node for some in found for node in some} == {"bravo", "charlie"}
        for some in found:
            for node, prediction in some.items():
                moved = [str(action) for action in prediction.moved]
                assert f"migrate vm0 from alpha to {node}" in moved
                assert len(moved) > 1
        assert min(hosts["alpha"].received) > 20_000
        assert bool(hosts["bravo"].received) is (bravo != {"connected": False})

    def test_several_vms_are_asked_about_at_once_as_if_each_moved_alone(self) -> None:
        hosts = {name: ThisMachine() for name in NODES}
        vms = ["vm0", "vm7", "vm9"]
        asked = queries(fifty(rsc_defaults=STICKY), hosts)
        found = asyncio.run(asked.predict_separately(vms, NODES[1:], ()))
        assert {vm: [str(*to.moved) for to in nodes.values()] for vm, nodes in found.items()} == {
            name: [f"migrate {name} from alpha to {node}" for node in NODES[1:]] for name in vms
        }
        assert len(hosts["alpha"].received) == 1

    def test_vms_that_may_influence_others_are_left_to_single_questions(self) -> None:
        hosts = {name: ThisMachine() for name in NODES}
        asked = queries(fifty(), hosts)
        assert not asyncio.run(asked.predict_separately(["vm0", "vm7"], NODES[1:], ()))

    @pytest.mark.parametrize(("name", "asked"), [("priority", 1), ("failure-timeout", 3)])
    async def test_an_answer_holds_until_the_cib_changes_unless_time_matters(self, name, asked):
        host = ThisMachine()
        scheduler = queries(
            fifty(rsc_defaults=nvpairs("meta_attributes", "m", {name: "9"})), {"alpha": host}
        )
        first, second = await asyncio.gather(scheduler.simulate(()), scheduler.simulate(()))
        assert first and first == second == await scheduler.simulate(())
        assert len(host.received) == asked
        scheduler._pacemaker_watcher.reading.cib_text = fifty(rsc_defaults=STICKY)
        assert await scheduler.simulate(()) == ()

    async def test_a_question_does_not_wait_for_the_same_one_on_a_node_that_hangs(self):
        asked = asyncio.Event()

        class Hung(ThisMachine):
            async def run(self, argv, **_):
                asked.set()
                await asyncio.Future()

        hosts = {"alpha": Hung()}
        scheduler = queries(fifty(rsc_defaults=STICKY), hosts)
        first = asyncio.create_task(scheduler.simulate(()))
        await asked.wait()
        hosts["alpha"] = ThisMachine()  # as when another node is queried from now on
        second = asyncio.create_task(scheduler.simulate(()))
        await until(second.done, "the answer of the other node")
        assert second.result() == ()
        await cancel(first)

    @pytest.mark.parametrize("defaults", [STICKY, ""], ids=["part", "whole"])
    async def test_a_prediction_is_asked_for_again_only_for_another_cib(self, defaults):
        host = ThisMachine()
        scheduler = queries(fifty(rsc_defaults=defaults), {"alpha": host})

        async def predict():
            return [some async for some in scheduler.predict_each(["vm0"], NODES[1:], ())]

        assert await predict() == await predict()
        assert len(host.received) == 1
        reading = scheduler._pacemaker_watcher.reading
        reading.cib_text = reading.cib_text.replace(b'value="true"', b'value="false"')
        [found] = await predict()
        assert "move vm0 from alpha to bravo" in map(str, found["bravo"].moved)


@pytest.mark.usefixtures("tools")
class TestOneCommandAnswersAsSeveralDo:
    async def compare(self, monkeypatch, ask):
        """Return the answer, and how many commands it takes if the work is not little."""
        one, several = ThisMachine(), ThisMachine()
        text = fifty(rsc_defaults=STICKY)
        answer = await ask(queries(text, dict.fromkeys(NODES, one)))
        monkeypatch.setattr(moves, "LITTLE_WORK_S", 0)
        assert answer == await ask(queries(text, dict.fromkeys(NODES, several)))
        assert len(one.received) == 1
        return answer, len(several.received)

    async def test_about_several_changes(self, monkeypatch):
        async def ask(scheduler):
            changes = [
                [constraint_commands.move("vm1", "bravo")],
                (),
                [constraint_commands.move("vm2", "charlie")],
            ]
            return *await scheduler.simulate_each(changes), await scheduler.simulate(())

        answers, asked = await self.compare(monkeypatch, ask)
        assert ([len(each) for each in answers], asked) == ([1, 0, 1, 0], 3)

    async def test_about_the_states_of_a_move(self, monkeypatch):
        steps = [[constraint_commands.move("vm1", "bravo")]]
        [[action]], asked = await self.compare(monkeypatch, lambda s: s.simulate_states(steps))
        assert (str(action), asked) == ("migrate vm1 from alpha to bravo", 4)

    async def test_about_losses_before_and_after_a_move(self, monkeypatch):
        losses = [Loss((name,), quorum=True) for name in NODES]
        planned = PlannedMoves({"vm1": "bravo"}, ())

        async def ask(scheduler):
            return await scheduler.compare_losses(losses, planned) or (
                await scheduler.simulate_losses(losses),
                await scheduler.simulate_losses(losses, planned),
            )

        (before, after), _ = await self.compare(monkeypatch, ask)
        assert before[losses[1]] != after[losses[1]]
        assert [*map(str, after[NO_LOSS])] == ["migrate vm1 from alpha to bravo"]


SLOW = """\
#!/bin/sh
echo "$$ $*" >>{record}
exec sleep 600
"""


async def test_the_first_node_comes_first_and_nothing_goes_on_once_nobody_waits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The VM was put down while the scheduler worked."""
    monkeypatch.setattr(moves, "LITTLE_WORK_S", 0)
    record = tmp_path / "record"
    tool = tmp_path / "crm_simulate"
    tool.write_text(SLOW.format(record=record))
    tool.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    host = LocalHost("alpha", CommandLog())
    coming = queries(fifty(), {"alpha": host}, ["alpha"]).predict_each(["vm0"], NODES[1:], ())
    first = asyncio.ensure_future(anext(coming))
    await until(lambda: record.exists() and record.read_text().endswith("\n"), "it works")
    first.cancel()
    with pytest.raises(asyncio.CancelledError):
        await first
    await coming.aclose()
    await host.close()
    (line,) = record.read_text().splitlines()
    number, *words = line.split()
    saved = Path(words[words.index("-O") + 1])
    await until(lambda: not Path("/proc", number).exists(), "its process has ended")
    await until(lambda: not saved.parent.exists(), "its files are gone")
