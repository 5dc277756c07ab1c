"""What really happens on the lab, read from its processes and files several times a second."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from copy import deepcopy
from dataclasses import dataclass
from pathlib import Path
from threading import Event, RLock, Thread
from xml.etree.ElementTree import ParseError, parse

from lab import Lab, power
from lab.system import LabError
from search.settings import Configuration, read_configuration
from support.statements.record import Cause, Fact, Kind, Outage, Record

EVERY_S = 0.2
_RESULT = re.compile(r"Result of (\w+) operation for (\S+) on (\w+): (\w+)")
_JOINED = re.compile(r"State transition \w+ -> (S_NOT_DC|S_POLICY_ENGINE)")
_CONNECTED = re.compile(r":0C31 \S+ 01 ")
"""An established connection to Pacemaker Remote's port, in /proc/net/tcp."""

Key = tuple[Kind, str | None, str | None]
"""The kind of a fact, its VM and its node."""
Process = tuple[str, str]
"""The node of a QEMU, and its process id."""


@dataclass
class _Guest:
    processes: frozenset[Process] = frozenset()
    outage: Outage | None = None
    """The one that lasts."""
    replaced: tuple[Outage, str] | None = None
    """Its QEMU was replaced between two looks. That was this outage, unless the boot id stays."""


class Logbook:
    """Keeps a `Record` while it is entered with `with`."""

    def __init__(self, lab: Lab) -> None:
        self._lab, self._lock, self._done = lab, RLock(), Event()
        self._record = Record(lab.nodes, tuple(lab.domains), time.time())
        self._open: dict[Key, Fact] = {}
        self._guests = {vm: _Guest() for vm in lab.domains}
        self._looked_at = time.time()
        self._logged = dict.fromkeys(lab.nodes, 0)
        self._joined: set[str] = set()
        self._unreachable: set[Key] = set()
        self._fenced = 0
        self._stored: dict[Path, int] = {}
        self._epoch, self._configuration = 0, Configuration()
        self._thread = Thread(target=self._keep, daemon=True)
        self.who: str | None = None
        """The user who makes the present changes, if that is known."""
        self.is_planned = False
        """Whether the present changes are those of a confirmed plan."""

    def __enter__(self) -> Logbook:
        self._look()
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._done.set()
        self._thread.join()

    def begin(self) -> None:
        """Let the judges ignore what has happened so far."""
        self._record.began = time.time()

    def note_killed(self, vm: str, since: float) -> None:
        """Note that it was the stop of its storage, and not its own, that has ended this guest."""
        with self._lock:
            for outage in self._record.outages:
                if outage.vm == vm and outage.began >= since and outage.cause is Cause.STOPPED:
                    outage.cause = Cause.CRASHED

    def read(self) -> Record:
        assert self._thread.is_alive(), "the logbook is no longer kept"
        with self._lock:
            self._look()
            return deepcopy(self._record)

    def note(
        self, kind: Kind, vm: str | None = None, node: str | None = None, since: float | None = None
    ) -> None:
        """Add something that has happened since that time, or since the last look."""
        with self._lock:
            self._record.facts.append(Fact(kind, since or self._looked_at, time.time(), vm, node))

    @contextmanager
    def disconnected(self) -> Iterator[None]:
        self._unreachable = {(Kind.UNREACHABLE, None, node) for node in self._lab.nodes}
        yield
        self._unreachable = set()

    def _keep(self) -> None:
        while not self._done.wait(EVERY_S):
            with self._lock:
                self._look()

    def _look(self) -> None:
        lab, now = self._lab, time.time()
        processes = {vm: self._find_processes(domain) for vm, domain in lab.domains.items()}
        self._read_logs()
        self._read_configuration()
        holding = {*self._list_silences(), *self._unreachable, *self._list_settings()}
        for vm, found in processes.items():
            self._follow_guest(vm, found, now)
            holding.update((Kind.RUNS, vm, node) for node, _ in found)
        for key in self._open.keys() - holding:
            self._open.pop(key).ended = now
        for key in holding - self._open.keys():
            kind, vm, node = key
            fact = Fact(kind, self._looked_at, None, vm, node, self.who, self.is_planned)
            self._open[key] = fact
            self._record.facts.append(fact)
        fenced = power.list_fenced(lab)
        for node in fenced[self._fenced :]:
            down = self._open.get((Kind.NODE_DOWN, None, node))
            began = down.began if down else self._looked_at
            self._record.facts.append(Fact(Kind.FENCED, began, now, node=node))
        self._fenced, self._looked_at = len(fenced), now

    def _find_process(self, node: str, pid_file: str) -> str | None:
        with suppress(OSError, LabError):
            root = self._lab.members[node].root
            pid = (root / pid_file).read_text().strip()
            if pid and (root / "proc" / pid / "cmdline").read_bytes():
                return pid
        return None

    def _find_processes(self, domain: str) -> frozenset[Process]:
        pid_file = f"run/libvirt/qemu/{domain}.pid"
        pids = {node: self._find_process(node, pid_file) for node in self._lab.nodes}
        return frozenset((node, pid) for node, pid in pids.items() if pid)

    def _list_silences(self) -> Iterator[Key]:
        nodes, powered = self._lab.nodes, power.list_powered(self._lab)
        for node in nodes:
            if node not in powered:
                yield Kind.NODE_DOWN, None, node
            if not self._find_process(node, "run/libvirtd.pid"):
                yield Kind.LIBVIRT_DOWN, None, node
            if not self._find_process(node, "run/pacemakerd.pid"):
                self._joined.discard(node)
            if node not in self._joined and not self._is_connected(node):
                yield Kind.PACEMAKER_DOWN, None, node
        members = {*nodes} - {*self._lab.remote_nodes}
        if 2 * len(members.intersection(powered)) < len(members):  # Either of two has quorum.
            yield Kind.NO_QUORUM, None, None

    def _is_connected(self, node: str) -> bool:
        """Return whether a member has a connection to this remote node."""
        if node not in self._lab.remote_nodes:
            return False
        with suppress(OSError, LabError):
            tables = (self._lab.members[node].root / "proc/1/net").glob("tcp*")
            return any(_CONNECTED.search(each.read_text()) for each in tables)
        return False

    def _read_logs(self) -> None:
        for node, member in self._lab.members.items():
            with (member.directory / "upper/var/log/pacemaker/pacemaker.log").open("rb") as log:
                log.seek(self._logged[node])
                new = log.read().rpartition(b"\n")[0]
            self._logged[node] += len(new)
            text = new.decode(errors="replace")
            if _JOINED.search(text):
                self._joined.add(node)
            for task, vm, where, result in _RESULT.findall(text):
                if task != "probe" and result.lower() not in ("ok", "cancelled"):
                    is_copy = task.startswith("migrate_")
                    self.note(Kind.MIGRATION_FAILED if is_copy else Kind.FAILED, vm, where)
                elif task == "start":
                    self._note_started(vm)

    def _note_started(self, vm: str) -> None:
        """The process appears early in a start. libvirt lets the guest run only near its end."""
        own = [each for each in self._record.outages if each.vm == vm]
        if own and own[-1].ended and not own[-1].starting_s:
            own[-1].starting_s = time.time() - own[-1].ended

    def _read_configuration(self) -> None:
        """Each node writes the configuration to its disk after every change."""
        for member in self._lab.members.values():
            path = member.directory / "upper/var/lib/pacemaker/cib/cib.xml"
            with suppress(OSError, ParseError):
                if self._stored.get(path) == (changed := path.stat().st_mtime_ns):
                    continue
                cib, self._stored[path] = parse(path).getroot(), changed
                if int(cib.get("epoch")) > self._epoch:
                    self._epoch = int(cib.get("epoch"))
                    self._configuration = read_configuration(cib.find("configuration"))

    def _list_settings(self) -> Iterator[Key]:
        configuration, nodes = self._configuration, self._lab.nodes
        if configuration.owners("maintenance-mode"):
            yield Kind.MAINTENANCE, None, None
        for kind, name in ((Kind.STANDBY, "standby"), (Kind.MAINTENANCE, "maintenance")):
            yield from ((kind, None, node) for node in configuration.owners(name) if node in nodes)
        owners = {
            Kind.MAINTENANCE: configuration.owners("maintenance"),
            Kind.UNMANAGED: configuration.owners("is-managed", "false"),
            Kind.DISABLED: configuration.owners("target-role", "Stopped"),
        }
        for vm in configuration.vms:
            names = {vm, configuration.groups.get(vm)}
            yield from ((kind, vm, None) for kind in owners if names.intersection(owners[kind]))
            for each in configuration.constraints:
                if each.node and not each.has_expired and names.intersection(each.resources):
                    yield Kind.BAN if each.is_ban else Kind.PREFER, vm, each.node

    def _follow_guest(self, vm: str, processes: frozenset[Process], now: float) -> None:
        guest = self._guests[vm]
        earlier, guest.processes = guest.processes, processes
        if earlier and not processes:
            guest.outage = self._begin_outage(vm, earlier, now)
            self._record.outages.append(guest.outage)
        elif processes and guest.outage:
            guest.outage.ended, guest.outage = now, None
        elif earlier:
            for node, _ in processes - earlier:
                self.note(Kind.MIGRATES, vm, node)
            if earlier.isdisjoint(processes):
                outage = self._begin_outage(vm, earlier, self._looked_at)
                outage.ended = now
                guest.replaced = outage, self._lab.guest(vm).boot_id
        if guest.replaced and (last := self._lab.consoles.last(vm)):
            outage, boot_id = guest.replaced
            if last.boot_id != boot_id:
                self._record.outages.append(outage)
            if last.boot_id != boot_id or guest.outage:
                guest.replaced = None

    def _begin_outage(self, vm: str, earlier: frozenset[Process], at: float) -> Outage:
        node = min(earlier)[0]
        has_power = self._find_process(node, "run/libvirtd.pid")
        outage = Outage(vm, node, Cause.STOPPED if has_power else Cause.NODE_LOST, at)
        if vm in self._configuration.owners("target-role", "Stopped"):
            outage.wanted = True
        elif not any(self._record.find(Kind.DISABLED, start=at - 10, end=at, vm=vm)):
            outage.wanted = False  # Neither through its group, nor until a moment ago.
        if len(earlier) > 1:
            outage.node = None
        return outage
