"""During an outage, the board leads with its cause, and shows nothing green beside it."""

from unittest.mock import AsyncMock

from backends.clusters.simulated import SimulatedBackend
from simulated.cli.test_present_outage import starting
from support.app_operator import Operator, at_the_app
from tui.app import VmferryApp


async def test_a_failed_fencing_leads_to_its_confirmation(journal):
    backend = SimulatedBackend(4, 24, 1, 0, "fencing-fails")
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        await operator.until_sees("fencing of delta FAILED: 6 VMs down since", step_s=2)
        await operator.until_sees("only then confirm the fencing (F)")
        await operator.press("3")
        await operator.until_sees("proxy-24 DOWN since")
        await operator.press("F")
        await operator.until_sees("ONLY CONFIRM THIS IF")


async def test_without_quorum_nothing_is_green_and_the_outage_is_dated(journal):
    backend = SimulatedBackend(4, 24, 1, 0, "quorum-loss")
    backend.world.advance(40)
    now = backend.world.state.now
    app = VmferryApp(backend, journal, clock=lambda: now)
    async with app.run_test(size=(300, 30)) as pilot:
        operator = Operator(app, pilot, backend)
        operator.step_s = 0.0
        await operator.until_sees("no quorum without charlie and delta: 23 VMs down since")
        await operator.until(lambda: not operator.controller.is_checking, "all is judged")
        assert "✔" not in operator.lines()[0]
        assert len(operator.controller.health_monitor.assessment.health.errors) == 1


async def test_a_coming_reboot_has_no_green_failover_and_no_abort_that_is_refused(journal):
    backend = SimulatedBackend(4, 8, 1, 0, "no-probes")
    backend.world.advance(25)
    async with at_the_app(backend, journal, size=(300, 30)) as operator:
        await operator.until_sees("D Force", step_s=0)
        await operator.until(lambda: not operator.controller.is_checking, "judged", step_s=0)
        await operator.pilot.pause()
        assert operator.lines()[0].count("✔") == 1, "only the quorum"
        assert not operator.sees("a Abort")


async def test_board_quotes_the_error_of_the_fence_agent(journal, monkeypatch):
    said = "Unable to establish IPMI session"
    monkeypatch.setattr("backends.logs.failures.explain_fencing", AsyncMock(return_value=said))
    backend = SimulatedBackend(4, 8, 1, 0, "fencing-fails")
    async with at_the_app(backend, journal, size=(200, 24)) as operator:
        await operator.until_sees(f"FAILED ({said})", step_s=2)


async def test_board_names_the_lease_that_a_start_waits_for(journal):
    async with at_the_app(starting(100, " ADD"), journal, size=(200, 24)) as operator:
        await operator.until_sees("is waiting for a sanlock lease", step_s=0)
