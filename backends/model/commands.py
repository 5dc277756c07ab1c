"""The commands that change a cluster, argument by argument.

Sources: crm_resource(8) and crm_standby(8) of Pacemaker 2.1, virsh(1) of libvirt 9. The operator
sees each command before it is sent. Those that are marked as an `Edit` say what a part of a
conditional write does: `cib/editor.py` makes the command of it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from hashlib import sha256
from itertools import chain
from xml.etree import ElementTree

from backends.model.cluster import Constraint, ConstraintKind
from backends.model.meaning import Meaning, Verb
from backends.model.plan import Command, Edit
from backends.model.quoting import escaped
from backends.model.replace import replace
from backends.model.shutdown import SHUTDOWN, NodeMark
from backends.model.vm_settings import Options

MAINTENANCE = "maintenance"
HELD = "TRUE"
"""The value of `maintenance` in a hold. Pacemaker ignores its case, and other tools write `true`,
so it shows when a colleague puts a held resource into maintenance mode."""
ROLLING_REBOOT = "vmferry-rolling-reboot"
"""The node attribute that tells everybody that a rolling reboot is under way, and whose it is."""
MARK_TIME = "%Y-%m-%d %H:%M:%S %z"

SET_CONSTRAINTS = (
    "cibadmin",
    "--modify",
    "--allow-create",
    "--scope",
    "constraints",
    "--xml-text",
)
SET_OPERATION = ("cibadmin", "--modify", "--allow-create", "--scope", "resources", "--xml-text")
LIBVIRT_URI = "qemu:///system"
"""Without this URI, virsh of a login other than root asks that user's own daemon."""
LIBVIRT_FOLDER = "/etc/libvirt/qemu"
"""Where libvirt stores the domains that it has defined."""
VIRSH = ("virsh", "-c", LIBVIRT_URI)
PATCH = ("cibadmin", "--patch", "--xml-text")
_WHICH = frozenset({"id", "name", "interval"})


def patch(text: str, purpose: str) -> Command:
    """Make several changes in one write, which is refused if the configuration has changed."""
    return Command((*PATCH, text), purpose, meaning=Meaning(Verb.PATCH))


def permanent(command: Command) -> Command:
    """Mark the command as a permanent edit."""
    return replace(command, edit=Edit())


def for_now(command: Command, cause: str | None = None) -> Command:
    """Mark the command as a temporary edit, which the operation reverts at its end."""
    return replace(command, edit=Edit(lasts=False, cause=cause))


def together(write: str, edits: Iterable[Command]) -> tuple[Command, ...]:
    """Mark the commands as edits that take effect all at once, or not at all."""
    return tuple(replace(each, edit=replace(each.edit or Edit(), write=write)) for each in edits)


def move(vm: str, node: str) -> Command:
    """Prefer `node` with INFINITY, and lift a ban on it."""
    return Command(
        ("crm_resource", "--move", "--resource", vm, "--node", node),
        f"tell Pacemaker to run {vm} on {node}",
        meaning=Meaning(Verb.MOVE, (vm,), node),
    )


def move_together(places: Mapping[str, str]) -> Command:
    """Prefer a node for each VM in a single write, so that the VMs migrate in parallel.

    Each write makes Pacemaker plan again, and it starts nothing new while an operation runs: with
    separate moves, the second would wait for the first. The constraints are those of `crm_resource
    --move`.
    """
    locations = "".join(
        f'<rsc_location id="cli-prefer-{escaped(vm)}" rsc="{escaped(vm)}" role="Started" '
        f'node="{escaped(node)}" score="INFINITY"/>'
        for vm, node in places.items()
    )
    told = ", ".join(f"{vm} on {node}" for vm, node in places.items())
    text = f"<constraints>{locations}</constraints>"
    return Command(
        (*SET_CONSTRAINTS, text),
        f"tell Pacemaker to run {told}",
        meaning=Meaning(Verb.MOVE, tuple(places)),
    )


def moves(places: Mapping[str, str], *, keep: bool = False) -> Command:
    """Return the edit that moves these VMs. `keep`: the constraints stay afterwards."""
    command = move(*next(iter(places.items()))) if len(places) == 1 else move_together(places)
    edit = Edit(lasts=keep, moves=tuple(places), targets=tuple(places.values()))
    return replace(command, edit=edit)


def pin(places: Mapping[str, str]) -> Command:
    """Return the temporary edit that keeps VMs on the nodes where they run."""
    told = ", ".join(f"{vm} on {node}" for vm, node in places.items())
    return for_now(replace(move_together(places), purpose=f"keep {told}"))


def unpin(places: Mapping[str, str]) -> tuple[Command, ...]:
    return tuple(permanent(clear_move(vm, node)) for vm, node in places.items())


def clear_node_history(vm: str, node: str) -> Command:
    """Delete the VM's operation history on a node where it does not run, and probe it there.

    If the configuration changes during the memory copy, Pacemaker 2.1.5 mistakes the `migrate_from`
    of an earlier migration to that node for the current one. It then stops the guest and starts it
    again.
    """
    return Command(
        ("crm_resource", "--refresh", "--resource", vm, "--node", node, "--force"),
        f"clear the operation history and the failures of {vm} on {node}",
        meaning=Meaning(Verb.REFRESH, (vm,), node),
    )


def delete_histories(vms: Sequence[str], node: str) -> Command:
    """Like `clear_node_history`, for several VMs that have left the node without a failure.
    Pacemaker probes whatever has no history."""
    names = " or ".join(f"@id='{vm}'" for vm in vms)
    path = f"/cib/status/node_state[@uname='{node}']/lrm/lrm_resources/lrm_resource[{names}]"
    return Command(
        ("cibadmin", "--delete-all", "--force", "--xpath", path),
        f"clear the operation history of {', '.join(vms)} on {node}",
        meaning=Meaning(Verb.REFRESH, tuple(vms), node),
    )


def clear(vm: str) -> Command:
    """Remove every `cli-prefer-*` and `cli-ban-*` constraint of the VM."""
    return Command(
        ("crm_resource", "--clear", "--resource", vm),
        f"remove the constraints left by moves and bans of {vm}",
        meaning=Meaning(Verb.CLEAR, (vm,)),
    )


def clear_move(vm: str, node: str) -> Command:
    """Remove the constraint of a move to this node, and a ban on it. Bans on other nodes stay."""
    return Command(
        ("crm_resource", "--clear", "--resource", vm, "--node", node),
        f"remove the constraint of the move of {vm} to {node}",
        meaning=Meaning(Verb.CLEAR, (vm,), node),
    )


def ban(vm: str, node: str, lifetime: str | None = None) -> Command:
    """Keep the VM from a node. `lifetime`: an ISO 8601 duration such as `PT2H`."""
    words = ("--ban", "--resource", vm, "--node", node)
    limit = () if lifetime is None else ("--lifetime", lifetime)
    return Command(
        ("crm_resource", *words, *limit),
        f"ban {vm} from {node}",
        meaning=Meaning(Verb.BAN, (vm,), node),
    )


def add_constraint(constraint: Constraint) -> Command:
    """Set a ban or a preference with the elements and ids that `crm_resource` writes."""
    name, vm, node = map(escaped, (constraint.id, constraint.vm, constraint.node or ""))
    score, ids = "-INFINITY", [f"{name}-{part}" for part in ("rule", "expr", "lifetime")]
    if constraint.kind is ConstraintKind.PREFER:
        score, ids = "INFINITY", [f"cli-prefer-{x}-{vm}" for x in ("rule", "expr", "lifetime-end")]
    rest = f' node="{node}" score="{score}"/>'
    if constraint.expires is not None:
        rest = (
            f'><rule id="{ids[0]}" score="{score}" boolean-op="and"><expression id="{ids[1]}" '
            f'attribute="#uname" operation="eq" value="{node}" type="string"/><date_expression '
            f'id="{ids[2]}" operation="lt" end="{escaped(constraint.expires)}"/>'
            "</rule></rsc_location>"
        )
    text = f'<constraints><rsc_location id="{name}" rsc="{vm}" role="Started"{rest}</constraints>'
    return Command(
        (*SET_CONSTRAINTS, text),
        f"set the constraint {constraint.id}",
        meaning=Meaning(Verb.SET_CONSTRAINT, (constraint.vm,), constraint.node, name=constraint.id),
    )


def delete_constraint(name: str) -> Command:
    """Remove a constraint by its id. `crm_resource --clear` leaves those whose node has left the
    cluster."""
    return delete_element("rsc_location", name, f"remove the constraint {name}")


def delete_nvpair(name: str) -> Command:
    """Remove one value by its id, if several sets contain the same name."""
    return delete_element("nvpair", name, f"remove the value {name}")


def set_option(name: str, value: str) -> Command:
    words = ("--type", "crm_config", "--name", name, "--update", value)
    return Command(
        ("crm_attribute", *words),
        f"set {name}={value}",
        meaning=Meaning(Verb.SET_OPTION, settings=((name, value),)),
    )


def delete_option(name: str) -> Command:
    """Let a cluster option have its default again."""
    words = ("--type", "crm_config", "--name", name, "--delete")
    return Command(
        ("crm_attribute", *words),
        f"remove the cluster option {name}",
        meaning=Meaning(Verb.SET_OPTION, settings=((name, None),)),
    )


def reprobe(vm: str, node: str | None = None) -> Command:
    """Delete the VM's operation history, and probe it again. A VM has to be in maintenance.

    `--cleanup` deletes the history only where something failed. What it leaves of an earlier
    migration to this node then looks like a migration that never arrived, and the scheduler plans a
    restart (2.1.5). `--force` leaves out the rest of a group, which is not in maintenance. Without
    a node, this covers all nodes, and waits forever for one whose Pacemaker has stopped while its
    corosync runs.
    """
    where = () if node is None else ("--node", node)
    return Command(
        ("crm_resource", "--refresh", "--resource", vm, *where, "--force"),
        f"clear the operation history of {vm}, and probe where it runs"
        + (f" (only {node})" if node else ""),
        meaning=Meaning(Verb.REFRESH, (vm,), node),
    )


def cleanup(resource: str, node: str) -> Command:
    """Delete the failures of a resource on a node. Never use it for a VM that is not in
    maintenance, or for another member of its group."""
    return Command(
        ("crm_resource", "--cleanup", "--resource", resource, "--node", node),
        f"clean up the failures of {resource} on {node}",
        meaning=Meaning(Verb.CLEAN_UP, (resource,), node),
    )


def set_meta(vm: str, name: str, value: str) -> Command:
    words = ("--meta", "--set-parameter", name, "--parameter-value", value)
    return Command(
        ("crm_resource", "--resource", vm, *words),
        f"set {name}={value} on {vm}",
        meaning=Meaning(Verb.SET_META, (vm,), settings=((name, value),)),
    )


def delete_meta(vm: str, name: str) -> Command:
    words = ("--meta", "--delete-parameter", name)
    return Command(
        ("crm_resource", "--resource", vm, *words),
        f"remove {name} from {vm}",
        meaning=Meaning(Verb.SET_META, (vm,), settings=((name, None),)),
    )


def restore_meta(vm: str, name: str, before: str | None) -> Command:
    """Set a meta attribute back to `before`; `None` removes it."""
    return delete_meta(vm, name) if before is None else set_meta(vm, name, before)


def set_maintenance(vm: str) -> Command:
    """Put the VM into maintenance: Pacemaker no longer starts, stops or moves it."""
    command = set_meta(vm, MAINTENANCE, "true")
    return replace(command, purpose=f"put {vm} into maintenance mode")


def restore_maintenance(vm: str, before: str | None) -> Command:
    """Set its maintenance attribute back to `before`; `None` removes it."""
    command = restore_meta(vm, MAINTENANCE, before)
    return replace(command, purpose=f"take {vm} out of maintenance mode")


def hold(resource: str, cause: str, why: str = "") -> Command:
    """Put a resource into maintenance mode temporarily, on behalf of the resource `cause`."""
    purpose = f"{set_maintenance(resource).purpose}{why}"
    return for_now(replace(set_meta(resource, MAINTENANCE, HELD), purpose=purpose), cause)


def release(resource: str, before: str | None) -> Command:
    """End a `hold`. If a colleague has written the attribute since, that value stays."""
    return permanent(restore_maintenance(resource, before))


def take_turns(turns: Mapping[str, str]) -> Command:
    """Add temporary orders, so that each VM migrates only after another VM has arrived."""
    orders = "".join(
        f'<rsc_order id="{escaped(turn_id(vm))}" first="{escaped(first)}" then="{escaped(vm)}" '
        'kind="Serialize"/>'
        for vm, first in turns.items()
    )
    what = ", ".join(f"{vm} after {first}" for vm, first in turns.items())
    purpose = f"migrate {what}"
    return for_now(
        Command(
            (*SET_CONSTRAINTS, f"<constraints>{orders}</constraints>"),
            purpose,
            meaning=Meaning(Verb.SERIALIZE, tuple(turns)),
        )
    )


def turn_id(vm: str) -> str:
    """Return the id of the order by which this VM waits for its turn."""
    return f"vmferry-{vm}-turn"


def set_node_attribute(node: str, name: str, value: str | None, purpose: str) -> Command:
    """Set a permanent attribute of a node; `None` deletes the attribute."""
    change = ("--delete",) if value is None else ("--update", value)
    return Command(
        ("crm_attribute", "--node", node, "--name", name, *change),
        purpose,
        meaning=Meaning(Verb.SET_NODE_ATTRIBUTE, node=node, settings=((name, value),)),
    )


def set_node_maintenance(node: str) -> Command:
    """Put a node into maintenance mode: Pacemaker no longer manages or monitors anything there."""
    return set_node_attribute(node, MAINTENANCE, "true", f"put {node} into maintenance mode")


def end_node_maintenance(node: str) -> Command:
    return set_node_attribute(node, MAINTENANCE, None, f"take {node} out of maintenance mode")


def confirm_fencing(node: str) -> Command:
    """Tell the fencer that the node has no power. If that is wrong, its VMs run twice."""
    return Command(
        ("stonith_admin", "--confirm", node),
        f"confirm that {node} is powered off",
        meaning=Meaning(Verb.CONFIRM_FENCING, node=node),
    )


def mark_for_reboot(node: str, mark: str) -> Command:
    """Tell everybody that a rolling reboot is going to reboot the node."""
    return set_node_attribute(
        node, ROLLING_REBOOT, mark, f"mark {node} as part of a rolling reboot"
    )


def unmark_for_reboot(node: str) -> Command:
    return set_node_attribute(
        node, ROLLING_REBOOT, None, f"remove the rolling reboot mark from {node}"
    )


def reboot(node: str, words: Sequence[str]) -> Command:
    """Reboot an empty node with the command that the operator has given."""
    return Command(tuple(words), f"reboot {node}", node)


def start_units(node: str, units: Sequence[str]) -> Command:
    purpose = f"start the cluster on {node}, which does not start there by itself"
    return Command(("systemctl", "start", *units), purpose, node)


def systemctl(node: str, verb: str, *units: str) -> Command:
    return Command(("systemctl", verb, *units), f"{verb} {' and '.join(units)} on {node}", node)


def power_off_node(node: str, words: Sequence[str]) -> Command:
    """Power off an empty node with the command that the operator has given."""
    return Command(tuple(words), f"power off {node}", node)


def mark_for_shutdown(mark: NodeMark) -> Command:
    purpose = f"remember the cluster services of {mark.node}"
    return set_node_attribute(mark.node, SHUTDOWN, mark.text, purpose)


def unmark_for_shutdown(node: str) -> Command:
    return set_node_attribute(node, SHUTDOWN, None, f"remove the shutdown mark from {node}")


def set_admin_epoch(number: int) -> Command:
    """Set the part of the CIB's version that Pacemaker compares first, and never changes itself."""
    argv = ("cibadmin", "--modify", "--xml-text", f'<cib admin_epoch="{number}"/>')
    return Command(argv, "let this CIB outrank that of a node which misses the shutdown")


def start_domain(domain: str, node: str) -> Command:
    """Start a domain that has no resource."""
    return Command((*VIRSH, "start", "--domain", domain), f"start {domain} on {node}", node)


def prefer_for_start(resource: str, node: str) -> Command:
    """Prefer the node on which a resource ran before a shutdown. A move or a ban outweighs it."""
    name, there = escaped(resource), escaped(node)
    text = f'<rsc_location id="{SHUTDOWN}-{name}" rsc="{name}" node="{there}" score="100000"/>'
    return create_element("constraints", text, f"start {resource} on {node}")


def end_start_preference(resource: str) -> Command:
    return delete_constraint(f"{SHUTDOWN}-{resource}")


def clear_sbd_slot(node: str, disks: Sequence[str]) -> Command:
    """Clear the node's SBD slot. With `SBD_STARTMODE=clean`, a fenced node needs this to rejoin."""
    devices = (word for disk in disks for word in ("-d", disk))
    return Command(("sbd", *devices, "message", node, "clear"), f"let SBD start on {node}", node)


def fence(node: str, by: str) -> Command:
    """Have the cluster's fence device restart a node. `by`: another node, which asks for it."""
    purpose = f"cut the power to {node} using its fence device"
    return Command(("stonith_admin", "--reboot", node), purpose, by)


def standby(node: str, *, on: bool) -> Command:
    word = "on" if on else "off"
    purpose = f"put {node} into standby" if on else f"take {node} out of standby"
    return Command(
        ("crm_standby", "--node", node, "--update", word),
        purpose,
        meaning=Meaning(Verb.SET_NODE_ATTRIBUTE, node=node, settings=(("standby", word),)),
    )


def delete_standby(node: str) -> Command:
    """End a standby of either kind. One that lasts until a reboot overrides what `standby` sets."""
    return Command(
        ("crm_standby", "--node", node, "--delete"),
        f"take {node} out of standby",
        meaning=Meaning(Verb.SET_NODE_ATTRIBUTE, node=node, settings=(("standby", None),)),
    )


def block_failed_migrations(vm: str, operations: Sequence[Options]) -> Command:
    """Let a failed migration leave the guest where it is, whichever of its two operations fails.

    `operations`: the first attributes of the VM's own `migrate_to` and `migrate_from`, as in
    `VMSettings`.
    """
    changed = "".join(_operation((*options, ("on-fail", "block"))) for options in operations)
    text = f'<primitive id="{escaped(vm)}"><operations>{changed}</operations></primitive>'
    return Command(
        (*SET_OPERATION, text),
        f"keep {vm} running if its migration fails (on-fail=block)",
        meaning=operation_meaning(vm, (*chain(*operations), ("on-fail", "block"))),
    )


def override_migration(
    vm: str,
    migrate_to: Options | None,
    migrate_from: Options | None,
    *,
    block: bool,
    timeout_s: int | None,
    parameters: Mapping[str, str],
) -> Command:
    """Protect and tune the next migration. An operation that is `None` stays as it is.

    Parameters on `migrate_to` override those of the resource, and change without a restart (2.1.5
    and 3.0.0).
    """
    on_fail = (("on-fail", "block"),) if block else ()
    timeout = (("timeout", f"{timeout_s}s"),) if timeout_s else ()
    name = escaped(f"vmferry-{vm}-tuning")
    pairs = "".join(
        f'<nvpair id="{name}-{key}" name="{key}" value="{escaped(value)}"/>'
        for key, value in parameters.items()
    )
    tuning = (
        pairs and f'<instance_attributes id="{name}" score="INFINITY">{pairs}</instance_attributes>'
    )
    changed = _operation((*migrate_to, *on_fail, *timeout), tuning) if migrate_to else ""
    changed += _operation((*migrate_from, *on_fail)) if migrate_from else ""
    text = f'<primitive id="{escaped(vm)}"><operations>{changed}</operations></primitive>'
    values = ", ".join(map("=".join, (*on_fail, *timeout, *parameters.items())))
    return for_now(
        Command(
            (*SET_OPERATION, text),
            f"set {values} for this migration of {vm}",
            meaning=operation_meaning(vm, (*on_fail, *timeout, *parameters.items())),
        )
    )


def operation_meaning(vm: str, options: Iterable[tuple[str, str]]) -> Meaning:
    """Return the meaning of a command that sets these options on operations of the VM."""
    settings = sorted((key, value) for key, value in dict(options).items() if key not in _WHICH)
    return Meaning(Verb.SET_OPERATION, (vm,), settings=tuple(settings))


def _operation(options: Options, content: str = "") -> str:
    """Format an `op` element. If an option is given twice, the last value counts."""
    words = " ".join(f'{key}="{escaped(value)}"' for key, value in dict(options).items())
    return f"<op {words}>{content}</op>" if content else f"<op {words}/>"


def abort_job(domain: str, source: str) -> Command:
    """Cancel the memory copy. The guest keeps running on the source."""
    return Command(
        (*VIRSH, "domjobabort", domain),
        f"cancel the migration of {domain}",
        source,
        meaning=Meaning(Verb.ABORT_JOB, node=source, name=domain),
    )


def power_off(domain: str, node: str) -> Command:
    """End the domain at once. Only for a VM that Pacemaker is stopping, or it starts it again."""
    return Command(
        (*VIRSH, "destroy", domain),
        f"cut the power to {domain}",
        node,
        meaning=Meaning(Verb.POWER_OFF, node=node, name=domain),
    )


def press_power_button(domain: str, node: str) -> Command:
    return Command((*VIRSH, "shutdown", "--domain", domain), f"ask {domain} to shut down", node)


def resume_guest(domain: str, node: str) -> Command:
    """Let a paused guest run. Never use it on one half of a migration: it would run twice."""
    return Command((*VIRSH, "resume", "--domain", domain), f"resume {domain}", node)


def wake_guest(domain: str, node: str) -> Command:
    return Command((*VIRSH, "dompmwakeup", "--domain", domain), f"wake {domain} up", node)


def leave_lockspace(lockspace: str, node: str) -> Command:
    """Leave a lockspace of sanlock. That kills each guest that has a lease in it."""
    purpose = f"leave sanlock's lockspace {lockspace.partition(':')[0]} on {node}"
    return Command(("sanlock", "client", "rem_lockspace", "-s", lockspace), purpose, node)


def set_downtime(domain: str, source: str, downtime_ms: int) -> Command:
    return Command(
        (*VIRSH, "migrate-setmaxdowntime", domain, str(downtime_ms)),
        f"allow {domain} to pause for up to {downtime_ms} ms during switch-over",
        source,
    )


def set_speed(domain: str, source: str, mib_per_s: int) -> Command:
    return Command(
        (*VIRSH, "migrate-setspeed", domain, str(mib_per_s)),
        f"set the migration speed limit of {domain} to {mib_per_s} MiB/s",
        source,
    )


def set_parameter(vm: str, name: str, value: str) -> Command:
    """Change a parameter of the agent. Pacemaker restarts the VM if it is running."""
    words = ("--set-parameter", name, "--parameter-value", value)
    return Command(
        ("crm_resource", "--resource", vm, *words),
        f"set the agent parameter {name}={value} of {vm}",
        meaning=Meaning(Verb.SET_PARAMETER, (vm,), settings=((name, value),)),
    )


def set_operation(vm: str, options: Mapping[str, str]) -> Command:
    """Set some options of one operation and keep the others. `id`, `name` and `interval` identify
    it.

    The operation is created if the VM has none with that id. Of Pacemaker's own tools, only
    cibadmin can do this.
    """
    told = [f"{key}={value}" for key, value in options.items() if key not in _WHICH]
    operation = _operation(tuple(options.items()))
    text = f'<primitive id="{escaped(vm)}"><operations>{operation}</operations></primitive>'
    return Command(
        (*SET_OPERATION, text),
        f"set {' '.join(told)} on {options['name']} of {vm}",
        meaning=operation_meaning(vm, options.items()),
    )


def set_migration_parameter(
    vm: str, migrate_to: Options, name: str, value: str, ids: tuple[str, str] | None = None
) -> Command:
    """Change a parameter for `migrate_to` alone, which restarts nothing. `ids`: of its set and its
    own, if the operation has it already."""
    new = f"{dict(migrate_to)['id']}-parameters"
    outer, inner = map(escaped, ids or (new, f"{new}-{name}"))
    pair = f'<nvpair id="{inner}" name="{name}" value="{escaped(value)}"/>'
    content = f'<instance_attributes id="{outer}">{pair}</instance_attributes>'
    operation = _operation(migrate_to, content)
    text = f'<primitive id="{escaped(vm)}"><operations>{operation}</operations></primitive>'
    return Command(
        (*SET_OPERATION, text),
        f"set {name}={value} on migrate_to of {vm}",
        meaning=Meaning(Verb.SET_MIGRATION_PARAMETER, (vm,), settings=((name, value),)),
    )


def _element_meaning(xml: str) -> Meaning:
    element = ElementTree.fromstring(xml)
    return Meaning(Verb.WRITE_ELEMENT, name=element.get("id", ""), tag=element.tag)


def create_element(scope: str, xml: str, purpose: str) -> Command:
    """Add an element to the section `scope`, which is `resources` or `constraints`."""
    return Command(
        ("cibadmin", "--create", "--scope", scope, "--xml-text", xml),
        purpose,
        meaning=_element_meaning(xml),
    )


def replace_element(xml: str, purpose: str) -> Command:
    """Replace the element that has the same tag and id."""
    return Command(
        ("cibadmin", "--replace", "--xml-text", xml), purpose, meaning=_element_meaning(xml)
    )


def delete_element(tag: str, name: str, purpose: str) -> Command:
    return Command(
        ("cibadmin", "--delete", "--xml-text", f'<{tag} id="{escaped(name)}"/>'),
        purpose,
        meaning=Meaning(Verb.DELETE_ELEMENT, name=name, tag=tag),
    )


def locate(vm: str, node: str, *, allowed: bool) -> Command:
    """Allow or forbid a node for the VM, with a constraint that no move removes."""
    word, score = ("on", "0") if allowed else ("not-on", "-INFINITY")
    name, there = escaped(vm), escaped(node)
    text = f'<rsc_location id="{name}-{word}-{there}" rsc="{name}" node="{there}" score="{score}"/>'
    purpose = f"let {vm} run on {node}" if allowed else f"keep {vm} from {node}"
    return create_element("constraints", text, purpose)


def unprobed_id(vm: str) -> str:
    """Return the id of the constraint of `end_probes`."""
    return f"vmferry-{vm}-unprobed"


def end_probes(vm: str) -> Command:
    """Stop all probes of an unmanaged VM, so that it counts as stopped once its history is
    deleted."""
    name = escaped(unprobed_id(vm))
    text = (
        f'<rsc_location id="{name}" rsc="{escaped(vm)}" resource-discovery="never">'
        f'<rule id="{name}-rule" score="0">'
        f'<expression id="{name}-all" attribute="#uname" operation="defined"/>'
        "</rule></rsc_location>"
    )
    return create_element("constraints", text, f"let Pacemaker no longer probe for {vm}")


def set_autostart(domain: str, node: str, *, on: bool) -> Command:
    words = ("autostart", *(() if on else ("--disable",)), "--domain", domain)
    purpose = f"turn libvirt's autostart of {domain} {'on' if on else 'off'} on {node}"
    return Command(
        (*VIRSH, *words),
        purpose,
        node,
        meaning=Meaning(
            Verb.ENABLE_AUTOSTART if on else Verb.DISABLE_AUTOSTART, node=node, name=domain
        ),
    )


DEFINE_RUNNING = (
    f'virsh -c {LIBVIRT_URI} dumpxml --inactive --security-info --domain "$1"'
    f" | virsh -c {LIBVIRT_URI} define /dev/stdin"
)


def define(domain: str, node: str, file: str | None) -> Command:
    """Let libvirt keep the domain: as a file has it, or else as it runs. Its guest is untouched."""
    argv = (
        (*VIRSH, "define", "--file", file)
        if file
        else ("sh", "-c", DEFINE_RUNNING, "vmferry", domain)
    )
    source = f"from {file}" if file else "as it runs"
    return Command(argv, f"define {domain} in libvirt on {node}, {source}", node)


DEFINE_INPUT = ("sh", "-c", f"cat | virsh -c {LIBVIRT_URI} define /dev/stdin")
"""The standard input of an SSH session may be a socket, which virsh cannot open."""


def define_xml(domain: str, node: str, xml: str, how: str = "as it runs") -> Command:
    """Give libvirt this definition of the domain. A running guest is untouched."""
    return Command(DEFINE_INPUT, f"define {domain} in libvirt on {node}, {how}", node, stdin=xml)


CREATE_FILE = (
    'set -e; mkdir -p "${1%/*}/"; new=$(mktemp "$1.XXXXXX"); '
    'if cat >"$new" && chmod "$2" "$new" && '
    'echo "$3  $new" | sha256sum -c --status && sync "$new"; then mv -nT "$new" "$1" || :; fi; '
    'rm -f "$new"; echo "$3  $1" | sha256sum -c --quiet >&2'
)


def create_definition(path: str, xml: str, node: str, *, has_secrets: bool = False) -> Command:
    """Create a definition file atomically, without replacing an existing file. The command succeeds
    if the file has this content afterwards, so several nodes may share the file."""
    mode = "600" if has_secrets or "passw" in xml.lower() else "644"
    argv = ("sh", "-c", CREATE_FILE, "vmferry", path, mode, sha256(xml.encode()).hexdigest())
    return Command(argv, f"write the definition to {path} on {node}", node, stdin=xml)


REPLACE_FILE = (
    'set -e; has() { [ "$(sha256sum <"$1")" = "$2  -" ]; }; '
    'if has "$1" "$3"; then cat >/dev/null; exit; fi; '
    'file=$(readlink -ev -- "$1"); dir=$(mktemp -d "$file.XXXXXX"); '
    'clean() { rm -rf "$dir"; }; trap clean EXIT; '
    'cp -a "$file" "$dir/old"; cp -a "$file" "$dir/new"; chmod "$5" "$dir/new"; '
    'cat >"$dir/new"; has "$dir/new" "$3"; sync "$dir/old" "$dir/new"; '
    'has "$file" "$2" || { echo "$1 has changed since the plan" >&2; exit 1; }; '
    'mv -fT "$dir/old" "$4"; mv -fT "$dir/new" "$file"; sync "${file%/*}/" || :'
)


def replace_definition(
    path: str, old: str, new: str, node: str, *, gains_secrets: bool = False
) -> Command:
    """Replace a file atomically if it still has the old content, and keep a copy of that. Owner,
    mode and symbolic links stay. This succeeds if it has the new one, so nodes may share it."""
    sums = [sha256(each.encode()).hexdigest() for each in (old, new)]
    backup, mode = f"{path}.{sums[0][:8]}.bak", "go=" if gains_secrets else "u+r"
    argv = ("sh", "-c", REPLACE_FILE, "vmferry", path, *sums, backup, mode)
    purpose = f"update {path} on {node}, and keep the old file as {backup}"
    return Command(argv, purpose, node, stdin=new)
