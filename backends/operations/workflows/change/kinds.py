"""One declaration for each kind of `Change`: its texts, how it is planned, and its opposite."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

from msgspec import Struct

from backends.model.change import Change, ChangeKind, ChangeStep, ExpectedState
from backends.model.cluster import Cluster
from backends.model.text import span_text
from backends.operations.workflows.change import bans, cleanup, nodes, resources, vms
from backends.operations.workflows.change.request import Planner


class ChangeSpec(Struct, frozen=True, kw_only=True):
    """How a kind of change is worded and planned. In its texts, `{0}` names the VM or node."""

    label: str
    """The action without its object, such as `Shut down`."""
    title: str
    doing: str
    """Such as `shutting down web1`."""
    done: str
    """The last line after a success. `{1}` names the node of a ban or preference."""
    title_with_node: str = ""
    """Replaces `title` for a single ban or preference, whose node is `{1}`."""
    doing_with_node: str = ""
    warning: str = ""
    """What the operator must know before anything else."""
    warning_for_several: str = ""
    no_undo: str = ""
    """Why it cannot be taken back."""
    plan: Planner
    plan_resource: Planner | None = None
    """For a resource that runs no VM; `None` if it is only for VMs."""
    of_nodes: bool = False
    """Whether it is about a node or the whole cluster."""
    opposite: ChangeKind | None = None
    """The kind that takes it back."""
    hazard: str = ""
    """What the operator confirms by typing the name; empty if a plain yes is enough."""
    word: str = ""
    """May be typed instead of the name, if the purpose is to end a guest."""

    @property
    def stops_guest(self) -> bool:
        """Return whether the purpose of this change is to stop or restart a guest."""
        return bool(self.word)

    def describe_title(self, name: str, steps: Sequence[ChangeStep]) -> str:
        """Return the title of a single change with these steps."""
        return (self.title_with_node or self.title).format(name, _find_node(steps))

    def describe_doing(self, name: str, steps: Sequence[ChangeStep]) -> str:
        """Say what a single change with these steps does."""
        return (self.doing_with_node or self.doing).format(name, _find_node(steps))

    def describe_done(self, name: str, steps: Sequence[ChangeStep]) -> str:
        """Return the last line of a single change with these steps."""
        return self.done.format(name, _find_node(steps))


def _find_node(steps: Sequence[ChangeStep]) -> str:
    """Return the node of the ban or preference that these steps set or remove."""
    return (steps[-1].node if steps else "") or "the node"


_NOBODY_WATCHES = (
    "Pacemaker will no longer monitor {0}. If it fails, Pacemaker will not restart it or move it "
    "to another node."
)
_EXPIRED = "the constraint has expired"
SPECS: Mapping[ChangeKind, ChangeSpec] = {
    ChangeKind.START: ChangeSpec(
        label="Start",
        title="Start {0}",
        doing="starting {0}",
        done="{0} is running",
        plan=vms.start,
        plan_resource=resources.start_or_stop,
        opposite=ChangeKind.STOP,
    ),
    ChangeKind.STOP: ChangeSpec(
        label="Shut down",
        title="Shut down {0}",
        doing="shutting down {0}",
        done="{0} is shut down and will stay off until you start it",
        plan=vms.stop,
        plan_resource=resources.start_or_stop,
        opposite=ChangeKind.START,
        word="STOP",
        hazard="stop {0}",
        warning_for_several="These guests will stay off until you start them.",
        warning="This shuts down {0}. Pacemaker will not start it again.",
    ),
    ChangeKind.RESTART: ChangeSpec(
        label="Restart",
        title="Restart {0}",
        doing="restarting {0}",
        done="{0} was restarted",
        plan=vms.restart,
        plan_resource=resources.start_or_stop,
        word="REBOOT",
        hazard="restart {0}",
        warning_for_several="THIS REBOOTS THESE GUESTS. They may all be down at the same time.",
        warning="THIS REBOOTS THE GUEST OF {0}: it will be shut down and started again.",
        no_undo="a restart discards the contents of memory",
    ),
    ChangeKind.POWER_OFF: ChangeSpec(
        label="Power off",
        title="Power off {0}",
        doing="powering off {0}",
        done="{0} is powered off and will stay off until you start it",
        plan=vms.power_off,
        opposite=ChangeKind.START,
        word="POWEROFF",
        hazard="power off {0}",
        warning_for_several="THIS CUTS THE POWER TO {0}. Unsaved data will be lost.",
        warning=(
            "THIS CUTS THE POWER TO {0}, like pulling the plug. Data that the guest has not "
            "written to disk will be lost. Pacemaker will not start it again."
        ),
    ),
    ChangeKind.MAINTENANCE: ChangeSpec(
        label="Maintenance",
        title="Put {0} into maintenance mode",
        doing="putting {0} into maintenance mode",
        done="{0} is in maintenance mode",
        plan=vms.begin_maintenance,
        plan_resource=resources.switch_maintenance,
        opposite=ChangeKind.END_MAINTENANCE,
        warning=_NOBODY_WATCHES,
        warning_for_several="Pacemaker will no longer monitor or recover {0}.",
    ),
    ChangeKind.END_MAINTENANCE: ChangeSpec(
        label="End maintenance",
        title="Take {0} out of maintenance mode",
        doing="taking {0} out of maintenance mode",
        done="{0} is out of maintenance mode",
        plan=vms.end_maintenance,
        plan_resource=resources.switch_maintenance,
        opposite=ChangeKind.MAINTENANCE,
    ),
    ChangeKind.UNMANAGE: ChangeSpec(
        label="Unmanage",
        title="Stop Pacemaker from managing {0}",
        doing="making {0} unmanaged",
        done="{0} is now unmanaged",
        plan=vms.unmanage,
        plan_resource=resources.switch_management,
        opposite=ChangeKind.MANAGE,
        warning_for_several="Pacemaker will no longer start, stop, move or recover {0}.",
        warning=(
            "Pacemaker will still monitor {0} and report failures, but not start, stop or "
            "move it, even if its node fails."
        ),
    ),
    ChangeKind.MANAGE: ChangeSpec(
        label="Manage again",
        title="Let Pacemaker manage {0} again",
        doing="letting Pacemaker manage {0}",
        done="Pacemaker is managing {0} again",
        plan=vms.manage,
        plan_resource=resources.switch_management,
        opposite=ChangeKind.UNMANAGE,
    ),
    ChangeKind.NODE_MAINTENANCE: ChangeSpec(
        label="Maintenance",
        title="Put node {0} into maintenance mode",
        doing="putting {0} into maintenance mode",
        done="{0} is in maintenance mode",
        plan=nodes.switch_node_maintenance,
        of_nodes=True,
        opposite=ChangeKind.END_NODE_MAINTENANCE,
        warning=(
            "Pacemaker will no longer monitor anything on {0}. Its VMs will keep running there. "
            "To move them away, evacuate the node instead."
        ),
    ),
    ChangeKind.END_NODE_MAINTENANCE: ChangeSpec(
        label="End maintenance",
        title="Take node {0} out of maintenance mode",
        doing="taking {0} out of maintenance mode",
        done="{0} is out of maintenance mode",
        plan=nodes.switch_node_maintenance,
        of_nodes=True,
        opposite=ChangeKind.NODE_MAINTENANCE,
    ),
    ChangeKind.CLUSTER_MAINTENANCE: ChangeSpec(
        label="Maintenance",
        title="Put the whole cluster into maintenance mode",
        doing="putting the cluster into maintenance mode",
        done="the cluster is in maintenance mode",
        plan=nodes.switch_cluster_maintenance,
        of_nodes=True,
        opposite=ChangeKind.END_CLUSTER_MAINTENANCE,
        warning=(
            "Pacemaker will no longer monitor anything. If a guest or a node fails, no VM will be "
            "restarted."
        ),
    ),
    ChangeKind.END_CLUSTER_MAINTENANCE: ChangeSpec(
        label="Take the cluster out of maintenance mode",
        title="Take the whole cluster out of maintenance mode",
        doing="taking the cluster out of maintenance mode",
        done="the cluster is out of maintenance mode",
        plan=nodes.switch_cluster_maintenance,
        of_nodes=True,
        opposite=ChangeKind.CLUSTER_MAINTENANCE,
    ),
    ChangeKind.CLEANUP: ChangeSpec(
        label="Clean up failures",
        title="Clean up the failures of {0}",
        doing="cleaning up the failures of {0}",
        done="the failures of {0} have been cleaned up",
        plan=cleanup.plan_cleanup,
        plan_resource=cleanup.plan_cleanup,
        no_undo="Pacemaker forgets the failures",
    ),
    ChangeKind.REFRESH: ChangeSpec(
        label="Probe again",
        title="Probe {0} again on all nodes",
        doing="probing {0} again",
        done="Pacemaker has probed {0} again",
        plan=cleanup.plan_refresh,
        plan_resource=cleanup.plan_refresh,
        no_undo="Pacemaker forgets its operation history and its failures",
    ),
    ChangeKind.PREFER: ChangeSpec(
        label="Prefer current node",
        title="Make {0} prefer a node",
        doing="making {0} prefer a node",
        title_with_node="Make {0} prefer {1}",
        doing_with_node="making {0} prefer {1}",
        done="{0} now prefers {1}",
        plan=bans.plan_constraint,
        opposite=ChangeKind.LIFT_PREFERENCE,
    ),
    ChangeKind.LIFT_PREFERENCE: ChangeSpec(
        label="Remove the preference",
        title="Remove the node preference of {0}",
        doing="removing the node preference of {0}",
        done="{0} no longer prefers {1}",
        plan=bans.plan_lift,
        opposite=ChangeKind.PREFER,
        no_undo=_EXPIRED,
    ),
    ChangeKind.BAN: ChangeSpec(
        label="Ban from current node",
        title="Ban {0} from a node",
        doing="banning {0} from a node",
        title_with_node="Ban {0} from {1}",
        doing_with_node="banning {0} from {1}",
        done="{0} is banned from {1}",
        plan=bans.plan_constraint,
        opposite=ChangeKind.LIFT_BAN,
    ),
    ChangeKind.CONFIRM_FENCING: ChangeSpec(
        label="Confirm fencing",
        title="Confirm that {0} is powered off",
        doing="confirming the fencing of {0}",
        done="Pacemaker now treats {0} as fenced",
        plan=nodes.confirm_fencing,
        of_nodes=True,
        hazard="confirm that it has no power",
        warning=(
            "ONLY CONFIRM THIS IF YOU HAVE SEEN THAT {0} HAS NO POWER. Pacemaker may then start "
            "its VMs elsewhere. If they still run on {0}, two instances will write to the same "
            "disks and destroy them."
        ),
        no_undo="Pacemaker treats the node as fenced from then on",
    ),
    ChangeKind.LIFT_BAN: ChangeSpec(
        label="Remove the ban",
        title="Remove the ban on {0}",
        doing="removing the ban on {0}",
        title_with_node="Allow {0} on {1} again",
        doing_with_node="allowing {0} on {1} again",
        done="{0} may run on {1} again",
        plan=bans.plan_lift,
        opposite=ChangeKind.BAN,
        no_undo=_EXPIRED,
    ),
}


def find_restored_home(steps: Iterable[ChangeStep]) -> str | None:
    """Return the node that the VM prefers again after these steps, which undo a preference."""
    return next((step.node for step in steps if step.until == ExpectedState.PREFERRED), None)


def warning_of(cluster: Cluster, change: Change, started: Collection[str] = ()) -> str:
    """Return the warning at the top of this change's plan, such as that the guest is rebooted; it
    may be empty. `started`: what is started together with it."""
    name, resource = change.name, cluster.resource(change.vm)
    if change.kind is ChangeKind.LIFT_PREFERENCE and (home := find_restored_home(change.steps)):
        return f"This restores the earlier preference of {name} for {home}."
    if change.kind in (ChangeKind.BAN, ChangeKind.PREFER):
        what = "will be banned from" if change.kind is ChangeKind.BAN else "will prefer"
        text = f"{name} {what} {change.steps[-1].node}"
        if change.lifetime_s is None:
            return f"{text} until you remove the constraint."
        return f"{text} for {span_text(change.lifetime_s)}. After that, Pacemaker may move it."
    if change.kind is ChangeKind.START and (vm := cluster.vm(change.vm)) is not None:
        if vms.has_ended_unnoticed(vm):
            return (
                f"The guest of {name} has ended, but Pacemaker still takes it for started. "
                "It first records a stop, and then starts the guest."
            )
        return vms.describe_left_off(cluster, vm, started)
    if resource is None or not SPECS[change.kind].stops_guest:
        return SPECS[change.kind].warning.format(name)
    if resource.is_fence_device:
        return (
            f"While {name} is stopped, it cannot fence, so the VMs of a failed node may stay down."
        )
    return (
        f"This stops {name} on all nodes. Pacemaker first stops whatever depends on it through a "
        "constraint or a group. Any other guest that uses it loses access to it."
    )
