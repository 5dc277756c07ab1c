"""Asks a node's libvirt through `virsh`, where libvirt-python is not installed.

One shell on the node takes a request per line. As with libvirt-python, there is one call at a time,
and none has a time limit.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from backends.aio.race import cancel
from backends.clusters.hypervisor import meminfo, stats, virsh_output, workers
from backends.clusters.hypervisor.stats import Job, Sample
from backends.clusters.ssh import Host
from backends.clusters.ssh.process_io import Process, lines_of
from backends.model import daemons
from backends.model.errors import Unreachable
from backends.model.replace import replace

_END = "virsh ended with "
_SCRIPT = f"""\
export LC_ALL=C VIRSH_DEFAULT_CONNECT_URI=qemu:///system
domains='domstats --list-active --nowait --raw --state'
listener=
trap '[ -z "$listener" ] || kill "$listener"' EXIT
listen() {{ virsh event --all --loop >&3 2>&3 & listener=$!; }}
keep_listening() {{ [ -z "$listener" ] || kill -0 "$listener" 2>/dev/null || listen; }}
while read -r request domain; do
  case $request in
    node) {meminfo.SCRIPT}; {daemons.SCRIPT}; ({workers.SCRIPT}) ;;
    sample)
      virsh "nodeinfo; nodecpustats; nodememstats; $domains --cpu-total --balloon --vcpu" &&
        keep_listening ;;
    touch) virsh "$domains" ;;
    list) virsh -q list --name ;;
    versions) virsh version --daemon ;;
    job) virsh domjobinfo --rawstats --domain "$domain" ;;
    completed)
      virsh domjobinfo --completed --keep-completed --rawstats --domain "$domain" &&
        virsh domstats --nowait --balloon --domain "$domain" ;;
    listen) listen ;;
  esac </dev/null 3>&2 2>&1
  printf '\\n{_END}%s\\n' $?
done
"""
"""Answers go to stdout, and events to stderr. `virsh event` ends when libvirtd is restarted, so
each sample starts it again if necessary."""
_LISTENER_ENDED = "events received:"


class VirshClient:
    """The questions of `LibvirtClient`, without consoles. Each raises `Unreachable`."""

    def __init__(self, shell: Process, node: str) -> None:
        self._shell = shell
        self._node = node
        self._lines = lines_of(shell.stdout, node)
        self._turn = asyncio.Lock()
        self._requests: set[asyncio.Task[tuple[bool, str]]] = set()
        self._resets: dict[str, float] = {}
        self._last: Sample | None = None

    @classmethod
    @asynccontextmanager
    async def start(
        cls, host: Host, node: str, notify: Callable[[], None]
    ) -> AsyncIterator[VirshClient]:
        """`notify` is called when a domain changes its state."""
        async with host.interact(("sh", "-c", _SCRIPT)) as shell:
            client = cls(shell, node)
            events = asyncio.create_task(client._read_events(notify))
            try:
                yield client
            finally:
                await cancel(*client._requests)
                await cancel(events)

    async def sample(self) -> Sample:
        succeeded, text = await self._ask("sample")
        if not succeeded:
            raise self._error(text)
        sample = virsh_output.parse_sample(text, time.monotonic(), self._last)
        domains = {
            name: replace(domain, reset_at=self._resets.get(name))
            for name, domain in sample.domains.items()
        }
        self._last = stats.with_rates(self._last, replace(sample, domains=domains))
        return self._last

    async def read_node(self) -> str:
        """Return what the scripts of `meminfo`, `daemons` and `workers` print."""
        return (await self._ask("node"))[1]

    async def touch_domains(self) -> None:
        await self._ask("touch")

    async def list_domains(self) -> frozenset[str]:
        succeeded, text = await self._ask("list")
        if not succeeded:
            raise self._error(text)
        return frozenset(filter(None, map(str.strip, text.splitlines())))

    def _error(self, text: str) -> Unreachable:
        return Unreachable(f"virsh: {' '.join(text.split())[-200:]}", where=self._node)

    async def versions(self) -> tuple[str, str | None]:
        return virsh_output.parse_versions((await self._ask("versions"))[1])

    async def job(self, domain: str) -> Job | None:
        if "\n" in domain:  # libvirt allows no such name
            return None
        return virsh_output.parse_job((await self._ask(f"job {domain}"))[1])

    async def read_completed_job(self, domain: str) -> dict[str, int]:
        if "\n" in domain:
            return {}
        succeeded, text = await self._ask(f"completed {domain}")
        if not succeeded:
            raise self._error(text)
        return virsh_output.parse_numbers(text)

    async def listen(self) -> None:
        await self._ask("listen")

    async def _ask(self, request: str) -> tuple[bool, str]:
        """Whether virsh succeeded, and its output. The answer is read even if the caller gives up,
        or the next caller would get it."""
        await self._turn.acquire()
        task = asyncio.create_task(self._exchange(request))
        self._requests.add(task)
        task.add_done_callback(self._requests.discard)
        task.add_done_callback(lambda _: self._turn.release())
        await asyncio.wait({task})
        return (False, "the connection is closed") if task.cancelled() else task.result()

    async def _exchange(self, request: str) -> tuple[bool, str]:
        await self._shell.write(f"{request}\n".encode())
        lines: list[str] = []
        async for line in self._lines:
            if line.startswith(_END):
                return line == f"{_END}0", "\n".join(lines)
            lines.append(line)
        return False, "its shell has ended"

    async def _read_events(self, notify: Callable[[], None]) -> None:
        async for line in lines_of(self._shell.stderr, self._node):
            if domain := virsh_output.parse_reboot(line):
                self._resets[domain] = time.time()
            if domain or line.startswith(("event 'lifecycle'", _LISTENER_ENDED)):
                notify()
        notify()
