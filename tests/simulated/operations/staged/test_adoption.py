"""A guest is handed to Pacemaker, or taken from it, only while Pacemaker and libvirt agree."""

from functools import partial

import pytest

from backends.clusters.simulated.domains import start_by_hand
from backends.model.cluster import NodeState, Operation, VMState
from backends.model.commands import resource_commands
from backends.model.errors import Refused, WorkflowFailed
from backends.model.findings import ProbeResult
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.operations.checks.census import DOMAINS
from backends.operations.workflows.adoption.agent import AGENT
from backends.operations.workflows.adoption.proposal import propose_adoption
from backends.operations.workflows.adoption.release import propose_release
from backends.operations.workflows.adoption.resource import Wishes
from support.operations.states import (
    MIGRATE,
    STOP,
    UNCLEAN,
    hold,
    service,
    with_node,
    with_records,
    with_resources,
    with_vm,
)
from support.pacemaker import cibs
from support.workflow_helpers import confirm_and_run, written

PROBE = Operation("charlie", "monitor", 1, 0, 0, 1.0)
PROBES = tuple(replace(PROBE, node=node) for node in ("alpha", "bravo", "charlie"))


@pytest.fixture(autouse=True)
async def wiki(backend):
    start_by_hand(backend.world.state, "wiki", "charlie")
    await backend.refresh()


async def propose(context):
    return await propose_adoption(context, "wiki", Wishes())


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (partial(replace, maintenance=True), "maintenance mode"),
        (partial(with_node, name="bravo", **UNCLEAN), "bravo is unclean"),
        (partial(with_vm, domain="wiki"), "belongs to the VM web1"),
        (lambda now: with_resources(now, service("wiki")), "named wiki already exists"),
    ],
)
async def test_adoption_is_refused_if_the_guest_could_get_two_owners(
    backend, context, change, reason
):
    backend.show(change)
    with pytest.raises(Refused, match=reason):
        await propose(context)


@pytest.mark.parametrize(
    "action", [Action(ActionKind.MIGRATE, "wiki", "charlie", "alpha"), STOP], ids=str
)
async def test_adoption_that_would_disturb_a_guest_is_refused(backend, context, action):
    backend.predict_also("--clear", action)
    assert action.resource in (await propose(context)).refusal


async def test_definition_is_not_written_below_an_unused_mount_point(backend, context):
    agent = 'class="ocf" provider="heartbeat" type="Filesystem"'
    backend.configure("resources", cibs.vm("fs", None, "", {"directory": "/etc/libvirt/vm"}, agent))
    with pytest.raises(Refused, match="has not mounted"):
        await propose(context)
    backend.show(lambda now: with_resources(now, service("fs", "charlie")))
    assert [each.node for each in (await propose(context)).plan.files] == ["charlie"]


async def test_a_missing_agent_refuses_only_where_the_guest_runs(backend, context):
    backend.answers["bravo", AGENT] = ProbeResult(0, "missing\n")
    assert any(
        "not installed on bravo" in each for each in (await propose(context)).briefing.warnings
    )
    backend.answers["charlie", AGENT] = ProbeResult(0, "missing\n")
    for node in ("bravo", "charlie"):
        backend.answers[node, "os-release"] = ProbeResult(0, "ID=ubuntu\n")
    with pytest.raises(Refused, match=r"bravo and charlie.*apt-get install resource-agents-extra"):
        await propose(context)


async def test_node_without_libvirt_never_gets_the_guest(backend, context):
    backend.answers["bravo", DOMAINS.name] = ProbeResult(127)
    assert "bravo" in dict((await propose(context)).plan.limits)


@pytest.mark.parametrize(
    ("facts", "reason"),
    [
        ({"failed": True}, "libvirt disagree"),
        ({"nodes": ()}, "libvirt disagree"),
        ({"history": (PROBE,)}, "has not probed the VM on alpha and bravo"),
        (
            {"nodes": (), "history": (*PROBES[:2], replace(PROBE, rc=5, exit_reason="no virsh"))},
            r"probe failed on charlie \(no virsh\) — install",
        ),
        ({"history": (*PROBES, replace(PROBE, status=-1))}, "has not probed"),
    ],
)
async def test_adoption_is_reverted_unless_the_probes_find_the_guest(
    backend, context, facts, reason
):
    proposal, shown = await propose(context), dict(facts)
    backend.show(lambda now: with_vm(now, "wiki", **shown))
    backend.before_sending("is-managed", shown.clear)
    with pytest.raises(WorkflowFailed, match=reason):
        await confirm_and_run(proposal)
    state = backend.world.state
    assert (state.unmanaged["wiki"].host, state.hosts["charlie"].autostart) == ("charlie", {"wiki"})


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (lambda now: with_records(now, hold("web2", "web1")), "has not finished"),
        (partial(with_vm, state=VMState.STARTING), "starting"),
        (partial(with_vm, domain=None), "is unknown"),
        (partial(with_vm, node="bravo", nodes=("bravo",)), "libvirt runs web1 on alpha"),
    ],
)
async def test_vm_is_released_only_at_rest_and_in_its_place(backend, context, change, reason):
    backend.show(change)
    with pytest.raises(Refused, match=reason):
        await propose_release(context, "web1")


def move_it(backend):
    backend.show(partial(with_vm, node="bravo", nodes=("bravo",)))


def add_a_dependent(backend):
    backend.world.guest("web2").after = ("web1",)


def schedule_its_migration(backend):
    backend.predict_also("", MIGRATE)


def replace_its_file(backend):
    xml = "<domain type='kvm'><name>web1</name><title>new</title><devices/></domain>"
    backend.answers["alpha", "definition file"] = ProbeResult(0, xml)


@pytest.mark.parametrize(
    "event", [move_it, add_a_dependent, schedule_its_migration, replace_its_file]
)
async def test_release_is_refused_if_the_vm_has_changed_since_the_plan(backend, context, event):
    proposal = await propose_release(context, "web1")
    event(backend)
    with pytest.raises(Refused, match=r"since the plan|about to migrate"):
        await confirm_and_run(proposal)
    assert not written(backend)


@pytest.mark.parametrize(
    ("facts", "reason"),
    [
        ({"managed": True, "maintenance": False}, "web1 back under"),
        ({"nodes": ("gone",)}, "in its resource history"),
        ({"history": (PROBE,)}, "in its resource history"),
    ],
)
async def test_resource_is_not_deleted_while_pacemaker_would_stop_its_guest(
    backend, context, facts, reason
):
    proposal = await propose_release(context, "web1")
    backend.before_sending("is-managed", lambda: backend.show(partial(with_vm, **facts)))
    with pytest.raises(WorkflowFailed, match=reason):
        await confirm_and_run(proposal)
    assert backend.world.guest("web1").runs_on == ("alpha",)


@pytest.mark.parametrize(
    ("node", "domains", "reason"),
    [("alpha", "", "no longer seen"), ("bravo", "web1", "has moved to bravo")],
)
async def test_release_fails_if_the_guest_is_not_where_it_was(
    backend, context, node, domains, reason
):
    proposal = await propose_release(context, "web1")
    answers = {(node, DOMAINS.name): ProbeResult(0, domains)}
    backend.before_sending("--refresh", lambda: backend.answers.update(answers))
    with pytest.raises(WorkflowFailed, match=reason):
        await confirm_and_run(proposal)


async def test_adoption_is_reverted_if_pacemaker_would_now_move_the_guest(backend, context):
    proposal = await propose(context)
    migration = Action(ActionKind.MIGRATE, "wiki", "charlie", "alpha")
    backend.predict_also(str(resource_commands.release("wiki", None)), migration)
    with pytest.raises(WorkflowFailed, match="would migrate wiki"):
        await confirm_and_run(proposal)
    assert backend.world.state.unmanaged["wiki"].host == "charlie"


async def test_guest_is_not_adopted_where_pacemaker_would_not_let_it_run(backend, context):
    backend.show(partial(with_node, name="charlie", state=NodeState.ONLINE))
    backend.world.state.hosts["charlie"].standby = True
    with pytest.raises(Refused, match="would not let wiki run on charlie"):
        await propose(context)


async def test_guest_that_runs_twice_is_not_released(backend, context):
    backend.world.guest("web1").run_on(["alpha", "bravo"])
    backend.show(partial(with_vm, nodes=("alpha", "bravo")))
    with pytest.raises(Refused, match="on alpha and bravo"):
        await propose_release(context, "web1")


async def test_domain_of_another_hypervisor_is_not_released(backend, context):
    guest = backend.world.guest("web1")
    guest.parameters = guest.started_with = {**guest.parameters, "hypervisor": "xen:///"}
    with pytest.raises(Refused, match="only domains of"):
        await propose_release(context, "web1")


@pytest.mark.parametrize(
    ("wishes", "reason"),
    [
        (Wishes(name="web1"), "named web1 already exists"),
        (Wishes(definition="/etc/libvirt/vm/web1.xml"), "belongs to web1"),
    ],
)
async def test_name_and_file_of_another_vm_are_not_taken(context, wishes, reason):
    with pytest.raises(Refused, match=reason):
        await propose_adoption(context, "wiki", wishes)


async def test_guest_that_has_got_a_second_instance_since_the_plan_is_not_adopted(backend, context):
    proposal = await propose(context)
    backend.answers["bravo", DOMAINS.name] = ProbeResult(0, "wiki")
    with pytest.raises(Refused, match="on bravo and charlie"):
        await confirm_and_run(proposal)
    assert not written(backend)
