"""A shutdown with a deadline takes nothing from a guest early, and gets no node fenced."""

import asyncio
import math
import time
from functools import partial

import pytest

from backends.clusters.simulated.domains import start_by_hand
from backends.doctor.checks.storage import sanlock
from backends.model.cluster import Failure, Fencing
from backends.model.errors import BadAnswer, CommandFailed, WorkflowFailed
from backends.model.findings import NO_ANSWER, NOT_ASKED, ProbeResult
from backends.model.replace import replace
from backends.operations.checks.census import DOMAINS, PROCESSES
from backends.operations.workflows.power.deadline.clock import attempt
from backends.operations.workflows.power.deadline.domain_states import (
    HALTED,
    Sight,
    read_domain_states,
)
from backends.operations.workflows.power.deadline.outcome import ShutdownResult
from backends.operations.workflows.power.deadline.proposal import propose_in_time
from backends.operations.workflows.power.shutdown.node_survey import DLM
from backends.operations.workflows.power.shutdown.options import Depth, ShutdownOptions
from backends.operations.workflows.reboot.boot_id import read_boot_id
from support.operations.scene import HookedWriter
from support.operations.states import UNCLEAN, service, with_node, with_resources, with_vm
from support.pacemaker import cibs
from support.workflow_helpers import confirm_and_run, written


async def shut_down(context, depth=Depth.PACEMAKER):
    """Give the guests 40 s, and return the outcome."""
    outcome = ShutdownResult()
    proposal = await propose_in_time(context, ShutdownOptions(depth, within_s=60), outcome)
    try:
        await confirm_and_run(proposal)
    except WorkflowFailed:
        assert not outcome.is_success
    else:
        assert outcome.is_success
    return outcome


def count_sent(backend, text):
    return sum(text in each for each in written(backend))


def has_storage(backend):
    return bool(backend.cluster.resource("shared-storage-mount").roles)


def fail():
    raise CommandFailed("the job has failed")


@pytest.mark.parametrize("depth", list(Depth))
async def test_shutdown_goes_as_far_as_asked_and_no_further(backend, context, depth):
    outcome = await shut_down(context, depth)
    assert outcome.is_success and not outcome.forced and not backend.cluster.records
    assert has_storage(backend) is (depth is Depth.GUESTS)
    for command in ("disable pacemaker", "stop pacemaker", "stop corosync"):
        assert count_sent(backend, command) == (3 if depth >= Depth.PACEMAKER else 0)
    assert written(backend).count("systemctl poweroff") == (3 if depth is Depth.NODES else 0)


async def test_only_a_guest_that_never_shuts_down_is_forced_off(backend, context):
    slow, booting, deaf = map(backend.world.guest, ("web1", "web2", "db-primary"))
    slow.stop_timeout_s, slow.shutdown_s = 15, 25
    booting.booted_at = backend.world.state.now + 10
    deaf.shutdown_s = math.inf
    backend.world.state.touch(slow)
    await backend.advance(1)
    assert (await shut_down(context, Depth.GUESTS)).forced == ["db-primary"]


async def test_vm_without_libvirt_stops_without_a_fencing(backend, context):
    backend.world.stop_libvirt("bravo")
    outcome = await shut_down(context, Depth.STORAGE)
    assert outcome.is_success and not outcome.forced
    assert not backend.world.state.fencing and not backend.cluster.failures


async def test_storage_stops_after_an_unmanaged_guest(backend, context):
    backend.world.execute(["crm_resource", "-r", "web1", "-m", "-p", "is-managed", "-v", "false"])
    await backend.refresh()
    assert (await shut_down(context, Depth.STORAGE)).is_success
    assert not backend.cluster.vm("web1").nodes


async def test_storage_and_pacemaker_stay_under_a_guest_that_survives(backend, context):
    backend.answers["bravo", DOMAINS.name] = ProbeResult(0, "web2\n")
    outcome = await shut_down(context, Depth.NODES)
    assert outcome.still_running == ["web2"]
    assert has_storage(backend) and not count_sent(backend, "stop pacemaker")
    assert count_sent(backend, "poweroff --force") == 3


@pytest.mark.parametrize("answer", [ProbeResult(0, "gfs\n"), NO_ANSWER])
async def test_corosync_stays_if_dlm_may_have_a_lockspace(backend, context, answer):
    backend.answers["bravo", DLM.name] = answer
    await shut_down(context)
    assert count_sent(backend, "stop pacemaker") and not count_sent(backend, "stop corosync")


async def test_corosync_stays_for_a_node_that_has_fallen_silent(backend, context):
    backend.before_sending("stop the VMs", lambda: backend.cut_off("bravo"))
    assert (await shut_down(context)).doubtful_nodes == ["bravo"]
    assert count_sent(backend, "stop pacemaker") and not count_sent(backend, "stop corosync")


async def test_pacemaker_that_does_not_stop_keeps_corosync_and_its_time(backend, context):
    backend.before_sending("systemctl stop pacemaker", fail)
    await shut_down(context, Depth.NODES)
    assert not count_sent(backend, "stop corosync") and not count_sent(backend, "poweroff --force")


async def test_minority_writes_nothing_to_its_cib(backend, context):
    backend.show(lambda now: with_node(replace(now, quorum=False), "bravo", **UNCLEAN))
    await shut_down(context)
    assert {each.split()[0] for each in written(backend)} <= {"virsh", "systemctl"}


async def test_pacemaker_stays_enabled_if_the_marks_may_be_lost(backend, context):
    backend.show(partial(replace, quorum=False))
    await shut_down(context)
    assert backend.cluster.shutdown.nodes and not count_sent(backend, "systemctl disable")


@pytest.mark.parametrize("step", ["stop the VMs", "stop storage", "systemctl poweroff"])
async def test_step_that_fails_is_repeated(backend, context, step):
    backend.before_sending(step, fail)
    assert (await shut_down(context, Depth.NODES)).is_success
    assert not has_storage(backend) and count_sent(backend, "systemctl poweroff") == 3


@pytest.mark.parametrize(("directory", "is_left"), [("/vm", True), ("/other", False)])
async def test_only_a_lockspace_that_would_be_unmounted_is_left(
    backend, context, directory, is_left
):
    agent = 'class="ocf" provider="heartbeat" type="Filesystem"'
    backend.configure("resources", cibs.vm("fs", None, "", {"directory": directory}, agent))
    backend.answers["bravo", sanlock.STATUS.name] = ProbeResult(0, "s space:2:/vm/leases:0\n")
    moments = []

    def leave():
        moments.append((has_storage(backend), bool(backend.world.guest("web2").runs_on)))
        backend.answers.clear()

    backend.before_sending("rem_lockspace", leave)
    await shut_down(context, Depth.STORAGE)
    assert moments == ([(True, False)] if is_left else [])


async def test_guest_without_a_resource_is_remembered_on_its_own_node(backend, context):
    start_by_hand(backend.world.state, "shop", "bravo")
    await shut_down(context)
    assert {m.node: m.guests for m in backend.cluster.shutdown.nodes if m.guests} == {
        "bravo": ("shop",)
    }


async def test_guest_that_may_have_a_resource_is_left_to_pacemaker(backend, context):
    backend.world.guest("web2").domain = "shop"
    backend.show(lambda now: with_vm(now, "web2", domain=None))
    await shut_down(context)
    assert backend.cluster.shutdown.node("bravo").guests == ()


@pytest.mark.parametrize(
    ("listing", "has_libvirt"), [(NO_ANSWER, True), (NOT_ASKED, False), (ProbeResult(1), False)]
)
async def test_libvirt_that_is_only_slow_is_not_taken_for_down(backend, listing, has_libvirt):
    backend.answers["bravo", DOMAINS.name] = listing
    assert (await read_domain_states(backend, "bravo")).has_libvirt is has_libvirt


async def test_node_tells_of_paused_guests_and_of_pacemaker(backend):
    backend.answers["bravo", HALTED.name] = ProbeResult(0, "paused (user)\tweb2\n")
    backend.answers["bravo", PROCESSES.name] = ProbeResult(0, "7 pacemaker-controld\n")
    expected = Sight({"web2": "paused (user)"}, has_pacemaker=True)
    assert await read_domain_states(backend, "bravo") == expected


async def test_bug_in_one_step_does_not_end_the_shutdown():
    async def step():
        raise KeyError("web1")

    assert "KeyError" in await attempt(step())


async def test_vms_are_disabled_even_if_their_protection_is_rejected(backend, context):
    async def reject(command):
        if "on-fail" in str(command):
            fail()

    backend.writer = HookedWriter(backend.writer, reject)
    await shut_down(context, Depth.GUESTS)
    assert all(vm.is_disabled for vm in backend.cluster.vms)


def let_buttons_hang(backend, *domains):
    async def hang(command):
        if "shutdown" in command.argv and command.argv[-1] in domains:
            await asyncio.Event().wait()

    backend.writer = HookedWriter(backend.writer, hang)


async def test_presses_of_the_power_button_that_hang_do_not_delay_the_forced_stop(backend, context):
    names = [f"shop{number}" for number in range(5)]
    for name in names:
        start_by_hand(backend.world.state, name, "bravo")
    let_buttons_hang(backend, *names)
    outcome = await shut_down(context, Depth.STORAGE)
    assert outcome.is_success and outcome.forced == names


async def test_press_that_hangs_does_not_keep_another_guest_from_shutting_down(backend, context):
    state = backend.world.state
    start_by_hand(state, "shop", "bravo")
    let_buttons_hang(backend, "shop")
    asyncio.get_running_loop().call_later(10, start_by_hand, state, "late", "bravo")
    assert (await shut_down(context, Depth.GUESTS)).forced == ["shop"]


async def test_storage_waits_for_a_guest_that_appears_just_before_its_stop(backend, context):
    guests, places_at_stop = [], []

    async def fail_once_while_a_guest_starts(command):
        if "stop storage" not in command.purpose:
            return
        if not guests:
            guests.append(start_by_hand(backend.world.state, "late", "bravo"))
            guests[0].shutdown_s = 15
            await asyncio.sleep(3)
            raise BadAnswer("the answer is cut off")
        places_at_stop.append(guests[0].runs_on)

    backend.writer = HookedWriter(backend.writer, fail_once_while_a_guest_starts)
    outcome = await shut_down(context, Depth.STORAGE)
    assert places_at_stop == [()] and not outcome.forced


async def test_guest_is_not_asked_to_shut_down_before_its_turn(backend, context):
    first = backend.world.guest("web2")
    first.after, first.shutdown_s = ("web1",), 12
    backend.world.guest("web1").shutdown_s = 10
    backend.world.state.touch(first)
    await backend.advance(1)
    places = []
    backend.before_sending("ask web1", lambda: places.append(first.runs_on))
    await shut_down(context, Depth.GUESTS)
    assert places == [()]


async def test_resource_agent_goes_first_even_after_a_slow_write(backend, context):
    async def delay(command):
        if "stop the VMs" in command.purpose:
            await asyncio.sleep(6)

    for guest in backend.world.state.guests.values():
        guest.shutdown_s = 1
    backend.writer = HookedWriter(backend.writer, delay)
    await shut_down(context, Depth.GUESTS)
    assert not count_sent(backend, "shutdown --domain")


async def test_order_that_stops_a_vm_without_libvirt_fences_no_node(backend, context):
    async def keep_libvirt_down(command):
        if "libvirtd" in command.argv:
            fail()

    backend.world.guest("web2").after = ("web1",)
    backend.world.stop_libvirt("bravo")
    backend.writer = HookedWriter(backend.writer, keep_libvirt_down)
    await shut_down(context, Depth.GUESTS)
    assert backend.cluster.vm("web2").stop_on_fail == "block"
    assert not backend.world.state.fencing


async def test_plan_that_hangs_takes_little_time_from_the_guests(backend, context):
    backend.configuration = lambda: asyncio.sleep(60)
    began = time.monotonic()
    await propose_in_time(context, ShutdownOptions(within_s=60, began=began), ShutdownResult())
    assert time.monotonic() - began < 5


async def test_outcome_names_the_harm_that_others_have_done(backend, context):
    fencing = Fencing("charlie", "reboot", "success")
    backend.before_sending("stop the VMs", lambda: backend.world.state.fencing.append(fencing))
    backend.answers["bravo", "destroyed domains"] = ProbeResult(0, "web2\n")
    outcome = await shut_down(context, Depth.GUESTS)
    assert outcome.forced == ["web2"] and "charlie was fenced during the shutdown" in outcome.steps


async def test_storage_that_stays_active_is_no_success(backend, context):
    nfs = service("nfs", "bravo", managed=False, orphan=True)
    backend.show(lambda now: with_resources(now, nfs))
    assert not (await shut_down(context, Depth.STORAGE)).is_success


async def test_own_node_is_powered_off_last_even_if_another_refuses(backend, context):
    nodes = []

    async def refuse_on_bravo(command):
        if "poweroff" in command.argv:
            nodes.append(command.node)
            if command.node == "bravo":
                fail()

    own = await read_boot_id(backend, "alpha")
    backend.own_boot_id = lambda: own
    backend.writer = HookedWriter(backend.writer, refuse_on_bravo)
    assert not (await shut_down(context, Depth.NODES)).is_success
    assert nodes[-1] == "alpha"


async def test_an_inhibitor_does_not_keep_a_node_on(backend, context):
    async def inhibit(command):
        if command.argv == ("systemctl", "poweroff") and command.node == "bravo":
            fail()

    backend.writer = HookedWriter(backend.writer, inhibit)
    assert (await shut_down(context, Depth.NODES)).is_success
    assert count_sent(backend, "poweroff --ignore-inhibitors") == 1


async def test_failure_is_cleared_so_that_the_protection_can_end(backend, context):
    failure = Failure("web1", "alpha", "monitor", 7, "", None)
    backend.before_sending("stop the VMs", lambda: backend.world.state.failures.append(failure))
    await shut_down(context, Depth.GUESTS)
    assert not backend.cluster.failures and not backend.cluster.records
