"""Settings of a VM in the CIB that decide how vmferry can change and rescue it."""

from __future__ import annotations

import zlib
from collections.abc import Mapping

from msgspec import Struct

Options = tuple[tuple[str, str], ...]
"""The attributes of an XML element, in their order."""
PORT_PARAMETERS = ("migrate_options", "migrateport", "migrateuri", "migration_network_suffix")
_ROUTE = ("hypervisor", *PORT_PARAMETERS, "remoteuri")


class BlockedOperation(Struct, frozen=True):
    """An operation of a VM with `on-fail=block` or tuning for a while, as old journals have it."""

    vm: str
    id: str
    on_fail: str | None = None
    """Its own `on-fail` before; `None` if it had none."""
    created: Options = ()
    """The attributes that it is created with; empty if the VM already had it."""
    timeouts: tuple[str | None, str] | None = None
    """Its own timeout before, and the one that is set."""
    parameters: str | None = None
    """The id of the set of parameters that is added to it."""


class VMSettings(Struct, frozen=True):
    unprobed_nodes: tuple[str, ...] = ()
    """The nodes on which Pacemaker never probes for it (`resource-discovery`)."""
    maintenance_in_the_way: tuple[str, ...] = ()
    """The ids of the nvpairs because of which no command can set its `maintenance`."""
    migrate_to: Options | None = None
    """The first attributes of the VM's own operation, for a command that changes one of its
    options: the `id` if the VM has such an operation, otherwise everything that it inherits from
    its template. `None` if it cannot have its own."""
    migrate_from: Options | None = None
    migration_downtime_ms: int | None = None
    migrate_options: str | None = None
    """Its options for `virsh migrate`; `None` if parameters on `migrate_to` cannot reliably
    override them."""
    route: Options = ()
    """Those of its parameters that decide which way its memory takes."""
    has_unsure_route: bool = False
    """Whether `route` lacks a parameter that depends on a rule."""
    forgets_failures: bool = False
    """Whether it has a `failure-timeout`, which also ends a block."""
    blocks_for_now: bool = False
    """Whether its `on-fail=block` is only that of an operation of vmferry."""
    parameters_checksum: int = 0
    """Changes with the parameters of the resource, but not with those of its operations."""
    monitor_interval_s: float | None = 10.0
    """How often Pacemaker checks that its guest runs; `None` without an enabled monitor."""

    @property
    def options_of_virsh(self) -> str:
        """Also those that cannot be overridden."""
        return self.migrate_options or dict(self.route).get("migrate_options", "")


def read_route(parameters: Mapping[str, str]) -> Options:
    """Return `VMSettings.route` for the parameters that the agent gets for `migrate_to`."""
    return tuple((name, parameters[name]) for name in _ROUTE if parameters.get(name))


def checksum_of(parameters: Mapping[str, str]) -> int:
    return zlib.crc32(ascii(sorted(parameters.items())).encode())
