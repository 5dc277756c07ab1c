"""What the loss of quorum means for the VMs. Pure.

Tested with crm_simulate 2.1.5: `stop`, `demote` and unknown values stop every VM. With `freeze` and
`ignore`, running VMs keep running and can be moved. So do those with `requires=nothing`, unless the
nodes fence themselves.
"""

from __future__ import annotations

from collections.abc import Collection

from backends.model.cluster import VM, Cluster

_MOVABLE = frozenset({"freeze", "ignore"})
_MEANINGS = {
    "freeze": "running VMs keep running, but the VMs from the lost nodes are not started here",
    "ignore": "Pacemaker continues as if it had quorum",
    "suicide": "the nodes of this partition fence themselves, with all their VMs",
    "fence": "the nodes of this partition are fenced, with all their VMs",
}
_STOPS = "Pacemaker stops all VMs in this partition"
_SPARED = "except those with requires=nothing"


def why_no_move(cluster: Cluster, vms: Collection[VM]) -> str | None:
    """Why these VMs cannot be moved without quorum; `None` if they can."""
    if cluster.quorum is not False or cluster.no_quorum_policy in _MOVABLE:
        return None
    stops = cluster.no_quorum_policy is not None and cluster.no_quorum_policy not in _MEANINGS
    spared = bool(vms) and not any(vm.needs_quorum for vm in vms)
    return None if stops and spared else without_quorum(cluster)


def without_quorum(cluster: Cluster) -> str | None:
    """What the loss of quorum means here; `None` if there is quorum, or if that is unknown."""
    if cluster.quorum is not False:
        return None
    meaning = meaning_of_no_quorum(cluster)
    return f"the cluster has no quorum{meaning and f': {meaning}'}"


def meaning_of_no_quorum(cluster: Cluster) -> str:
    """What Pacemaker does without quorum; empty if that is not known."""
    policy = cluster.no_quorum_policy
    if policy is None:
        return ""
    spared = any(not vm.needs_quorum for vm in cluster.vms)
    meaning = _MEANINGS.get(policy, f"{_STOPS}, {_SPARED}" if spared else _STOPS)
    return f"{meaning} (no-quorum-policy is {policy})"
