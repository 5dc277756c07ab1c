"""The URIs that the agents build from their parameters for a migration. Pure.

Source: `VirtualDomain_migrate_to` and `mk_migrateuri` of resource-agents 4.12. alteeve's server
agent uses ssh and a tunnel.
"""

from __future__ import annotations

import re
from collections import Counter

from backends.analysis.moves.ports import agent_builds_uri, find_port, is_tunnelled, read_uri
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.resources import Resource
from backends.model.migration import ANY_PORT, FREE_PORT, NO_PORT
from backends.pacemaker.agents import ALTEEVE_SERVER
from backends.pacemaker.cib.records import PREFIX

TLS, TCP, SSH = "tls", "tcp", "ssh"
TRANSPORTS = frozenset({TLS, TCP, SSH, "libssh", "libssh2"})
"""The transports that libvirt supports for another host."""

SSH_TRANSPORTS = frozenset({SSH, "libssh", "libssh2"})
QEMU = "qemu"
LOCAL_QEMU = "qemu:///system"
UNABLE = frozenset({"lxc", "test"})
"""libvirt's drivers that cannot migrate."""

_USER = re.compile(r"[a-z][-a-z0-9]*")
_HYPERVISOR = re.compile(r"(.*)://[^/:]*(:?[0-9]*)/(.*)")
_SCHEME = re.compile(r"[^:+]+(?:\+([^:]+))?://(?:[^@/]*@)?(\[[^\]]*\]|[^/:]*)")


@cached_per_context
def routes(context: CheckContext) -> tuple[tuple[Resource, tuple[str, ...]], ...]:
    """Groups of VMs whose migrations use the same URIs: one resource of each group, and the ids of
    all its VMs. There are few groups, however many VMs there are."""
    alike: dict[tuple[str | bool, ...], tuple[Resource, list[str]]] = {}
    for vm, resource in context.vms:
        alike.setdefault(_route(resource), (resource, []))[1].append(vm.id)
    return tuple((resource, tuple(vms)) for resource, vms in alike.values())


def _route(resource: Resource) -> tuple[str | bool, ...]:
    """Everything that determines the URIs of a migration, except the target."""
    parameters = (resource.parameters.get(name, "") for name in _LEADING)
    return (
        resource.agent == ALTEEVE_SERVER,
        _tunnelled(resource),
        migrate_uri(resource) or "",
        *parameters,
    )


_LEADING = (
    "hypervisor",
    "migrateport",
    "migration_network_suffix",
    "migration_transport",
    "migration_user",
    "remoteuri",
)


def target_name(resource: Resource, node: str) -> str:
    """The host name that a migration uses for the target, with the suffix of the
    migration network."""
    return with_suffix(node, suffix_of(resource))


def suffix_of(resource: Resource) -> str:
    """The suffix that node names have in the migration network."""
    return resource.parameters.get("migration_network_suffix", "")


def with_suffix(node: str, suffix: str) -> str:
    """A node's name in the migration network: the suffix follows the part before the first dot."""
    first, dot, rest = node.partition(".")
    return f"{first}{suffix}{dot}{rest}"


def remote_uri(resource: Resource, node: str) -> str:
    """The URI to which virsh connects when this VM migrates to that node."""
    if resource.agent == ALTEEVE_SERVER:
        return f"qemu+ssh://{node}/system"
    own = resource.parameters.get("remoteuri")
    if own:
        return own.replace("%n", node)
    transport = resource.parameters.get("migration_transport", "")
    user = resource.parameters.get("migration_user", "")
    name = target_name(resource, node)
    if _USER.fullmatch(user):
        name = f"{user}@{name}"
    hypervisor = resource.parameters.get("hypervisor") or LOCAL_QEMU
    found = _HYPERVISOR.fullmatch(hypervisor)
    if found is None:
        return hypervisor
    plus = f"+{transport}" if transport else ""
    return f"{found[1]}{plus}://{name}{found[2]}/{found[3]}"


def transport_of(uri: str) -> str:
    """`tls` if the URI names none, which is libvirt's default for a remote host."""
    found = _SCHEME.match(uri)
    return (found[1] if found is not None else None) or TLS


def user_of(uri: str) -> str:
    """The user who logs in there. If the URI names none, it is root, who runs the agent."""
    found = re.match(r"[^:]+://([^@/]*)@", uri)
    return found[1] if found is not None else "root"


def host_of(uri: str) -> str:
    """The host in a URI; empty if there is none."""
    found = _SCHEME.match(uri)
    return found[2] if found is not None else ""


def driver_of(resource: Resource) -> str:
    """The libvirt driver that runs the VM (`qemu`, `xen`, `lxc`, …)."""
    return driver(resource.parameters.get("hypervisor") or LOCAL_QEMU)


def driver(uri: str) -> str:
    """The libvirt driver that a URI names."""
    return re.split(r"[+:]", uri, maxsplit=1)[0]


@cached_per_context
def hypervisor_of(context: CheckContext) -> str:
    """The libvirt URI that most VMs use. The nodes are examined through it."""
    named = Counter(
        resource.parameters.get("hypervisor") or LOCAL_QEMU for _, resource in context.vms
    )
    return max(named, key=named.__getitem__, default=LOCAL_QEMU)


def makes_remote(resource: Resource) -> bool:
    """Whether the agent can put another host into the URI of the hypervisor."""
    hypervisor = resource.parameters.get("hypervisor") or LOCAL_QEMU
    return _HYPERVISOR.fullmatch(hypervisor) is not None


def is_user(name: str) -> bool:
    """Whether the agent accepts this as a user name."""
    return _USER.fullmatch(name) is not None


def scheme_of(uri: str) -> str:
    """The part before the colon, empty if there is none. `tcp:HOST:PORT` is QEMU's old form."""
    found = re.match(r"([A-Za-z][-A-Za-z0-9+.]*):", uri)
    return found[1] if found is not None else ""


def memory_host(resource: Resource, node: str) -> str | None:
    """The host to which the RAM goes on a separate port of QEMU; `None` if it takes another way."""
    if resource.agent == ALTEEVE_SERVER or _tunnelled(resource):
        return None
    given = migrate_uri(resource)
    if given is None:
        return target_name(resource, node)
    name = node if resource.parameters.get("remoteuri") else target_name(resource, node)
    return host_of(given.replace("%n", name)) or None


def target_decides(resource: Resource) -> bool:
    """Whether the target's libvirt decides where the RAM goes, because it is given no URI."""
    named = migrate_uri(resource) or suffix_of(resource) or resource.agent == ALTEEVE_SERVER
    return not named and not _tunnelled(resource)


def tls_destination(resource: Resource) -> str | None:
    """Return the name that QEMU is told to expect in the target's certificate, if any."""
    found = re.search(
        r"--tls-destination[=\s]+(\S+)", resource.parameters.get("migrate_options", "")
    )
    return found[1] if found is not None else None


def _tunnelled(resource: Resource) -> bool:
    return is_tunnelled(resource.parameters)


def picks_port(resource: Resource) -> bool:
    """Whether the agent picks the port, not libvirt: one of 64, from 49152 on."""
    return agent_builds_uri(resource.parameters)


def names_port(resource: Resource) -> bool:
    """Whether the parameters set one port for all migrations of a VM."""
    return find_port(resource.parameters) not in (ANY_PORT, FREE_PORT, NO_PORT)


def without_tuned_uri(resource: Resource) -> dict[str, str]:
    """The VM's parameters, without a `migrateuri` that vmferry has set for one migration."""
    parameters, written = dict(resource.parameters), resource.written_operations.get("migrate_to")
    ids = written.parameter_ids.get("migrateuri") if written is not None else None
    if ids is not None and ids[0].startswith(PREFIX):
        parameters.pop("migrateuri", None)
    return parameters


def migrate_uri(resource: Resource) -> str | None:
    """The URI that the parameters set, if any. `%n` in it is the target, with its suffix if it has
    one."""
    return read_uri(resource.parameters)
