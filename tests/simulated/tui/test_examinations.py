"""When the cluster is examined, and what the board shows meanwhile."""

from __future__ import annotations

import asyncio

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.errors import Unreachable
from backends.model.findings import ProbeResult
from backends.model.replace import replace
from support.app_operator import at_the_app
from support.app_scene import at_the_doctor, colleague_moves, tell, until_copying
from tui.session.audit import AuditService


@pytest.fixture(autouse=True)
def without_audit(monkeypatch: pytest.MonkeyPatch) -> None:
    """It reads the configuration as well, which is counted here."""
    monkeypatch.setattr(AuditService, "begin", lambda _: None)


class Silent(SimulatedBackend):
    """Its configuration cannot be read until it is forgiven."""

    forgiven = False

    async def configuration(self) -> bytes:
        if not self.forgiven:
            raise Unreachable("no answer to [cibadmin]", where="alpha", fix="look at alpha")
        return await super().configuration()


class Slow(SimulatedBackend):
    """Examined only when it is let, and counts."""

    def __init__(self) -> None:
        super().__init__(3, 12, 1, 0, "calm")
        self.let = asyncio.Event()
        self.begun = 0

    async def configuration(self) -> bytes:
        self.begun += 1
        await self.let.wait()
        return await super().configuration()


class Buggy(SimulatedBackend):
    async def configuration(self) -> bytes:
        raise ZeroDivisionError("nobody thought of [this]")


async def test_a_report_of_another_configuration_says_so_and_is_renewed(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await at_the_doctor(operator)
        tell(operator, "crm_resource", "--ban", "--resource", "web1", "--node", "charlie")
        await operator.until_sees("⚠ the configuration changed at")
        assert not operator.sees("leftover constraints")
        await operator.press("r")
        await operator.until_sees("leftover constraints")
        assert operator.sees(": 1 new")
        assert not operator.sees("configuration changed at")
        await operator.press("1")
        tell(operator, "crm_resource", "--clear", "--resource", "web1")
        await operator.until(
            lambda: operator.controller.doctor.examination.stale_since is not None,
            "noticed on the board",
        )
        seen_at = operator.controller.doctor.clock()
        operator.controller.doctor.clock = lambda: seen_at + 3600  # the doctor has rested
        await operator.open("doctor")
        await operator.until(
            lambda: operator.sees("examined") and not operator.sees("leftover"), "renewed"
        )


async def test_one_examination_at_a_time_and_one_more_when_asked_meanwhile(
    journal: Journal,
) -> None:
    backend = Slow()
    async with at_the_app(backend, journal) as operator:
        await operator.until(lambda: backend.begun == 1, "begun by itself")
        await operator.press("3", "tab", "r", "r", "r")
        await operator.until_sees("examining …")
        assert backend.begun == 1
        backend.let.set()
        await operator.until_sees("examined")
        await operator.until(lambda: backend.begun == 2, "once more")
        await operator.pilot.pause()
        assert backend.begun == 2


async def test_who_relies_on_an_old_report_has_the_cluster_examined_again(journal: Journal) -> None:
    backend = Slow()
    backend.let.set()
    async with at_the_app(backend, journal) as operator:
        await operator.until(lambda: operator.controller.doctor.report is not None, "examined")
        await operator.pick_up("web1")
        await operator.press("escape", "3", "tab", "1")
        assert backend.begun == 1, "what is fresh is relied on"
        started_at = operator.controller.doctor.clock()
        operator.controller.doctor.clock = lambda: started_at + 3600
        await operator.pick_up("web1")
        await operator.until(lambda: backend.begun == 2, "again, for the VM in hand")
        await operator.press("escape")
        doctor = operator.controller.doctor
        await operator.until(lambda: doctor.examination.running_since is None, "examined")
        operator.controller.doctor.clock = lambda: started_at + 7200
        backend.let.clear()
        await operator.open("doctor")
        await operator.until(lambda: backend.begun == 3, "again, for the view")
        await operator.press("1", "3", "tab")
        backend.let.set()
        await operator.until_sees("examined")
        assert backend.begun == 3, "who comes meanwhile waits for that one"


async def test_an_examination_that_failed_says_why_and_can_be_tried_again(
    journal: Journal,
) -> None:
    backend = Silent(3, 12, 1, 0, "unfit")
    async with at_the_app(backend, journal) as operator:
        await operator.open("doctor")
        await operator.until_sees("✖ not examined: alpha: no answer to [cibadmin]")
        assert operator.sees("look at alpha")
        backend.forgiven = True
        await operator.press("r")
        await operator.until_sees("6 errors, 5 warnings")
        assert not operator.sees("not examined")


async def test_a_bug_in_an_examination_does_not_look_like_one_that_goes_on(
    journal: Journal,
) -> None:
    async with at_the_app(Buggy(3, 12, 1, 0, "calm"), journal) as operator:
        await operator.until_sees("nobody thought of [this]")
        await operator.open("doctor")
        await operator.until_sees("✖ not examined: a bug in vmferry")


async def test_a_libvirt_that_comes_and_goes_is_not_examined_each_time(
    journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tui.session.doctor.AFTER_RETURN_S", 3600.0)
    backend = Slow()
    backend.let.set()
    backend.world.stop_libvirt("charlie")
    async with at_the_app(backend, journal) as operator:
        doctor = operator.controller.doctor

        def rests() -> bool:
            return doctor.report is not None and doctor.examination.running_since is None

        async def shown(state: str) -> None:
            await operator.until(
                lambda: operator.main.cluster.node("charlie").hypervisor.state == state, state
            )

        await operator.until(rests, "examined")
        backend.world.start_libvirt("charlie")
        await operator.until(lambda: backend.begun == 2 and rests(), "examined at once")
        backend.world.stop_libvirt("charlie")
        await shown("down")
        doctor.examine()
        await operator.until(lambda: backend.begun == 3 and rests(), "examined on request")
        backend.world.start_libvirt("charlie")
        await shown("up")
        await operator.open("doctor")
        await operator.until_sees("examined")
        assert any("will be examined again" in each.seen for each in doctor.report.findings)
        assert backend.begun == 3


async def until_examined(operator):
    doctor = operator.controller.doctor
    await operator.until(
        lambda: doctor.report and doctor.examination.running_since is None, "examined", step_s=0
    )


async def test_a_node_that_returns_is_examined_once_it_has_joined(backend, journal):
    backend.world.kill("charlie")
    backend.world.advance(60)
    async with at_the_app(backend, journal) as operator:
        doctor = operator.controller.doctor
        await until_examined(operator)
        backend.world.boot("charlie")
        await operator.until(
            lambda: backend.cluster.node("charlie").state == "pending", "joining", step_s=0.1
        )
        await asyncio.sleep(10)  # The cluster stands still meanwhile.
        await until_examined(operator)
        assert doctor.report.unchecked.findings
        await operator.until(lambda: not doctor.report.unchecked.findings, "examined again")


@pytest.mark.parametrize("is_blocked", [False, True])
async def test_a_plan_during_a_migration_warns_only_of_ports_known_to_be_blocked(
    backend, journal, monkeypatch, is_blocked
):
    examine = backend.examine

    async def behind_a_firewall(probes):
        answers = dict(await examine(probes))
        for node, facts in answers.items():
            ports = [name for name in facts.outputs if name.startswith("migration port ")]
            blocked = dict.fromkeys(ports, ProbeResult(1, "", "No route to host"))
            answers[node] = replace(facts, outputs={**facts.outputs, **blocked})
        return answers

    if is_blocked:
        monkeypatch.setattr(backend, "examine", behind_a_firewall)
    async with at_the_app(backend, journal) as operator:
        await until_examined(operator)
        colleague_moves(operator, "web2", "charlie")
        await until_copying(operator, "web2")
        operator.controller.doctor.examine()
        await until_examined(operator)
        await operator.pick_up("web1")
        await operator.press("right", "enter")
        await operator.until_sees("Cancel", step_s=0)
        assert operator.sees("migration ports") == is_blocked


async def test_the_health_tab_does_not_count_the_doctors_warnings(backend, journal):
    async with at_the_app(backend, journal) as operator:
        await at_the_doctor(operator)
        await operator.until_sees("Doctor(")
        assert not operator.sees("Health(")


async def test_a_guest_that_moves_during_an_examination_is_examined_again(
    backend, journal, monkeypatch
):
    examine, moved = backend.examine, asyncio.Event()

    async def examine_after_the_move(probes):
        if any("domains" in (each.name for each in asked) for asked in probes.values()):
            await moved.wait()
        return await examine(probes)

    monkeypatch.setattr(backend, "examine", examine_after_the_move)
    async with at_the_app(backend, journal) as operator:
        doctor = operator.controller.doctor
        await operator.until(lambda: doctor.examination.running_since is not None, "examining")
        colleague_moves(operator, "web2", "charlie")
        await operator.until(lambda: backend.cluster.vm("web2").node == "charlie", "moved")
        moved.set()
        await operator.until(lambda: doctor.examination.before is not None, "examined twice")
        assert not doctor.report.unchecked.findings
