"""Commands that take a node down or bring it up: its services, its power, and fencing."""

from __future__ import annotations

from collections.abc import Sequence

from backends.model.meaning import Meaning, Verb
from backends.model.plan import Command


def confirm_fencing(node: str) -> Command:
    """Tell the fencer that the node has no power. If that is wrong, its VMs run twice."""
    return Command(
        ("stonith_admin", "--confirm", node),
        f"confirm that {node} is powered off",
        meaning=Meaning(Verb.CONFIRM_FENCING, node=node),
    )


def reboot(node: str, words: Sequence[str]) -> Command:
    """Reboot an empty node with the command that the operator has given."""
    return Command(tuple(words), f"reboot {node}", node)


def start_units(node: str, units: Sequence[str]) -> Command:
    """Start the cluster's services on a node where they are not enabled at boot."""
    purpose = f"start the cluster on {node}, where it does not start automatically"
    return Command(("systemctl", "start", *units), purpose, node)


def systemctl(node: str, verb: str, *units: str) -> Command:
    return Command(("systemctl", verb, *units), f"{verb} {' and '.join(units)} on {node}", node)


def edit_saved_cib(node: str, command: Command) -> Command:
    """Apply a command to the CIB on the disk of a node where Pacemaker does not run."""
    script = 'CIB_file=/var/lib/pacemaker/cib/cib.xml exec flock /var/lib/pacemaker/cib "$@"'
    argv = ("sh", "-c", script, "vmferry", *command.argv)
    return Command(argv, f"{command.purpose}, in the CIB on the disk of {node}", node)


def power_off_node(node: str, words: Sequence[str]) -> Command:
    """Power off an empty node with the command that the operator has given."""
    return Command(tuple(words), f"power off {node}", node)


def clear_sbd_slot(node: str, disks: Sequence[str]) -> Command:
    """Clear the node's SBD slot. With `SBD_STARTMODE=clean`, a fenced node needs this to rejoin."""
    devices = (word for disk in disks for word in ("-d", disk))
    return Command(("sbd", *devices, "message", node, "clear"), f"let SBD start on {node}", node)


def fence(node: str, by: str) -> Command:
    """Have the cluster's fence device restart a node. `by`: another node, which asks for it."""
    purpose = f"cut the power to {node} using its fence device"
    return Command(("stonith_admin", "--reboot", node), purpose, by)


def leave_lockspace(lockspace: str, node: str) -> Command:
    """Leave a lockspace of sanlock. That kills each guest that has a lease in it."""
    purpose = f"leave sanlock's lockspace {lockspace.partition(':')[0]} on {node}"
    return Command(("sanlock", "client", "rem_lockspace", "-s", lockspace), purpose, node)
