"""What differs for charlie, a Pacemaker Remote node."""

import pytest

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs
from backends.analysis.power.state import list_services
from backends.audit.survey import Survey
from backends.model.audit import FenceSetup, Loss
from backends.model.cluster import (
    Failure,
    Fencing,
    HypervisorState,
    LibvirtStatus,
    NodeKind,
    NodeState,
)
from backends.model.replace import replace
from backends.model.resources import Resource
from backends.model.shutdown import STOPPED_BY_SHUTDOWN, ResourceMark
from backends.operations.workflows.power import nodes
from backends.operations.workflows.power.start import readiness
from backends.operations.workflows.reboot.connection import list_connection_commands
from backends.operations.workflows.reboot.preconditions import (
    list_rebootable,
    why_cannot_leave_service,
)
from backends.pacemaker.quorum import majority
from backends.pacemaker.xml import cib_author, parse
from support.core.clusters import NODES, make_cluster
from support.pacemaker.cibs import sample

CONNECTION = Resource("charlie", agent="ocf:pacemaker:remote", roles=(("alpha", "Started"),))
GIVEN_UP = tuple(Failure("charlie", node, "start", 1, "timeout", 0) for node in ("alpha", "bravo"))


def site(state=NodeState.ONLINE, libvirt=HypervisorState.UP, **connection):
    remote = replace(NODES[2], kind=NodeKind.REMOTE, state=state, hypervisor=LibvirtStatus(libvirt))
    cluster = make_cluster(nodes=(*NODES[:2], remote))
    return replace(cluster, resources=(replace(CONNECTION, **connection),))


def marked(cluster):
    """Return the cluster with the mark that 0.7.0 has put on the connection."""
    mark = ResourceMark("charlie", nodes=("alpha",), is_numbered=True)
    return replace(cluster, shutdown=replace(cluster.shutdown, resources=(mark,)))


@pytest.mark.parametrize(
    ("role", "failures", "advice"),
    [
        (None, GIVEN_UP, "vmferry cleanup charlie"),
        ("Stopped", (), "vmferry start charlie"),
        (None, (), "start Pacemaker Remote there"),
    ],
)
def test_the_advice_for_an_offline_node_follows_its_connection(role, failures, advice):
    cluster = replace(site(NodeState.OFFLINE, roles=(), own_target_role=role), failures=failures)
    first = judge_health(cluster, HealthInputs()).problems[0]
    assert first.text.startswith("charlie is offline")
    assert advice in f"{first.steps[-1].text} {first.steps[-1].command}"


def test_a_shutdown_leaves_the_connection_alone():
    assert list_services(site()) == []


def test_a_start_waits_for_the_connection_until_pacemaker_gives_it_up():
    cluster = marked(site(NodeState.OFFLINE, roles=()))
    assert [*readiness.find_missing_services(cluster, {}, ())] == ["charlie"]
    assert not any(readiness.find_missing_services(replace(cluster, failures=GIVEN_UP), {}, ()))


def test_a_node_that_a_new_cluster_has_not_seen_is_not_said_to_be_fenced():
    cluster = site(NodeState.UNCLEAN)
    cluster = replace(cluster, nodes=(*NODES[:2], replace(cluster.nodes[2], unclean=True)))
    assert readiness.find_missing_members(cluster, ()) == ["the connection to charlie"]
    cluster = replace(cluster, fencing=(Fencing("charlie", "reboot", "pending"),))
    assert readiness.find_missing_members(cluster, ()) == ["the fencing of charlie"]


def test_the_cib_on_disk_is_not_edited_while_pacemaker_runs():
    cluster = marked(site(own_target_role=STOPPED_BY_SHUTDOWN))
    assert nodes.plan_connecting(cluster, ("alpha", "bravo")) == []


@pytest.mark.parametrize(
    ("cluster", "is_rebooted"),
    [(site(), True), (site(NodeState.OFFLINE), False), (site(libvirt=HypervisorState.DOWN), False)],
)
def test_a_reboot_of_all_nodes_includes_a_remote_hypervisor(cluster, is_rebooted):
    assert ("charlie" in list_rebootable(cluster)) is is_rebooted


def test_a_reboot_restores_the_role_of_the_connection():
    (disable,), (enable,) = list_connection_commands(site(own_target_role="Started"), "charlie")
    assert (disable.argv[-1], enable.argv[-1]) == ("Stopped", "Started")
    assert list_connection_commands(site(), "alpha") == ([], [])


def test_a_remote_node_has_no_vote():
    cluster = site()
    lonely = (NODES[0], replace(NODES[1], state=NodeState.OFFLINE), cluster.nodes[2])
    assert why_cannot_leave_service(replace(cluster, nodes=lonely), "charlie", "") is None
    ids = {"alpha": "1", "bravo": "2"}
    survey = Survey(ids, majority([*ids.values()]), FenceSetup((), {}), {}, (), (), ("charlie",))
    assert survey.lose("charlie") == Loss(("charlie",), quorum=True, remote=("charlie",))


def test_a_change_on_a_remote_node_is_not_blamed_on_a_user_of_that_name():
    cib = parse(sample("cib-remote"), "cibadmin")
    cib.attrib.update({"update-user": "charlie", "update-client": "crm_resource"})
    assert str(cib_author(cib)) == "somebody with crm_resource on charlie"
