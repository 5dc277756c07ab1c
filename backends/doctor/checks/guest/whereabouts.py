"""Whether each guest runs once, and where Pacemaker has recorded it."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from backends.analysis.health.sightings import advise_on_sighting, describe_sighting
from backends.analysis.op_history import places
from backends.doctor.check import Check
from backends.doctor.context import CheckContext
from backends.model.cluster import VM, Cluster, VMState
from backends.model.findings import Code, Finding, Fix, State, Topic
from backends.model.impact import UNPROTECTED, Impact, Now
from backends.model.text import all_of, with_reason
from backends.pacemaker.domains import advise_renaming, is_usable_name

CHECK_NAME = "where it runs"
_AT_REST = (VMState.RUNNING, VMState.FAILED, VMState.BLOCKED)


def judge(context: CheckContext) -> Iterator[Finding]:
    cluster = context.sampled or context.cluster
    for vm in cluster.vms:
        if vm.found_on:
            yield _report(cluster, vm, describe_sighting(vm), vm.found_on)
        elif vm.state in _AT_REST and len(nodes := places(vm)) > 1 and not cluster.migration(vm.id):
            yield _report(cluster, vm, f"Pacemaker reports it as active on {all_of(nodes)}", nodes)
    for node in cluster.nodes:
        if names := [domain.name for domain in node.unmanaged_domains]:
            seen = f"Pacemaker has no resource for {all_of(names)}"
            why = "evacuations skip such guests, and they stop with their node"
            fixes = tuple(map(_advise_adoption, names))
            yield Finding(
                Topic.NODE,
                "unmanaged domains",
                State.WARNING,
                seen,
                why,
                node.name,
                fixes=fixes,
                impact=UNPROTECTED,
            )


def _advise_adoption(domain: str) -> Fix:
    if is_usable_name(domain):
        return Fix((f"# to change that, run vmferry adopt {shlex.quote(domain)}",))
    return Fix((f"# it needs a simpler name to be adopted: {advise_renaming(domain)}",))


def _report(cluster: Cluster, vm: VM, seen: str, nodes: tuple[str, ...]) -> Finding:
    """It has no effect of its own: the cluster state already rules out any move."""
    why = "two instances of a guest destroy its disk"
    if len(nodes) == 1:
        why = "Pacemaker may start a second instance on the same disk"
    if vm.found_on:
        why = with_reason(why, advise_on_sighting(cluster, vm))
    look = shlex.join(("virsh", "-c", "qemu:///system", "dominfo", vm.domain or vm.id))
    fixes = tuple(Fix((look,), node=node) for node in nodes if len(nodes) > 1)
    return Finding(
        Topic.NODE,
        CHECK_NAME,
        State.WRONG,
        seen,
        why,
        vm=vm.id,
        fixes=fixes,
        impact=Impact(now=Now.IMPAIRED),
        in_state=True,
        code=Code.WHEREABOUTS,
    )


CHECK = Check(
    Topic.NODE, CHECK_NAME, judge, in_plan=(CHECK_NAME,), on_every_node=("unmanaged domains",)
)
