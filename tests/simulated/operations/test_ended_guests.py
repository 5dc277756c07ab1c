"""A guest that has ended is down, and can be started, also if Pacemaker has not noticed."""

from __future__ import annotations

import pytest

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs
from backends.analysis.states import presence
from backends.clusters.simulated import SimulatedBackend
from backends.model.change import ChangeKind
from backends.model.cluster import VM, Cluster, Node, NodeKind, NodeState, VMState
from backends.model.replace import replace
from backends.model.vm_settings import VMSettings
from backends.operations.execution import run_proposal
from backends.operations.planning.proposal import Consent, Context
from backends.operations.workflows.change.batch import propose_changes
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.proposal import propose_change
from backends.operations.workflows.reboot.preconditions import list_rebootable
from backends.pacemaker.cib.parser import parse_cib
from support.operations.scene import living
from support.pacemaker.cibs import cib, nvpairs, vm

ALPHA = Node("alpha", "1", NodeState.ONLINE)
GONE = VM("mail", VMState.UNKNOWN, "mail", "alpha", ("alpha",), missing=True)
UNMONITORED = replace(GONE, settings=VMSettings(monitor_interval_s=None))


def cluster_of(guest: VM, node: Node = ALPHA, **more) -> Cluster:
    return Cluster(quorum=True, nodes=(node,), vms=(guest,), **more)


@pytest.mark.parametrize(
    ("cluster", "why", "command"),
    [
        (cluster_of(UNMONITORED), "no enabled monitor", "start mail"),
        (
            cluster_of(replace(GONE, settings=VMSettings(monitor_interval_s=3600))),
            "its monitor runs only every",
            "start mail",
        ),
        (cluster_of(replace(GONE, managed=False)), "it is unmanaged", "manage mail"),
        (
            cluster_of(replace(GONE, state=VMState.FAILED, failed=True, managed=False)),
            "it is unmanaged",
            "manage mail",
        ),
        (cluster_of(replace(GONE, maintenance=True)), "it is in main", "maintenance mail --end"),
        (
            cluster_of(GONE, replace(ALPHA, state=NodeState.MAINTENANCE, maintenance=True)),
            "alpha is in maintenance mode",
            "maintenance alpha --end",
        ),
        (cluster_of(GONE, maintenance=True), "the cluster is in", "maintenance cluster --end"),
    ],
)
def test_it_is_down_with_the_reason_and_the_way_back(cluster, why, command):
    [[down]] = judge_health(cluster, HealthInputs()).down.values()
    assert down.text.startswith("mail is DOWN") and why in down.text
    assert down.steps[0].command == f"vmferry {command}"
    planned = plan_change(cluster, ChangeKind.START, "mail")
    if command.startswith("start"):
        assert not isinstance(planned, str)
    else:
        assert f"`vmferry {command}`" in planned


@pytest.mark.parametrize(
    "guest",
    [GONE, replace(UNMONITORED, found_on=("bravo",)), replace(UNMONITORED, target_role="Stopped")],
    ids=["about to be noticed", "runs elsewhere", "meant to stop"],
)
def test_it_is_no_outage(guest):
    assert not presence(cluster_of(guest), guest).is_outage


def test_a_guest_that_runs_elsewhere_is_not_started_again():
    cluster = cluster_of(replace(UNMONITORED, found_on=("bravo",)))
    assert isinstance(plan_change(cluster, ChangeKind.START, "mail"), str)


@pytest.mark.parametrize(
    ("attributes", "inside", "interval_s"),
    [
        ('interval="PT1M"', "", 60),
        ('interval="0"', "", None),
        ('interval="10s" enabled="false"', "", None),
        ('interval="10s"', nvpairs("meta_attributes", "m", {"enabled": "false"}), None),
    ],
)
def test_only_an_enabled_recurring_monitor_counts(attributes, inside, interval_s):
    monitor = f'<op id="m" name="monitor" {attributes}>{inside}</op>'
    [found] = parse_cib(cib(vm("vm1", operations=monitor))).vms
    assert found.settings.monitor_interval_s == interval_s


@pytest.fixture
async def context(journal):
    async with living(SimulatedBackend(3, 12, 1, 200, "calm")) as backend:
        yield Context(backend, journal)


async def end_guest(backend, name="web1", *, has_died=True):
    guest = backend.world.guest(name)
    guest.has_died = has_died
    backend.world.state.touch(guest)
    await backend.refresh()
    assert backend.cluster.vm(name).missing is has_died


@pytest.mark.parametrize("names", [["web1"], ["web1", "vpn"]])
async def test_start_brings_it_back_without_consent_to_a_stop(context, names):
    backend = context.backend
    for name in names:
        await end_guest(backend, name)
    planned = {name: plan_change(backend.cluster, ChangeKind.START, name) for name in names}
    if names[1:]:
        proposal = await propose_changes(context, planned)
    else:
        proposal = await propose_change(context, planned["web1"])
    assert proposal.refusal is None and not proposal.stakes.stopped
    await run_proposal(proposal, Consent(), lambda _: None)
    assert {backend.cluster.vm(name).state for name in names} == {VMState.RUNNING}
    assert not backend.cluster.records


async def test_start_does_not_stop_a_guest_that_is_back(context):
    backend = context.backend
    await end_guest(backend)
    proposal = await propose_change(context, plan_change(backend.cluster, ChangeKind.START, "web1"))
    await end_guest(backend, has_died=False)
    before = backend.cluster.vm("web1").history
    await run_proposal(proposal, Consent(), lambda _: None)
    assert backend.cluster.vm("web1").history == before


def test_a_remote_node_with_vms_is_rebooted_although_its_libvirt_is_silent():
    far = Node("far", "far", NodeState.ONLINE, NodeKind.REMOTE)
    guest = VM("mail", VMState.RUNNING, node="far", nodes=("far",))
    assert list_rebootable(Cluster(nodes=(ALPHA, far), vms=(guest,))) == ("alpha", "far")
    assert list_rebootable(Cluster(nodes=(ALPHA, far))) == ("alpha",)


def test_a_misspelt_allow_migrate_is_named():
    [found] = parse_cib(cib(vm("vm1", {"allow_migrate": "true"}))).vms
    assert found.allow_migrate is False and "allow_migrate" in found.allow_migrate_said
