"""The doctor's findings are shown where a move is decided: in the target's column and in the
plan."""

from __future__ import annotations

import pytest

from backends.journal.store import Journal
from support.app_operator import Operator, at_the_app
from support.app_scene import arrived, boots, switch_off_protection, writes
from support.faulty_cluster import Faulty

SEEN = "qemu+ssh://bravo/system"


@pytest.fixture
def backend() -> Faulty:
    return Faulty()


async def examined(operator: Operator) -> None:
    switch_off_protection(operator)
    await operator.until(lambda: operator.controller.doctor.report is not None, "examined")


async def test_the_target_that_a_migration_would_fail_to_says_reboot_and_why(
    backend: Faulty, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await examined(operator)
        await operator.pick_up("web1")
        await operator.until_sees("the migration of web1")
        assert operator.sees("REBOOT")
        await operator.until_sees("LIVE")


async def test_nobody_waits_for_the_doctor(backend: Faulty, journal: Journal) -> None:
    backend.answers.clear()
    async with at_the_app(backend, journal) as operator:
        await operator.pick_up("web1")
        await operator.until_sees("LIVE")
        assert operator.controller.doctor.report is None and not operator.sees("WILL FAIL")
        backend.answers.set()
        await operator.until_sees("WILL FAIL")


async def test_a_word_that_comes_late_reaches_the_vms_in_hand(
    backend: Faulty, journal: Journal
) -> None:
    backend.broken = False
    async with at_the_app(backend, journal) as operator:
        await examined(operator)
        await operator.pick_up("web1")
        await operator.until_sees("LIVE")
        assert not operator.sees("REBOOT")
        backend.broken = True
        operator.controller.doctor.examine()
        await operator.until_sees("REBOOT")


async def test_the_plan_says_it_and_enter_alone_does_not_confirm_it(
    backend: Faulty, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await examined(operator)
        await operator.drag("web1", "bravo")
        await operator.until_sees("is expected to fail")
        assert operator.sees("REBOOT") and operator.sees(SEEN)
        await operator.press("enter", "enter")
        assert not writes(operator)


async def test_on_fail_block_takes_the_reboot_out_of_the_plan(
    backend: Faulty, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await examined(operator)
        await operator.drag("web1", "bravo")
        await operator.until_sees("set on-fail=block first, and keep it")
        await operator.press("ctrl+b")
        await operator.until_sees("WILL FAIL")
        assert operator.sees("it would then be blocked")
        before = boots(operator)
        await operator.press("enter")
        await operator.until(lambda: arrived(operator, "web1", "bravo"), "arrived")
        assert any('on-fail="block"' in command for command in writes(operator))
        assert boots(operator) == before


async def test_a_confirmed_failure_that_does_not_come_is_a_live_migration(
    backend: Faulty, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await examined(operator)
        before = boots(operator)
        await operator.drag("web1", "bravo")
        await operator.until_sees("is expected to fail")
        await operator.type("web1")
        await operator.press("enter")
        await operator.until(lambda: bool(operator.controller.runner.under_way), "under way")
        await operator.until(lambda: arrived(operator, "web1", "bravo"), "arrived")
        await operator.until_sees("web1 is now running on bravo: ")
        assert boots(operator) == before


async def test_the_nodes_are_not_evened_by_a_move_that_is_expected_to_fail(
    backend: Faulty, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await examined(operator)
        for vm in backend.cluster.vms:
            backend.world.guest(vm.id).dirty_rate_bytes_per_s = 0  # busy VMs would stay anyway
        await operator.press("B")
        await operator.until(
            lambda: operator.sees("d Details") or operator.sees("Nothing to do"), "plan"
        )
        assert not operator.sees("build-7"), "it is left out"
