"""Which nodes hold up the start of a cluster, and what an operator can do about it. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Sequence

from msgspec import Struct

from backends.analysis.fencing import members
from backends.analysis.health.causes import failed_fencings, is_halted
from backends.analysis.health.problems import Suggestion
from backends.analysis.power.state import is_pacemaker_silent
from backends.model.cluster import LOST, Cluster, NodeKind, NodeState
from backends.model.shutdown import START_CLUSTER
from backends.model.text import all_of


class Holdup(Struct, frozen=True):
    """What a start waits for, and the steps after which the VMs run."""

    what: str
    steps: tuple[Suggestion, ...] = ()


def find_standstill(cluster: Cluster) -> Holdup | None:
    """Return the missing quorum or the failed fencing, if Pacemaker starts nothing for that."""
    if is_pacemaker_silent(cluster) or cluster.dc is None:
        return None
    lost = list_lost_members(cluster)
    go_on = Suggestion("then start the VMs", format_start(lost))
    if lost and is_halted(cluster):
        steps = (_advise_return(lost), *advise_lowering_votes(cluster), go_on)
        return Holdup(f"quorum, which the cluster cannot reach without {all_of(lost)}", steps)
    for node in cluster.nodes:
        if node.unclean and failed_fencings(cluster, node.name):
            steps = (*advise_manual_fencing(node.name), go_on)
            return Holdup(f"the fencing of {node.name}, which has failed", steps)
    return None


def find_pending(cluster: Cluster) -> Holdup | None:
    """Return the nodes with corosync but no Pacemaker. Nothing starts until it is probed there."""
    names = all_of(node.name for node in cluster.nodes if node.state is NodeState.PENDING)
    if not names or not cluster.quorum or is_pacemaker_silent(cluster):
        return None
    step = Suggestion(f"start Pacemaker on {names} if it is stopped", "systemctl start pacemaker")
    return Holdup(f"Pacemaker on {names}", (step,))


def judge_silent(names: Sequence[str]) -> Holdup:
    """Return the choice that an operator has about nodes that do not answer."""
    text = f"or start without {all_of(names)}, which Pacemaker will then fence"
    return Holdup(all_of(names), (_advise_return(names), Suggestion(text, format_start(names))))


def _advise_return(names: Sequence[str]) -> Suggestion:
    return Suggestion(
        f"power on or reconnect {all_of(names)}, and start the cluster", START_CLUSTER
    )


def format_start(without: Iterable[str]) -> str:
    """Return the command that starts the cluster without these nodes or resources."""
    return START_CLUSTER + "".join(f" --without {shlex.quote(name)}" for name in without)


def list_lost_members(cluster: Cluster) -> list[str]:
    return [n.name for n in cluster.nodes if n.kind is NodeKind.MEMBER and n.state in LOST]


def advise_lowering_votes(cluster: Cluster) -> tuple[Suggestion, ...]:
    """Return the steps to quorum if the lost nodes cannot be brought back."""
    lost, left = all_of(list_lost_members(cluster)), members(cluster)
    node = next(iter(left), "a remaining node")
    return (
        Suggestion(f"if that is not possible, make sure that the power to {lost} is off"),
        Suggestion(
            f"only then lower the expected votes on {node}", f"corosync-quorumtool -e {len(left)}"
        ),
    )


def advise_manual_fencing(name: str) -> tuple[Suggestion, ...]:
    return (
        Suggestion(f"power off {name} and verify that it is off"),
        Suggestion(
            "only then confirm the fencing",
            f"vmferry confirm-fencing {shlex.quote(name)}",
            "F",
        ),
    )
