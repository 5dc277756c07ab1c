"""vmferry warns before it reboots or fences the node that it runs on, and takes that node last."""

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import MiB
from backends.model.commands import node_commands, power_commands
from backends.model.reboot import Pause, RollingReboot
from backends.operations.planning.proposal import Context
from backends.operations.workflows.fence_test import propose_fence_test
from backends.operations.workflows.reboot.boot_id import read_boot_id
from backends.operations.workflows.reboot.own_node import find_own_node, warn_of_own_reboot
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from backends.operations.workflows.reboot.proposal import propose_reboot, propose_rest
from support.operations.scene import living, typed
from support.workflow_helpers import confirm_and_run


@pytest.fixture
async def backend():
    cluster = SimulatedBackend(3, 2, 1, speed=0, scenario="calm")
    for guest in cluster.world.state.guests.values():
        guest.dirty_rate_bytes_per_s, guest.memory_bytes = 0.0, 64 * MiB
    async with living(cluster) as backend:
        assert backend.cluster.dc == "alpha"
        yield backend


async def run_on(backend, node):
    own = await read_boot_id(backend, node)
    backend.own_boot_id = lambda: own


async def propose(backend, journal, *nodes, **options):
    plan = await plan_rolling_reboot(backend, nodes, **options)
    return await propose_reboot(Context(backend, journal), plan)


def warning(proposal):
    return "".join(text for text in proposal.briefing.warnings if "vmferry runs" in text)


def reboots(journal, backend):
    return [note.node for note in journal.notes(backend.cluster) if note.command == "reboot"]


async def test_own_node_is_rebooted_after_the_dc(backend, journal):
    await run_on(backend, "bravo")
    proposal = await propose(backend, journal)
    assert proposal.title == "Reboot charlie, alpha, bravo"
    assert "bravo last because vmferry runs there" in proposal.briefing.effects[0].text
    assert "When bravo is back, run `vmferry rolling-reboot --continue`" in warning(proposal)
    reports = await confirm_and_run(proposal)
    assert reboots(journal, backend) == ["charlie", "alpha", "bravo"]
    assert [each.text for each in reports].count(warning(proposal)) == 1


async def test_no_warning_unless_vmferry_reboots_its_own_node(backend, journal):
    await run_on(backend, "bravo")
    assert not warning(await propose(backend, journal, "alpha", "charlie"))
    assert not warning(await propose(backend, journal, command=()))


async def test_continue_finds_own_node_and_warns_only_until_its_reboot(backend, journal):
    await confirm_and_run(await propose(backend, journal, pauses=[Pause.AFTER]))
    for is_due in (True, True, False):
        await run_on(backend, "charlie")
        rest = await propose_rest(Context(backend, journal))
        assert bool(warning(rest)) == is_due
        await confirm_and_run(rest)
    assert reboots(journal, backend) == ["bravo", "alpha", "charlie"]


async def test_continue_warns_if_the_next_command_reboots_own_node(backend, journal):
    await run_on(backend, "bravo")
    await confirm_and_run(await propose(backend, journal, "bravo", pauses=[Pause.BEFORE]))
    assert warning(await propose_rest(Context(backend, journal)))


async def test_warning_names_the_command_that_starts_the_cluster(backend):
    await run_on(backend, "bravo")
    start = power_commands.start_units("bravo", ["pacemaker"])
    reboot = RollingReboot(("bravo",), "", ("reboot",), starts=(start,))
    (text,) = warn_of_own_reboot(await find_own_node(backend, reboot.nodes), reboot, reboot.nodes)
    assert "run `systemctl start pacemaker`, then `vmferry rolling-reboot --continue`" in text


async def test_node_that_does_not_answer_is_not_ruled_out(backend):
    await run_on(backend, "bravo")
    backend.world.state.hosts["bravo"].alive = False
    reboot = RollingReboot(("alpha", "bravo"), "", ("reboot",))
    (text,) = warn_of_own_reboot(await find_own_node(backend, reboot.nodes), reboot, reboot.nodes)
    assert "the boot id of bravo is unknown" in text


async def test_fence_test_warns_only_on_the_fenced_node(backend, journal):
    typed(backend, *node_commands.standby("charlie", on=True).argv)
    backend.world.advance(300)
    await backend.refresh()
    await run_on(backend, "bravo")
    assert not warning(await propose_fence_test(Context(backend, journal), "charlie"))
    await run_on(backend, "charlie")
    text = warning(await propose_fence_test(Context(backend, journal), "charlie"))
    assert "from another machine" in text and "`vmferry unstandby charlie`" in text
