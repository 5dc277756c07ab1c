"""What the kinds of `Change` are called, and what an operator must know of them."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from backends.model.change import Change, ChangeKind
from backends.model.cluster import Cluster
from backends.model.text import span_text


class Texts(Struct, frozen=True):
    """`{0}` is the name of the VM or node."""

    label: str
    title: str
    doing: str
    """Such as `shutting down web1`."""
    done: str
    warning: str = ""
    """What the operator must know before anything else."""
    no_undo: str = ""
    """Why it cannot be taken back."""


STOPPING = frozenset({ChangeKind.STOP, ChangeKind.RESTART, ChangeKind.POWER_OFF})
"""The changes whose purpose is to end the guest of their VM."""
_NOBODY_WATCHES = (
    "Pacemaker will no longer monitor {0}: after a failure it is neither started again nor moved "
    "to another node."
)
_EXPIRED = "the constraint has expired"
TEXTS: Mapping[ChangeKind, Texts] = {
    ChangeKind.START: Texts("Start", "Start {0}", "starting {0}", "{0} is running"),
    ChangeKind.STOP: Texts(
        "Shut down",
        "Shut down {0}",
        "shutting down {0}",
        "{0} is shut down until somebody starts it",
        warning="This shuts down the guest of {0}. Pacemaker will not start it again.",
    ),
    ChangeKind.RESTART: Texts(
        "Restart",
        "Restart {0}",
        "restarting {0}",
        "{0} was restarted",
        warning="THIS REBOOTS THE GUEST OF {0}: it is shut down, and started again.",
        no_undo="anything restarted has lost its memory contents",
    ),
    ChangeKind.POWER_OFF: Texts(
        "Power off",
        "Power off {0}",
        "powering off {0}",
        "{0} is powered off until somebody starts it",
        warning=(
            "THIS CUTS THE POWER TO {0}, as if its plug were pulled: data its guest has not "
            "written to disk is lost. Pacemaker does not start it again."
        ),
    ),
    ChangeKind.MAINTENANCE: Texts(
        "Maintenance",
        "Put {0} into maintenance mode",
        "putting {0} into maintenance mode",
        "{0} is in maintenance mode",
        warning=_NOBODY_WATCHES,
    ),
    ChangeKind.END_MAINTENANCE: Texts(
        "End maintenance",
        "Take {0} out of maintenance mode",
        "taking {0} out of maintenance mode",
        "{0} is out of maintenance mode",
    ),
    ChangeKind.UNMANAGE: Texts(
        "Unmanage",
        "Have Pacemaker stop managing {0}",
        "making {0} unmanaged",
        "{0} is unmanaged",
        warning=(
            "Pacemaker will still monitor {0} and report failures, but not start, stop or "
            "move it, even if its node fails."
        ),
    ),
    ChangeKind.MANAGE: Texts(
        "Manage again",
        "Let Pacemaker manage {0} again",
        "letting Pacemaker manage {0}",
        "Pacemaker manages {0}",
    ),
    ChangeKind.NODE_MAINTENANCE: Texts(
        "Maintenance",
        "Put node {0} into maintenance mode",
        "putting {0} into maintenance mode",
        "{0} is in maintenance mode",
        warning=(
            "Pacemaker will no longer monitor anything on {0}. The VMs there keep running; none "
            "is moved away: to empty the node, evacuate it instead."
        ),
    ),
    ChangeKind.END_NODE_MAINTENANCE: Texts(
        "End maintenance",
        "Take node {0} out of maintenance mode",
        "taking {0} out of maintenance mode",
        "{0} is out of maintenance mode",
    ),
    ChangeKind.CLUSTER_MAINTENANCE: Texts(
        "Maintenance",
        "Put the whole cluster into maintenance mode",
        "putting the cluster into maintenance mode",
        "the cluster is in maintenance mode",
        warning=(
            "Pacemaker will no longer monitor anything: no VM is started again after a failure of "
            "its guest or of its node."
        ),
    ),
    ChangeKind.END_CLUSTER_MAINTENANCE: Texts(
        "Take the cluster out of maintenance mode",
        "Take the whole cluster out of maintenance mode",
        "taking the cluster out of maintenance mode",
        "the cluster is out of maintenance mode",
    ),
    ChangeKind.CLEANUP: Texts(
        "Clean up failures",
        "Clean up the failures of {0}",
        "cleaning up the failures of {0}",
        "the failures of {0} are cleaned up",
        no_undo="Pacemaker forgets the failures",
    ),
    ChangeKind.REFRESH: Texts(
        "Probe again",
        "Probe {0} again on all nodes",
        "probing {0} again",
        "Pacemaker has probed {0} again",
        no_undo="Pacemaker forgets its operation history and its failures",
    ),
    ChangeKind.PREFER: Texts(
        "Prefer its node",
        "Let {0} prefer a node",
        "letting {0} prefer a node",
        "{0} prefers the node",
    ),
    ChangeKind.LIFT_PREFERENCE: Texts(
        "Lift the preference",
        "Lift the node preference of {0}",
        "lifting the preference of {0}",
        "{0} no longer prefers the node",
        no_undo=_EXPIRED,
    ),
    ChangeKind.BAN: Texts(
        "Ban from its node",
        "Ban {0} from a node",
        "banning {0} from a node",
        "{0} is banned from the node",
    ),
    ChangeKind.CONFIRM_FENCING: Texts(
        "Confirm fencing",
        "Confirm that {0} is powered off",
        "confirming the fencing of {0}",
        "{0} counts as fenced",
        warning=(
            "ONLY CONFIRM THIS IF YOU HAVE SEEN THAT {0} HAS NO POWER. Pacemaker then starts its "
            "VMs elsewhere. If they still run on {0}, both copies write to the same disks and "
            "destroy them."
        ),
        no_undo="the VMs of the node are started elsewhere",
    ),
    ChangeKind.LIFT_BAN: Texts(
        "Lift the ban",
        "Allow {0} on the node again",
        "allowing {0} on the node again",
        "{0} may run on the node again",
        no_undo=_EXPIRED,
    ),
}


def warning_of(cluster: Cluster, change: Change) -> str:
    """What the operator must know of this change before anything else; it may be empty."""
    name, resource = change.name, cluster.resource(change.vm)
    if change.kind in (ChangeKind.BAN, ChangeKind.PREFER):
        what = "is banned from" if change.kind is ChangeKind.BAN else "prefers"
        text = f"{name} {what} {change.steps[-1].node}"
        if change.lifetime_s is None:
            return f"{text} until that is lifted."
        return f"{text} for {span_text(change.lifetime_s)}. Then Pacemaker may move it by itself."
    if resource is None or change.kind not in STOPPING:
        return TEXTS[change.kind].warning.format(name)
    if resource.is_fence_device:
        return f"While {name} is stopped, it fences no node: the VMs of a lost node may stay down."
    return (
        f"This stops {name} on all nodes. Pacemaker first stops whatever depends on it through a "
        "constraint or a group. Other guests that use it keep running, but lose access to it."
    )
