"""No guest is started, or taken for dead, while it may run where nobody has looked."""

from functools import partial

import pytest

from backends.analysis.health.sightings import advise_on_sighting
from backends.analysis.op_history import operation_key
from backends.journal.intents import RescueIntent
from backends.model.change import ChangeKind
from backends.model.cluster import Fencing, HypervisorState, LibvirtStatus, Operation
from backends.model.commands import resource_commands
from backends.model.errors import Refused, WorkflowFailed
from backends.model.findings import NO_ANSWER, Facts, ProbeResult
from backends.model.replace import replace
from backends.model.vm_settings import VMSettings
from backends.operations.checks.census import DOMAINS, PROCESSES, list_guests
from backends.operations.checks.second_instances import rule_out_second_instances
from backends.operations.supervising.rescue.absence import has_died, nodes_in_doubt
from backends.operations.workflows.change.batch import propose_changes
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.proposal import propose_change
from support.operations.states import HEALTHY, OFFLINE, START, STOPPED, with_node, with_vm
from support.workflow_helpers import confirm_and_run, found

INIT = "1 /sbin/init\n"
STARTED = Operation("alpha", "start", 3, 0, 0, 50.0)
RESCUE = RescueIntent(
    kind="guard",
    vm="web1",
    source="alpha",
    target="bravo",
    at=100.0,
    calls=(operation_key(STARTED),),
)
FENCING = Fencing("alpha", "reboot", "success")


@pytest.mark.parametrize(
    ("processes", "guests"),
    [
        (ProbeResult(0, INIT), set()),
        (ProbeResult(0, f"{INIT}9 qemu -name guest=web1,debug"), {"web1"}),
        (ProbeResult(0, f"{INIT}9 /opt/emulator -name guest=web1,debug"), {"web1"}),
        (ProbeResult(0, f"{INIT}9 /usr/bin/kvm -name web1 -S"), {"web1"}),
        (ProbeResult(0, f"{INIT}9 /usr/libexec/libvirt_lxc --name web1 --console 2"), {"web1"}),
        (ProbeResult(0, f"{INIT}9 virsh -c qemu:///system list --name --state-paused"), set()),
        (ProbeResult(0, f"{INIT}9 find /etc -name web1"), set()),
        (ProbeResult(1, INIT), None),
        (ProbeResult(0, "7 sh"), None),
        (ProbeResult(0, "1 [systemd]"), None),
        (ProbeResult(0, f"{INIT}5 /usr/sbin/xenstored"), None),
        (NO_ANSWER, None),
    ],
)
def test_without_libvirt_only_a_whole_list_of_processes_counts(processes, guests):
    assert (
        list_guests(Facts("alpha", {DOMAINS.name: ProbeResult(1), PROCESSES.name: processes}))
        == guests
    )


def lose_alpha(backend, fencing=(), history=(STARTED,)):
    cluster = with_vm(with_node(HEALTHY, "alpha", **OFFLINE), **STOPPED, history=history)
    backend.show(lambda _: replace(cluster, fencing=fencing))
    backend.cut_off("alpha")


@pytest.mark.parametrize(
    ("event", "is_new", "is_proof"),
    [
        (FENCING, True, True),
        (FENCING, False, False),
        (replace(FENCING, at=101.0), False, True),
        (replace(FENCING, at=99.0), False, False),
        (replace(FENCING, status="failed"), True, False),
        (replace(FENCING, status="pending"), True, False),
        (replace(FENCING, action="on"), True, False),
        (replace(FENCING, node="bravo"), True, False),
    ],
)
async def test_only_a_fencing_since_the_rescue_began_rules_a_node_out(
    backend, event, is_new, is_proof
):
    lose_alpha(backend, (event,))
    doubts = await nodes_in_doubt(backend, RESCUE, () if is_new else (event,))
    assert doubts == (() if is_proof else ("alpha",))


async def test_fencing_before_the_start_of_the_guest_proves_nothing_if_our_clock_is_slow(backend):
    events = (replace(FENCING, at=40.0),)
    lose_alpha(backend, events)
    assert await nodes_in_doubt(backend, replace(RESCUE, at=10.0), events) == ("alpha",)


@pytest.mark.parametrize(
    ("events", "calls", "is_proof"),
    [((FENCING,), RESCUE.calls, True), ((), RESCUE.calls, False), ((FENCING,), (), False)],
)
async def test_fencing_without_a_time_counts_if_it_has_erased_the_history(
    backend, events, calls, is_proof
):
    lose_alpha(backend, events, history=())
    assert bool(await nodes_in_doubt(backend, replace(RESCUE, calls=calls), events)) is not is_proof


@pytest.mark.parametrize(
    ("tasks", "doubts"), [(["start"], ("alpha",)), (["start", "stop", "monitor"], ())]
)
async def test_any_node_where_the_guest_was_not_stopped_is_in_doubt(backend, tasks, doubts):
    lose_alpha(backend)
    calls = tuple(operation_key(replace(STARTED, task=task)) for task in tasks)
    assert await nodes_in_doubt(backend, replace(RESCUE, source=None, calls=calls), ()) == doubts


async def test_guest_is_looked_for_by_its_domain_on_a_node_that_shuts_down(backend):
    cluster = with_vm(HEALTHY, domain="shop", nodes=("charlie",))
    backend.show(lambda _: with_node(cluster, "charlie", shutting_down=True))
    backend.answers["charlie", PROCESSES.name] = ProbeResult(0, f"{INIT}9 qemu -name guest=shop,x")
    assert await nodes_in_doubt(backend, RESCUE, ()) == ("charlie",)


async def test_guest_has_died_only_if_all_nodes_say_so(backend):
    vm = replace(found(backend, "web1"), nodes=())
    assert not await has_died(backend, vm)
    backend.answers["alpha", PROCESSES.name] = ProbeResult(0, INIT)
    assert await has_died(backend, vm)
    backend.cut_off("charlie")
    assert not await has_died(backend, vm)
    backend.show(partial(replace, nodes=()))
    assert not await has_died(backend, vm)


DOWN = with_vm(HEALTHY, **STOPPED)


@pytest.mark.parametrize(
    ("cluster", "needs_consent"),
    [
        (DOWN, False),
        (replace(DOWN, startup_probes=False), True),
        (replace(DOWN, startup_probes=None), True),
        (with_vm(DOWN, settings=VMSettings(unprobed_nodes=("alpha",))), True),
        (replace(with_vm(HEALTHY, failed=True), startup_probes=False), True),
        (with_vm(HEALTHY, node="bravo", nodes=("bravo",)), True),
    ],
)
async def test_start_needs_consent_if_the_guest_may_run_on_a_silent_node(
    backend, cluster, needs_consent
):
    backend.show(lambda _: cluster)
    backend.cut_off("alpha")
    _, [doubt] = await rule_out_second_instances(backend, (), [START])
    assert doubt.needs_consent is needs_consent


@pytest.mark.parametrize("libvirt", list(HypervisorState))
async def test_maintenance_does_not_end_while_the_guest_runs_on_a_node_that_has_left(
    backend, libvirt
):
    cluster = with_node(DOWN, "alpha", **OFFLINE, hypervisor=LibvirtStatus(libvirt))
    backend.show(lambda _: with_vm(cluster, maintenance=True))
    with pytest.raises(Refused, match="alpha"):
        await rule_out_second_instances(backend, [resource_commands.release("web1", None)], [])


async def run_twice(backend):
    """Start the guest of web1 on charlie too, where Pacemaker does not know of it."""
    guest = backend.world.guest("web1")
    guest.found_on = ("alpha", "charlie")
    backend.world.state.touch(guest)
    await backend.refresh()


async def require_second_instance_named(proposal):
    [warning] = [each for each in proposal.briefing.warnings if "web1 RUNS TWICE" in each]
    assert "`virsh destroy web1` on charlie" in warning
    with pytest.raises(WorkflowFailed, match="web1 RUNS TWICE"):
        await confirm_and_run(proposal)


@pytest.mark.parametrize("kind", [ChangeKind.MAINTENANCE, ChangeKind.UNMANAGE, ChangeKind.PREFER])
async def test_change_of_a_guest_that_runs_twice_is_no_success(backend, context, kind):
    await run_twice(backend)
    change = plan_change(backend.cluster, kind, "web1")
    await require_second_instance_named(await propose_change(context, change))


async def test_change_of_several_vms_names_the_one_that_runs_twice(backend, context):
    await run_twice(backend)
    changes = {vm: plan_change(backend.cluster, ChangeKind.UNMANAGE, vm) for vm in ("web2", "web1")}
    await require_second_instance_named(await propose_changes(context, changes))


@pytest.mark.parametrize("known", [(), ("alpha", "bravo")])
def test_no_instance_is_named_unless_pacemaker_knows_exactly_one(known):
    vm = replace(HEALTHY.vm("web1"), nodes=known, found_on=("alpha", "bravo"))
    assert "the instance that is not in use" in advise_on_sighting(HEALTHY, vm)
