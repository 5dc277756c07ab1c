"""What vmferry asks a node's libvirt: its domains, its load, its migration jobs.

It makes one call at a time, over one connection. So a domain that another call has locked keeps at
most one worker of libvirtd waiting. A sample takes several calls, and others may come between them:
on a slow connection the progress of a migration need not wait for a whole sample.
"""

from __future__ import annotations

import time
from collections.abc import Callable

import libvirt

from backends.clusters.hypervisor import stats
from backends.clusters.hypervisor.connection import LibvirtConnection
from backends.clusters.hypervisor.stats import Domain, Job, Sample
from backends.model.replace import replace

SIZES_EVERY_S = 15.0
"""Hot-plugged vCPUs and memory cause no event, so sizes are read again after this long. Reading
them takes up QEMU's time."""
MEMORY_S = 8.0
"""While loads are steady or still unknown, the node's memory is read only when it is this old: at
every other sample."""
CONSOLE_BYTES = 1 << 12
"""Read at a time from a console, so that keys still work while a guest writes much."""
_WOULD_BLOCK = -2
"""What a stream returns instead of data if there is none yet, or no room."""
_KEEP_COMPLETED = 2
"""`VIR_DOMAIN_JOB_STATS_KEEP_COMPLETED`, which a libvirt-python built before 6.0 lacks."""
_EACH_TICK = libvirt.VIR_DOMAIN_STATS_STATE | libvirt.VIR_DOMAIN_STATS_CPU_TOTAL
_SIZES = libvirt.VIR_DOMAIN_STATS_BALLOON | libvirt.VIR_DOMAIN_STATS_VCPU
_FLAGS = (
    libvirt.VIR_CONNECT_GET_ALL_DOMAINS_STATS_ACTIVE
    | libvirt.VIR_CONNECT_GET_ALL_DOMAINS_STATS_NOWAIT
)
"""Only running domains, and without waiting for a job on one: older numbers are better than none.
libvirt still waits for the lock of each domain."""


class LibvirtClient:
    """Each method raises `Unreachable` or `NotPermitted`, and waits as long as libvirtd takes.

    `notify` is called on the event loop when a domain changes its state or the connection closes.
    """

    def __init__(self, node: str, notify: Callable[[], None]) -> None:
        self._connection = LibvirtConnection(node, notify)
        self.open = self._connection.open
        self.listen = self._connection.listen
        self.close = self._connection.close
        self.ended = self._connection.ended
        self._last: Sample | None = None
        self._sized_at = 0.0
        self._memory: tuple[int | None, int | None, int | None] = (None, None, None)
        self._memory_at = 0.0

    async def sample(self) -> Sample:
        """Read the node and all its domains, in two to four calls."""
        before, at = self._last, time.monotonic()
        whole = before is None or at - self._sized_at > SIZES_EVERY_S
        domains = await self._domains(whole)
        if before is not None and not whole and _has_newcomer(before, domains):
            whole, domains = True, await self._domains(True)
        if whole:
            self._sized_at = at
        busy, total = await self._connection.call(_cpu)
        cpus = before.cpus if before else await self._connection.call(_cpus)
        now = stats.with_rates(before, Sample(at, domains, cpus, busy, total))
        lately = at - self._memory_at < MEMORY_S
        if before is None or not (lately and (before.lacks_rates or stats.is_calm(before, now))):
            self._memory, self._memory_at = await self._connection.call(_memory), at
        total, used, cached = self._memory
        self._last = replace(now, memory_bytes=total, memory_used_bytes=used, cached_bytes=cached)
        return self._last

    async def touch_domains(self) -> None:
        """Return once no other call holds the lock of a domain."""
        await self._connection.call(_touch_domains)

    async def list_domains(self) -> frozenset[str]:
        """The names of the active domains."""
        return await self._connection.call(_list_domains)

    async def versions(self) -> tuple[str, str | None]:
        """Of libvirt, and of its QEMU if it has one."""
        return await self._connection.call(_versions)

    async def job(self, domain: str) -> Job | None:
        """The outgoing migration job of a domain; `None` if none runs."""
        return await self._connection.call(lambda _: _job(self._connection, domain))

    async def read_completed_job(self, domain: str) -> dict[str, int]:
        """Read the numbers of a domain's last job and of its balloon."""
        return await self._connection.call(lambda libvirtd: _read_completed_job(libvirtd, domain))

    async def open_console(self, domain: str) -> None:
        """Only one console of a domain can be open."""
        await self._connection.call(lambda _: _open_console(self._connection, domain))

    async def read_console(self, domain: str) -> bytes | None:
        """What has come since, without waiting; `None` if the console has ended."""
        return await self._connection.call(lambda _: _read_console(self._connection, domain))

    async def write_console(self, domain: str, data: bytes) -> int:
        """Returns how many bytes were taken."""
        return await self._connection.call(lambda _: _write_console(self._connection, domain, data))

    async def close_console(self, domain: str) -> None:
        await self._connection.call(lambda _: self._connection.close_console(domain))

    async def _domains(self, whole: bool) -> dict[str, Domain]:
        """`whole`: read vCPUs and memory too; otherwise they are kept from the last sample."""
        known = self._last.domains if self._last else {}

        def ask(connection: libvirt.virConnect) -> dict[str, Domain]:
            records = connection.getAllDomainStats(_EACH_TICK | (_SIZES if whole else 0), _FLAGS)
            return {
                handle.name(): stats.domain(handle.name(), values, known.get(handle.name()))
                for handle, values in records
            }

        found, resets = await self._connection.call(ask), self._connection.resets.copy()
        for name in found.keys() & resets.keys():
            found[name] = replace(found[name], reset_at=resets[name])
        return found


def _has_newcomer(before: Sample, domains: dict[str, Domain]) -> bool:
    """Return whether a domain has appeared or begun to run, so that its sizes are not known."""
    return any(
        name not in before.domains or domain.has_run != before.domains[name].has_run
        for name, domain in domains.items()
    )


def _touch_domains(connection: libvirt.virConnect) -> None:
    connection.getAllDomainStats(libvirt.VIR_DOMAIN_STATS_STATE, _FLAGS)


def _list_domains(connection: libvirt.virConnect) -> frozenset[str]:
    active = connection.listAllDomains(libvirt.VIR_CONNECT_LIST_DOMAINS_ACTIVE)
    return frozenset(domain.name() for domain in active)


def _cpu(connection: libvirt.virConnect) -> tuple[int | None, int | None]:
    return stats.cpu(connection.getCPUStats(libvirt.VIR_NODE_CPU_STATS_ALL_CPUS))


def _cpus(connection: libvirt.virConnect) -> int:
    return int(connection.getInfo()[2])


def _memory(connection: libvirt.virConnect) -> tuple[int | None, int | None, int | None]:
    told = connection.getMemoryStats(libvirt.VIR_NODE_MEMORY_STATS_ALL_CELLS)
    return *stats.memory(told), stats.cached(told)


def _versions(connection: libvirt.virConnect) -> tuple[str, str | None]:
    try:
        emulator = _version(connection.getVersion())
    except libvirt.libvirtError:
        emulator = None
    return _version(connection.getLibVersion()), emulator


def _job(connection: LibvirtConnection, name: str) -> Job | None:
    try:
        return stats.job(connection.domain(name).jobStats())
    except libvirt.libvirtError as error:
        connection.forget(name)
        if error.get_error_code() in (
            libvirt.VIR_ERR_NO_DOMAIN,
            libvirt.VIR_ERR_OPERATION_INVALID,
            libvirt.VIR_ERR_OPERATION_UNSUPPORTED,
        ):
            return None
        raise


def _read_completed_job(connection: libvirt.virConnect, name: str) -> dict[str, int]:
    domain = connection.lookupByName(name)
    values = domain.jobStats(libvirt.VIR_DOMAIN_JOB_STATS_COMPLETED | _KEEP_COMPLETED)
    no_wait = libvirt.VIR_CONNECT_GET_ALL_DOMAINS_STATS_NOWAIT
    for _, balloon in connection.domainListGetStats(
        [domain], libvirt.VIR_DOMAIN_STATS_BALLOON, no_wait
    ):
        values |= balloon
    return {key: value for key, value in values.items() if isinstance(value, int)}


def _open_console(connection: LibvirtConnection, name: str) -> None:
    connection.forget(name)  # a domain that has migrated or was restarted is another one
    connection.open_console(name)


def _read_console(connection: LibvirtConnection, name: str) -> bytes | None:
    stream = connection.console(name)
    if stream is None:
        return None
    try:
        data = stream.recv(CONSOLE_BYTES)
    except libvirt.libvirtError:
        data = b""  # the domain has ended
    if data == _WOULD_BLOCK:
        return b""
    if not data:
        connection.close_console(name)
        return None
    return bytes(data)


def _write_console(connection: LibvirtConnection, name: str, data: bytes) -> int:
    stream = connection.console(name)
    if stream is None:
        return len(data)
    return max(0, int(stream.send(data)))


def _version(number: int) -> str:
    """Decode libvirt's form: 1000000 × major + 1000 × minor + release."""
    rest, release = divmod(number, 1000)
    major, minor = divmod(rest, 1000)
    return f"{major}.{minor}.{release}"
