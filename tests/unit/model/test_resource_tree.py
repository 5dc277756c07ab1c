"""The tree of resources: states of groups, failures in words, what depends on what."""

from __future__ import annotations

from backends.analysis.resource_tree import ResourceState, resource_tree
from backends.model.cluster import VM, Cluster, Failure, VMState
from backends.model.resources import Dependency, FailCount, Resource, ResourceKind, ResourceSettings


def member(name: str, *nodes: str, parent: str = "mail", role: str = "Started") -> Resource:
    return Resource(name, parent=parent, roles=tuple((node, role) for node in nodes))


def group(*members: Resource) -> ResourceState:
    resources = (Resource("mail", ResourceKind.GROUP), *members)
    (top,) = resource_tree(Cluster(resources=resources), ResourceSettings())
    assert [each.id for each in top.members] == [each.id for each in members]
    return top.state


def test_a_group_runs_only_where_all_its_members_do() -> None:
    assert group(member("ip", "alpha"), member("disk", "alpha")) is ResourceState.RUNNING
    assert group(member("ip", "alpha"), member("disk")) is ResourceState.PARTLY
    assert group(member("ip"), member("disk")) is ResourceState.STOPPED
    failed = Resource("disk", parent="mail", failed=True, roles=(("alpha", "Started"),))
    assert group(member("ip", "alpha"), failed) is ResourceState.FAILED


def test_roles_are_named_where_they_are_special() -> None:
    clone = Resource("data-clone", ResourceKind.CLONE)
    data = Resource(
        "data", parent="data-clone", roles=(("alpha", "Master"), ("bravo", "Unpromoted"))
    )
    (top,) = resource_tree(Cluster(resources=(clone, data)), ResourceSettings())
    assert top.where == "alpha (promoted), bravo"


def test_failures_are_counted_and_the_last_one_is_told() -> None:
    cluster = Cluster(
        vms=(VM("web1", VMState.RUNNING),),
        failures=(Failure("web1", "alpha", "monitor", 7, "not running", None),),
        fail_counts=(FailCount("web1", "alpha", 3), FailCount("web1", "bravo", 1_000_000)),
    )
    (web1,) = resource_tree(cluster, ResourceSettings())
    assert web1.notes(0.0) == (
        "failed 3 times on alpha, last: monitor: not running",
        "failed permanently on bravo",
    )


def test_resources_stand_in_the_order_of_the_configuration_with_what_they_need() -> None:
    cluster = Cluster(vms=(VM("web1", VMState.RUNNING),), resources=(Resource("nfs"),))
    need = Dependency("after-nfs", "order", "nfs", "after")
    settings = ResourceSettings({"nfs": 0, "web1": 1}, {"web1": (need,)})
    nfs, web1 = resource_tree(cluster, settings)
    assert (nfs.id, web1.needs) == ("nfs", (need,))
