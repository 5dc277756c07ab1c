"""The commands of a real cluster, answered by the simulated one, with the same exit codes."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from getopt import GetoptError, gnu_getopt
from hashlib import sha256
from xml.etree import ElementTree

from backends.backend import CommandResult
from backends.clusters.simulated import (
    cibadmin,
    connections,
    node_faults,
    operations,
    remote_nodes,
    resources,
    temporary,
    updates,
    virsh,
)
from backends.clusters.simulated.cib import ACTED_ON, list_meta_sets, write_location
from backends.clusters.simulated.move_bans import list_new_bans
from backends.clusters.simulated.op_history import delete_history
from backends.clusters.simulated.probes import list_files
from backends.clusters.simulated.state import Guest, Host, Location, MiB, Stage, State
from backends.model.author import Author
from backends.model.cluster import ConstraintKind
from backends.model.commands.constraint_commands import (
    SET_CONSTRAINTS,
    delete_constraint,
    move_together,
)
from backends.model.commands.definition_commands import CREATE_FILE, DEFINE_INPUT, REPLACE_FILE
from backends.model.plan import Command, Edit
from backends.model.replace import replace
from backends.model.shutdown import SHUTDOWN
from backends.model.update import START as START_UPDATE
from backends.pacemaker.cib.move_bans import list_unbanned

OK = 0
USAGE = 64
"""`CRM_EX_USAGE`."""
SOFTWARE = 70
"""`CRM_EX_SOFTWARE`."""
OLD = 103
"""`CRM_EX_OLD`."""
NO_SUCH = 105
"""`CRM_EX_NOSUCH`."""
ALREADY = 108
"""`CRM_EX_EXISTS`."""
NOT_FOUND = 127
"""A shell's exit status for a command that does not exist."""

_TRUE = frozenset({"true", "on", "yes", "y", "1"})
_LIFETIME = re.compile(
    r"P(?:(?P<d>\d+)D)?(?:T(?:(?P<h>\d+)H)?(?:(?P<m>\d+)M)?(?:(?P<s>\d+)S)?)?", re.ASCII
)

_RESOURCE_OPTIONS = (
    {
        "M": "move", "B": "ban", "U": "clear", "C": "cleanup", "R": "refresh", "m": "meta",
        "f": "force", "r": "resource", "N": "node", "H": "node", "u": "lifetime",
        "p": "set-parameter", "d": "delete-parameter", "v": "parameter-value",
    },
    ("resource", "node", "lifetime", "set-parameter", "delete-parameter", "parameter-value"),
)  # fmt: skip
_STANDBY_OPTIONS = (
    {"N": "node", "v": "update", "D": "delete", "l": "lifetime"},
    ("node", "update", "lifetime"),
)
_ATTRIBUTE_OPTIONS = (
    {"n": "name", "v": "update", "D": "delete", "t": "type", "N": "node", "l": "lifetime"},
    ("name", "update", "type", "node", "lifetime"),
)
_CIBADMIN_OPTIONS = (
    {
        "M": "modify", "P": "patch", "D": "delete", "c": "allow-create", "o": "scope",
        "X": "xml-text", "C": "create", "R": "replace",
    },
    ("scope", "xml-text"),
)  # fmt: skip


def execute(
    state: State,
    argv: Sequence[str],
    node: str | None = None,
    user: str | None = None,
    stdin: str = "",
) -> CommandResult:
    """Run a command as if this user had typed it on this node (`None`: on any node). Without a
    user it is a prediction, which includes the patch that vmferry sends before the command."""
    if user is None and "--delete-parameter" in argv:
        temporary.drop(state, argv[2], argv[-1])
    if tuple(argv[:3]) == ("sh", "-c", CREATE_FILE) and node is not None:
        return _create_file(state.hosts[node], argv[4], stdin)
    if tuple(argv[:3]) == ("sh", "-c", REPLACE_FILE) and node is not None:
        return _replace_file(state, state.hosts[node], argv[4:], stdin)
    if tuple(argv[:3]) == ("sh", "-c", START_UPDATE) and node is not None:
        return updates.start(state, state.hosts[node], argv[4], argv[5])
    if tuple(argv) == DEFINE_INPUT:
        argv = ("virsh", "define", ElementTree.fromstring(stdin).findtext("name", ""))
    command = _COMMANDS.get(argv[0]) if argv else None
    if command is None:
        return _no(NOT_FOUND, f"{argv[0] if argv else ''}: command not found")
    epoch = state.version.epoch
    try:
        return command(state, list(argv[1:]), node)
    except GetoptError as error:
        return _no(USAGE, f"{argv[0]}: {error.msg}")
    finally:
        if state.version.epoch != epoch:
            remote_nodes.follow_connections(state)
            state.author = Author(user or "root", argv[0], node or state.dc or "")
            state.version = replace(state.version, author=state.author)


def _create_file(host: Host, path: str, content: str) -> CommandResult:
    host.files = {path: content, **host.files}
    return CommandResult(OK) if host.files[path] == content else _no(1, f"{path}: FAILED")


def _replace_file(state: State, host: Host, words: Sequence[str], new: str) -> CommandResult:
    path, checksum, _, backup, _ = words
    if (old := list_files(state, host, [path]).get(path, "")) != new:
        if sha256(old.encode()).hexdigest() != checksum:
            return _no(1, f"{path} has changed since the plan")
        host.files = {**host.files, backup: old, path: new}
    return CommandResult(OK)


def _no(exit_status: int, text: str) -> CommandResult:
    return CommandResult(exit_status, stderr=f"{text}\n".encode())


def _options(words: list[str], grammar: tuple[Mapping[str, str], Sequence[str]]) -> dict[str, str]:
    short, with_value = grammar
    letters = "".join(f"{k}:" if name in with_value else k for k, name in short.items())
    names = sorted({f"{name}=" if name in with_value else name for name in short.values()})
    pairs, rest = gnu_getopt(words, letters, names)
    if rest:
        raise GetoptError(f"unexpected argument {rest[0]!r}")
    return {short.get(key[1:], key.lstrip("-")): value for key, value in pairs}


def _crm_resource(state: State, words: list[str], _node: str | None) -> CommandResult:
    options = _options(words, _RESOURCE_OPTIONS)
    acts = [name for name in _RESOURCE_ACTS if name in options]
    if len(acts) != 1 or "resource" not in options:
        return _no(USAGE, "crm_resource: one act and --resource are needed")
    guest = state.guests.get(options["resource"])
    if guest is None:
        return _other_resource(state, options)
    if "node" in options and options["node"] not in state.hosts:
        return _no(NO_SUCH, f"Node '{options['node']}' not found")
    return _RESOURCE_ACTS[acts[0]](state, guest, options)


def _other_resource(state: State, options: dict[str, str]) -> CommandResult:
    """What can be done to a resource that runs no VM: probe it, set or remove a meta attribute."""
    name = options["resource"]
    if not any(each.id == name for each in resources.resources(state)):
        return _no(NO_SUCH, f"Resource '{name}' not found")
    member = next((each for each in state.guests.values() if each.group == name), None)
    if member is not None and "clear" in options:
        return _clear(state, member, options)
    if options.keys() & {"refresh", "cleanup"}:
        if any(each.resource == name for each in state.failures):
            state.failures = [each for each in state.failures if each.resource != name]
            state.happened()
        return CommandResult(OK)  # it is where it is believed to be
    set_, deleted = options.get("set-parameter"), options.get("delete-parameter")
    if "meta" not in options or (set_ or deleted) is None:
        return _no(USAGE, f"crm_resource: only the meta attributes of {name} can be changed here")
    value = options.get("parameter-value") if set_ is not None else None
    resources.set_meta(state, name, set_ or deleted or "", value)
    state.configured()
    return CommandResult(OK)


def _move(state: State, guest: Guest, options: dict[str, str]) -> CommandResult:
    if "node" not in options:
        return _ban(state, guest, options)
    node = options["node"]
    if guest.host == node and "force" not in options:
        return _no(ALREADY, f"Error performing operation: {guest.id} is already active on {node}")
    prefer = _location(state, guest.id, node, ConstraintKind.PREFER, options)
    constraints = moved(state.constraints, prefer)
    if "force" in options and guest.host is not None and guest.host != node:
        constraints.append(_location(state, guest.id, guest.host, ConstraintKind.BAN, options))
    state.constraints = constraints
    return _configured(state, guest)


def prefer(vm: str, node: str) -> Location:
    """The constraint that a move sets."""
    return Location(f"cli-prefer-{vm}", vm, node, ConstraintKind.PREFER)


def list_argvs(state: State, command: Command) -> list[Sequence[str]]:
    """The command, and what belongs to it if it is an edit: a move's bans, and its group's move."""
    unbanned = list_unbanned(command)
    lifted = (each.id for each in state.constraints if each.is_move_ban and each.vm in unbanned)
    argvs: list[Sequence[str]] = [*(delete_constraint(name).argv for name in lifted), command.argv]
    edit = command.edit or Edit()
    preferences = {c.vm: c.node for c in state.constraints if c.kind is ConstraintKind.PREFER}
    for vm, node in zip(edit.moves, edit.targets, strict=False):
        group = state.guests[vm].group if vm in state.guests else None
        if group is not None and preferences.get(group, node) != node:
            argvs.append(move_together({group: node}).argv)
        if bans := "".join(map(write_location, list_new_bans(state, state.constraints, vm, node))):
            argvs.append((*SET_CONSTRAINTS, f"<constraints>{bans}</constraints>"))
    return argvs


def moved(constraints: Sequence[Location], prefer: Location) -> list[Location]:
    """The constraints after a move: no older prefer of the VM, no ban there, the new prefer."""
    kept = [
        c
        for c in constraints
        if c.vm != prefer.vm or (c.kind is ConstraintKind.BAN and c.node != prefer.node)
    ]
    return [*kept, prefer]


def _ban(state: State, guest: Guest, options: dict[str, str]) -> CommandResult:
    node = options.get("node", guest.host)
    if node is None:
        return _no(NO_SUCH, f"{guest.id} is not active anywhere: say which node with --node")
    ban = _location(state, guest.id, node, ConstraintKind.BAN, options)
    state.constraints = [
        c
        for c in state.constraints
        if c.id != ban.id
        and not (c.vm == guest.id and c.kind is ConstraintKind.PREFER and c.node == node)
    ]
    state.constraints.append(ban)
    return _configured(state, guest)


def _location(
    state: State, vm: str, node: str, kind: ConstraintKind, options: dict[str, str]
) -> Location:
    identity = f"cli-prefer-{vm}" if kind is ConstraintKind.PREFER else f"cli-ban-{vm}-on-{node}"
    if "lifetime" not in options:
        return Location(identity, vm, node, kind)
    match = _LIFETIME.fullmatch(options["lifetime"])
    if match is None or not any(match.groupdict().values()):
        raise GetoptError(f"invalid duration {options['lifetime']!r}")
    parts = {unit: int(number or 0) for unit, number in match.groupdict().items()}
    seconds = ((parts["d"] * 24 + parts["h"]) * 60 + parts["m"]) * 60 + parts["s"]
    end = state.now + seconds
    shown = datetime.fromtimestamp(end, UTC).strftime("%Y-%m-%d %H:%M:%SZ")
    return Location(identity, vm, node, kind, end, shown)


def _clear(state: State, guest: Guest, options: dict[str, str]) -> CommandResult:
    node = options.get("node")
    left = [
        c
        for c in state.constraints
        if c.vm != options["resource"] or node not in (None, c.node) or c.node not in state.hosts
    ]
    if len(left) == len(state.constraints):
        return CommandResult(OK)
    state.constraints = left
    return _configured(state, guest)


def _cleanup(state: State, guest: Guest, options: dict[str, str]) -> CommandResult:
    node = options.get("node")
    if not guest.is_probed:
        operations.lose_sight(state, guest, node)
        return CommandResult(OK)
    is_visible = len(guest.found_on) == 1 and state.hosts[guest.found_on[0]].answers_probes
    if is_visible and node in (None, *guest.found_on):
        operations.find_moved_guest(state, guest)
    if node is not None and node != guest.host:
        operations.probe_on(state, guest, node)
        return CommandResult(OK)
    stage = guest.activity.stage if guest.activity is not None else None
    if stage is Stage.HELD or (stage is Stage.REQUESTED and guest.maintenance):
        state.engage(guest, None)
    if stage in (Stage.STOP, Stage.START):
        delete_history(state, guest, node)  # The operation goes on, and records its result.
    if guest.activity is not None:
        return CommandResult(OK)
    is_left_alone = guest.maintenance or state.maintenance or not guest.managed
    if is_left_alone or not (guest.failed or guest.blocked):
        operations.probe(state, guest)
    else:
        guest.blocked = False
        operations.forget(state, guest)
    return CommandResult(OK, b"Waiting for 1 reply from the controller... OK\n")


def _set_parameter(state: State, guest: Guest, options: dict[str, str]) -> CommandResult:
    if "parameter-value" not in options:
        return _no(USAGE, "crm_resource: --set-parameter needs --parameter-value")
    name, value = options["set-parameter"], options["parameter-value"]
    if "meta" in options:
        return _meta(state, guest, name, value)
    guest.parameters = {**guest.parameters, name: value}
    if name == "migration_speed" and value.isdigit():
        guest.migration_speed_bytes_per_s = int(value) * MiB
    return _configured(state, guest)


def _delete_parameter(state: State, guest: Guest, options: dict[str, str]) -> CommandResult:
    if "meta" not in options:
        return _no(USAGE, "crm_resource: --delete-parameter needs --meta")
    return _meta(state, guest, options["delete-parameter"], None)


def _meta(state: State, guest: Guest, name: str, value: str | None) -> CommandResult:
    if value is None:
        value = temporary.read_in_force(state, guest.id, name)  # No tool finds it by its name.
    true = value is not None and value.lower() in _TRUE
    guest.inherited -= {name}
    if name == "maintenance":
        guest.maintenance = true
        guest.maintenance_spelling = value if value and true else "true"
    elif name == "allow-migrate":
        guest.allow_migrate, guest.forbids_migration = true, not true and value is not None
    elif name == "is-managed":
        guest.managed = true or value is None
    elif name == "target-role":
        guest.target_role = value
    elif name == SHUTDOWN:
        guest.shutdown_mark = value
    if value is None:
        resources.inherit(state, guest, name)
    return _configured(state, guest)


def _configured(state: State, guest: Guest) -> CommandResult:
    state.touch(guest)
    state.configured()
    return CommandResult(OK)


def _crm_standby(state: State, words: list[str], node: str | None) -> CommandResult:
    options = _options(words, _STANDBY_OPTIONS)
    name = options.get("node", node)
    host = state.hosts.get(name) if name is not None else None
    if host is None:
        return _no(NO_SUCH, f"Could not map name={name} to a UUID")
    if "update" not in options and "delete" not in options:
        return CommandResult(
            OK, f"scope=nodes name=standby value={host.standby}\n".lower().encode()
        )
    on, lifetime = options.get("update", "off").lower() in _TRUE, options.get("lifetime")
    if "delete" in options and lifetime is None:
        host.standby, host.standby_until_reboot = False, None
    elif lifetime == "reboot":
        host.standby_until_reboot = on
    else:
        host.standby = on
    state.configured()
    return CommandResult(OK)


def _crm_attribute(state: State, words: list[str], _node: str | None) -> CommandResult:
    options = _options(words, _ATTRIBUTE_OPTIONS)
    name, on = options.get("name"), options.get("update", "false").lower() in _TRUE
    if name is None or ("update" not in options and "delete" not in options):
        return _no(USAGE, "crm_attribute: --name and --update or --delete are needed")
    if "node" in options:
        host = state.hosts.get(options["node"])
        if host is None:
            return _no(NO_SUCH, f"Could not map name={options['node']} to a UUID")
        if name == "standby":
            host.standby = on
        elif name == "maintenance":
            host.maintenance = on
        else:
            others = {key: value for key, value in host.attributes.items() if key != name}
            new = {name: options["update"]} if "update" in options else {}
            host.attributes = others | new
    elif name == "maintenance-mode":
        state.maintenance = on
    elif name == "enable-startup-probes":
        state.startup_probes = on
    state.configured()
    return CommandResult(OK)


def _stonith_admin(state: State, words: list[str], _node: str | None) -> CommandResult:
    """Only `--confirm NODE` and `--reboot NODE`. A node that does not wait for its fencing stays as
    it is when that is confirmed."""
    if len(words) != 2 or words[0] not in ("--confirm", "--reboot"):
        return _no(USAGE, "stonith_admin: only --confirm and --reboot are known here")
    host = state.hosts.get(words[1])
    if words[0] == "--reboot":
        if host is None or not node_faults.fence_on_request(state, host.name):
            return _no(1, f"stonith_admin: Couldn't fence {words[1]}: No such device")
        return CommandResult(OK)
    if host is not None and host.unclean:
        node_faults.fence(state, [host.name])
    return CommandResult(OK)


def _reboot(state: State, _words: list[str], node: str | None) -> CommandResult:
    if node is not None:
        node_faults.reboot(state, node)
    return CommandResult(OK)


def _systemctl(state: State, words: list[str], node: str | None) -> CommandResult:
    host = state.hosts.get(node or "")
    if host is None:
        return _no(1, "systemctl: no node was named")
    match words:
        case ["start", *units] if "pacemaker" in units:
            if not host.online:
                node_faults.start_cluster(state, host)
        case ["start", "corosync"]:
            host.has_corosync = not host.online
        case ["stop", "pacemaker" | "corosync" as unit]:
            host.has_corosync = unit == "pacemaker" and (host.online or host.has_corosync)
            node_faults.stop_pacemaker(state, host.name)
        case ["enable" | "disable" as verb, "pacemaker", *_]:
            host.cluster_enabled = verb == "enable"
        case ["start" | "restart", "libvirtd"]:
            node_faults.start_libvirt(state, host.name)
        case ["poweroff", "--force"] if host.online:
            node_faults.kill(state, host.name)  # It does not leave the cluster first.
        case ["poweroff"] | ["poweroff", "--force" | "--ignore-inhibitors"]:
            node_faults.power_off(state, host.name)
        case _:
            return _no(1, f"systemctl: {' '.join(words)} is not known here")
    return CommandResult(OK)


def _true(_state: State, _words: list[str], _node: str | None) -> CommandResult:
    return CommandResult(OK)


def _delete_histories(state: State, path: str) -> CommandResult:
    if not (node := re.match(r"/cib/status/node_state\[@uname='([^']*)'", path)):
        return _no(USAGE, "cibadmin: only histories can be deleted by a path here")
    for vm in re.findall(r"@id='([^']*)'", path):
        if vm in state.guests and node[1] in state.hosts and state.hosts[node[1]].has_left:
            # Unlike a refresh, this needs no Pacemaker on the node.
            operations.lose_sight(state, state.guests[vm], node[1])
            continue
        _crm_resource(state, ["--refresh", "--resource", vm, "--node", node[1], "--force"], None)
    return CommandResult(OK)


def _cibadmin(state: State, words: list[str], _node: str | None) -> CommandResult:
    if "--delete-all" in words:
        return _delete_histories(state, words[-1])
    options = _options(words, _CIBADMIN_OPTIONS)
    acts = options.keys() & {"modify", "patch", "delete", "create", "replace"}
    if len(acts) != 1 or "xml-text" not in options:
        return _no(USAGE, "cibadmin: one act and --xml-text are needed")
    try:
        element = cibadmin.parse(options["xml-text"])
    except ElementTree.ParseError as error:
        return _no(USAGE, f"cibadmin: {error}")
    if element.tag == "cib" and "modify" in options:
        return CommandResult(OK)  # All nodes share one CIB here, so its admin_epoch means nothing.
    if "delete" in options:
        for guest in cibadmin.delete(state, element):
            _configured(state, guest)
        return CommandResult(OK)
    if "patch" in options:
        return _patch(state, element)
    if "create" in options:
        return _patch(state, cibadmin.as_patch(options.get("scope", ""), element))
    if "replace" in options:
        cibadmin.delete(state, element)
    changed = cibadmin.modify(state, element)
    if changed is None:
        return _no(NO_SUCH, "cibadmin: No such device or address")
    for guest in changed:
        _configured(state, guest)
    return CommandResult(OK)


_VERSION_FIELDS = {"admin_epoch", "epoch", "num_updates"}


def _patch(state: State, diff: ElementTree.Element) -> CommandResult:
    epoch = state.version.epoch
    if any({*each.keys()} != _VERSION_FIELDS for each in diff.iterfind("version/*")):
        return _no(SOFTWARE, "cibadmin: CIB API call failed: Invalid argument")  # from 3.0.2 on
    if any(int(each.attrib["epoch"]) <= epoch for each in diff.iterfind("version/target")):
        return _no(OLD, "Call cib_apply_diff failed: Update was older than existing configuration")
    for name, meta in cibadmin.patch(state, diff).items():
        _set_all_meta(state, name, meta)
    state.version = replace(state.version, epoch=epoch)
    state.configured()
    return CommandResult(OK)


def _set_all_meta(state: State, name: str, meta: Mapping[str, str | None]) -> None:
    guest = state.guests.get(name)
    for key, value in meta.items():
        if guest is None:
            resources.set_meta(state, name, key, value)
        else:
            _meta(state, guest, key, value)
    if guest is not None:
        state.touch(guest)


def end_expired(state: State) -> None:
    """End the temporary values whose date has passed. That does not change the CIB."""
    for name, pairs in temporary.mark_expired(state):
        version = state.version
        if (operation := pairs.get(temporary.OPERATION)) is not None:
            cibadmin.end_block(state.guests[name], operation)
        present = list_meta_sets(state, name)[f"{name}-meta"]
        ended = (key for key in ACTED_ON if key in pairs and present.get(key) == pairs[key])
        _set_all_meta(state, name, dict.fromkeys(ended))  # A colleague's value stays.
        state.version, state.unsettled = version, True


_RESOURCE_ACTS: Mapping[str, Callable[[State, Guest, dict[str, str]], CommandResult]] = {
    "move": _move,
    "ban": _ban,
    "clear": _clear,
    "cleanup": _cleanup,
    "refresh": _cleanup,
    "set-parameter": _set_parameter,
    "delete-parameter": _delete_parameter,
}
_COMMANDS: Mapping[str, Callable[[State, list[str], str | None], CommandResult]] = {
    "crm_resource": _crm_resource,
    "crm_standby": _crm_standby,
    "crm_attribute": _crm_attribute,
    "cibadmin": _cibadmin,
    "stonith_admin": _stonith_admin,
    "virsh": virsh.virsh,
    "ss": connections.close,
    "reboot": _reboot,
    "systemctl": _systemctl,
    "true": _true,
}
