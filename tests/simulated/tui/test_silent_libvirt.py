"""A libvirt that does not answer is one problem, for as long as it lasts."""

from __future__ import annotations

from support.app_operator import at_the_app


async def test_its_vms_are_listed_as_unhealthy(backend, journal):
    async with at_the_app(backend, journal) as operator:
        await operator.until(lambda: operator.controller.doctor.report, "examined")
        backend.world.stop_libvirt("charlie")
        await operator.until_sees("libvirt on charlie")
        await operator.press("2", "exclamation_mark")
        assert operator.sees("build-7") and not operator.sees("web1")


async def test_what_the_doctor_saw_meanwhile_is_no_second_problem_and_ends_with_it(
    backend, journal
):
    backend.world.stop_libvirt("charlie")
    async with at_the_app(backend, journal) as operator:
        monitor = operator.controller.health_monitor
        await operator.until(lambda: monitor.assessment.mobilities, "examined")
        assert [each.node for each in monitor.assessment.health.urgent] == ["charlie"]
        backend.world.start_libvirt("charlie")
        await operator.until_sees("is responding again")
        assert not monitor.assessment.health.urgent
        vm = backend.cluster.vm("build-7")
        assert monitor.assessment.mobility_of(vm).kind != "reboot"
        await operator.until(lambda: monitor.assessment.mobility_of(vm).kind.is_live, "live")
