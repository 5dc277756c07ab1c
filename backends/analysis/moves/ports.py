"""The port on which the target's QEMU waits for a migration, and who chooses it. Pure.

A migration fails if its port is taken. libvirt picks a free one, but only if the URI has none
(`qemuMigrationDstPrepareDirect`). With `migration_network_suffix`, VirtualDomain always names one:
`migrateport`, or else one of 64 by chance (`mk_migrateuri`). An empty `migrateport`, or 0, does not
help, because libvirt then appends its own port after a second colon.

`parameters` are those that the agent gets for `migrate_to`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from backends.model.cluster import VM
from backends.model.migration import ANY_PORT, FREE_PORT, NO_PORT

Parameters = Mapping[str, str]

TUNNELS = frozenset({"--tunnelled"})
"""Options of virsh that send the RAM through the connection between the two libvirts."""
_SUFFIX = "migration_network_suffix"


def is_tunnelled(parameters: Parameters) -> bool:
    return not TUNNELS.isdisjoint(parameters.get("migrate_options", "").split())


def read_uri(parameters: Parameters) -> str | None:
    """Return the URI that the parameters set for the RAM, if any."""
    option = re.search(r".*--migrateuri=(\S*)", parameters.get("migrate_options", ""))
    return parameters.get("migrateuri") or (option[1] if option is not None else None)


def agent_builds_uri(parameters: Parameters) -> bool:
    """Return whether the agent builds the URI itself, which then has a port."""
    is_qemu = (parameters.get("hypervisor") or "qemu").startswith("qemu")
    return is_qemu and bool(parameters.get(_SUFFIX)) and not read_uri(parameters)


def find_port(parameters: Parameters) -> str:
    """Return the port or socket that is set for the RAM, or else `FREE_PORT`, `ANY_PORT` or
    `NO_PORT`."""
    if is_tunnelled(parameters):
        return NO_PORT
    if agent_builds_uri(parameters):
        return parameters.get("migrateport", "").strip().lstrip("0") or ANY_PORT
    # Without the equals sign, the agent passes the option on to virsh.
    passed_on = re.search(r"--migrateuri\s+(\S+)", parameters.get("migrate_options", ""))
    uri = read_uri(parameters) or (passed_on[1] if passed_on else "")
    if uri.startswith("unix:"):
        return uri
    port = re.search(r":0*([1-9][0-9]*)(?:[/?]|$)", uri)
    return port[1] if port else FREE_PORT


def fit_uri(vm: VM, nodes: Iterable[str]) -> str | None:
    """Return a `migrateuri` for the host that the agent would choose, without the port that it
    would draw. `None` if it draws none, or if no URI can be set that fits all these nodes.

    A port that the site has set stays, since its firewall may allow no other.
    """
    settings, parameters = vm.settings, dict(vm.settings.route)
    if settings.migrate_to is None or settings.migrate_options is None:
        return None
    if settings.has_unsure_route or find_port(parameters) != ANY_PORT:
        return None
    if not parameters.get("remoteuri"):
        return "tcp://%n"  # The agent adds the suffix, and a `migration_user` that libvirt ignores.
    if any("." in node for node in nodes):
        return None  # `%n` is now the bare name, and the suffix belongs before its first dot.
    return f"tcp://%n{parameters[_SUFFIX]}"


def expect_port(vm: VM, fitted_uri: str | None = None) -> str:
    """Return the port of the VM's migration, as `find_port` does. `fitted_uri`: that of `fit_uri`,
    if the migration gets it."""
    if vm.settings.has_unsure_route:
        return ANY_PORT
    parameters = dict(vm.settings.route)
    if fitted_uri is not None:
        parameters["migrateuri"] = fitted_uri
    return find_port_to_reserve(parameters)


def find_port_to_reserve(parameters: Parameters) -> str:
    """Like `find_port`, but `ANY_PORT` if a second port is set, for a copy of the disks."""
    has_second = re.search(r"--disks-(port|uri)\b", parameters.get("migrate_options", ""))
    return ANY_PORT if has_second else find_port(parameters)


def may_collide(ports: Iterable[str]) -> bool:
    """Return whether two migrations with these ports could get the same one on a target."""
    used = [port for port in ports if port != NO_PORT]
    if len(used) < 2 or {*used} == {FREE_PORT}:
        return False
    # libvirt may hand out a port just before the migration begins for which the site has set it.
    return ANY_PORT in used or FREE_PORT in used or len({*used}) < len(used)
