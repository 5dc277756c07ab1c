"""libvirt's samples, compared with Pacemaker's state."""

from backends.analysis.health.sightings import advise_on_sighting, contradicts
from backends.analysis.op_history import places, runs_on_after_failure
from backends.clusters.hypervisor.stats import Domain, DomainState, NodeSample, Sample
from backends.clusters.live.sightings import Sightings
from backends.model.cluster import (
    VM,
    Cluster,
    HypervisorState,
    LibvirtStatus,
    Node,
    NodeState,
    Operation,
    PauseReason,
    VMState,
)
from backends.model.replace import replace

WEB = VM("web", VMState.RUNNING, "www", "alpha", ("alpha",))
CLUSTER = Cluster(nodes=tuple(Node(n, n, NodeState.ONLINE) for n in ("alpha", "bravo")), vms=(WEB,))


def sample(at_s, *names, state=DomainState.RUNNING):
    domains = {name: Domain(name, state) for name in names}
    return NodeSample(LibvirtStatus(HypervisorState.UP), Sample(at_s, domains))


def follow(*moments, cluster=CLUSTER):
    sightings, state = Sightings(), None
    for alpha, bravo in moments:
        state = sightings.add_to(cluster, {"alpha": alpha, "bravo": bravo}, state)
    return state


def test_a_difference_at_the_start_counts_at_once():
    assert follow((sample(1), sample(1, "www"))).vm("web").found_on == ("bravo",)


def test_an_old_sample_makes_no_guest_run_twice():
    old = sample(1, "www")
    moments = [(old, sample(1)), (old, sample(2, "www")), (old, sample(5, "www"))]
    assert not follow(*moments).vm("web").found_on
    twice = follow(*moments, (sample(5, "www"), sample(5, "www")))
    assert twice.vm("web").found_on == ("alpha", "bravo")


def test_a_migration_is_no_difference():
    arriving = sample(1, "www", state=DomainState.PAUSED)
    assert not follow((sample(1, "www"), arriving)).vm("web").found_on
    migrating = replace(CLUSTER, vms=(replace(WEB, state=VMState.MIGRATING),))
    assert not follow((sample(1), sample(1, "www")), cluster=migrating).vm("web").found_on


def test_only_running_domains_without_a_resource_are_unmanaged():
    alpha, bravo = follow((sample(1, "www", "test"), sample(1, "old", state=DomainState.OFF))).nodes
    assert [domain.name for domain in alpha.unmanaged_domains] == ["test"]
    assert not bravo.unmanaged_domains


FAILED = Operation("alpha", "migrate_to", 7, 1, 0, 1.0, source="alpha", target="bravo")
BLOCKED = replace(
    CLUSTER, vms=(replace(WEB, state=VMState.BLOCKED, nodes=("alpha", "bravo"), history=(FAILED,)),)
)


def test_a_guest_that_arrived_although_virsh_failed_is_where_libvirt_runs_it():
    cluster = follow((sample(1), sample(1, "www")), cluster=BLOCKED)
    vm = cluster.vm("web")
    assert (vm.node, places(vm), runs_on_after_failure(vm)) == ("bravo", ("bravo",), "bravo")
    assert "vmferry abort web" in advise_on_sighting(cluster, vm)
    assert not contradicts(cluster, vm, vm.found_on), "that would refuse its recovery"


def test_a_guest_stays_on_its_source_unless_libvirt_proves_otherwise():
    paused = sample(1, "www", state=DomainState.PAUSED)
    for source in (sample(1, "www"), NodeSample(LibvirtStatus())):
        vm = follow((source, paused), cluster=BLOCKED).vm("web")
        assert (vm.node, vm.found_on, places(vm)) == ("alpha", (), ("alpha",))


def test_a_qemu_that_waits_for_its_disk_is_not_taken_for_the_guest():
    probe = Operation("alpha", "monitor", -1, 193, -1, 1.0)
    vm = replace(WEB, state=VMState.PAUSED, node="bravo", nodes=("bravo",), history=(probe,))
    stuck = Domain("www", DomainState.PAUSED, pause_reason=PauseReason.STARTING_UP)
    bravo = replace(sample(1), sample=Sample(1, {"www": stuck}))
    seen = follow((sample(1, "www"), bravo), cluster=replace(CLUSTER, vms=(vm,))).vm("web")
    assert (seen.node, seen.state) == ("alpha", VMState.RUNNING)
