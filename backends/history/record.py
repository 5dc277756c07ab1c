"""The scheduler inputs that a cluster has recorded: list them, read each once, and query them.

Subclasses list the files and return their contents. This module sorts the inputs, caches them,
and reconstructs the moments between them.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections import OrderedDict
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from itertools import accumulate
from typing import Self

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.history.inputs import partitions, pe_files
from backends.history.inputs.guest_ends import Ends
from backends.history.inputs.interpolation import cib_at
from backends.history.inputs.logged_times import LoggedTime
from backends.history.inputs.pe_files import PeFile
from backends.history.inputs.transition import TransitionInput, read_input
from backends.logs.failures import find_errors
from backends.model.cluster import Cluster
from backends.model.errors import BadAnswer, Unknown, VmferryError
from backends.model.event_kind import EventKind
from backends.model.failures import FailedOperation, OperationError
from backends.model.logs import LogRequest
from backends.model.plan import Action, Command, Prediction
from backends.model.replace import replace
from backends.model.report import OpenReport
from backends.model.text import span_text
from backends.model.timeline import Entry
from backends.pacemaker.agents import KNOWN, Agents
from backends.pacemaker.cib.parser import VMResource

MOST_KEPT_BYTES = 48 << 20
_AHEAD_BYTES = 24_000
"""How much one request fetches for the next steps: three quarters of a second on a slow line."""


class Moment(Struct, frozen=True):
    """`decision`: the last input before the moment. `cib`: the CIB as it was at `at`, with its
    secrets."""

    at: float
    decision: TransitionInput
    cib: bytes

    def __repr__(self) -> str:
        return f"<moment {self.at}>"  # A traceback must not show its secrets.


class ClusterHistory(ABC):
    """The recorded scheduler inputs of one cluster.

    `files`: sorted by time. `unreachable`: the nodes that could not be asked, and why. `damaged`:
    the files that could not be read, and why. `cut_off`: the files of a node that was cut off from
    the cluster, as far as they have been checked.
    """

    def __init__(self, agents: Agents = KNOWN) -> None:
        self.agents = agents
        self.report: OpenReport | None = None
        """The report that has these records; `None` if they are on the nodes."""
        self.files: tuple[PeFile, ...] = ()
        self.unreachable: dict[str, str] = {}
        self.dc: str | None = None
        """The present one; known after `present`."""
        self._errors: dict[FailedOperation, OperationError] = {}
        self.damaged: dict[PeFile, str] = {}
        self.cut_off: set[PeFile] = set()
        self._kept: OrderedDict[PeFile, TransitionInput] = OrderedDict()
        self._kept_bytes = 0
        self._last_read: TransitionInput | None = None
        self._decided: dict[PeFile, tuple[Action, ...]] = {}
        self._remembered: tuple[Entry, ...] | None = None

    async def __aenter__(self) -> Self:
        """Connect if necessary, and list the files. Raises what `open` raises."""
        try:
            await self.ready()
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()

    @property
    @abstractmethod
    def nodes(self) -> tuple[str, ...]:
        """The names of all nodes of the cluster; known after `open`."""

    @property
    def uncollected_since(self) -> float | None:
        """The time at which the records end, if they do not reach up to the present."""
        return None

    @abstractmethod
    async def open(self) -> None:
        """Connect, and find out the names of the nodes. Raises what `Backend.open` raises."""

    @abstractmethod
    async def close(self) -> None:
        """Close all connections."""

    @abstractmethod
    async def list_files(self, node: str) -> tuple[PeFile, ...]:
        """The files of one node. Raises `VmferryError` if the node cannot list them."""

    @abstractmethod
    async def texts(
        self, node: str, files: Sequence[PeFile]
    ) -> Mapping[PeFile, bytes | VmferryError]:
        """The contents of each of these files of a node, or the error that prevented reading it."""

    @abstractmethod
    async def current(self) -> tuple[bytes, float]:
        """The present CIB, and its time in epoch seconds. Raises `VmferryError`."""

    @abstractmethod
    async def fencings(self) -> tuple[Entry, ...]:
        """The fencing history, from any node; empty if no node can be asked."""

    @abstractmethod
    async def domains(self, vms: Sequence[VMResource]) -> Mapping[str, str]:
        """By VM, the name of its domain, as far as that is known."""

    @abstractmethod
    async def read_log(self, node: str, request: LogRequest) -> Sequence[str]:
        """What `logs.script` prints on a node. Raises `VmferryError`."""

    async def errors(
        self, operations: Sequence[FailedOperation], vms: Mapping[str, VMResource]
    ) -> Mapping[FailedOperation, OperationError]:
        """The real error of each of these operations. One that was found is not read again."""
        errors = self._errors
        unknown = [each for each in operations if each not in errors or errors[each].missing]
        if unknown:
            failed = {each.resource: vms[each.resource] for each in unknown if each.resource in vms}
            domains = {vm: vm for vm in failed} | dict(await self.domains([*failed.values()]))
            named = [replace(each, domain=domains.get(each.resource)) for each in unknown]
            looked_up = await find_errors(self.read_log, named, self.nodes)
            errors.update(zip(unknown, looked_up, strict=True))
        return errors

    async def guest_ends(self, vms: Sequence[VMResource]) -> Ends:
        """By VM, when and how its guest ended; empty where that is not known."""
        return {}

    async def logged_times(self, since: float) -> Sequence[LoggedTime]:
        """Exact times from the logs of all nodes, as far as they can be read."""
        return ()

    @abstractmethod
    async def cluster(self, moment: Moment) -> Cluster:
        """The cluster state at that moment. Raises `Unknown`, and what `Backend.predict` raises."""

    @abstractmethod
    async def predict(
        self, moment: Moment, vms: Sequence[str], nodes: Sequence[str]
    ) -> Mapping[str, Prediction]:
        """`Backend.predict` for that moment."""

    @abstractmethod
    async def simulate(
        self, moment: Moment, commands: Sequence[Command], in_time: str | None = None
    ) -> tuple[Action, ...]:
        """`Backend.simulate` for that moment. `in_time`: a VM whose migration timed out; simulate
        as if it had succeeded."""

    async def decide(self, like: TransitionInput, cib: bytes) -> tuple[Action, ...]:
        """What the scheduler decides on a changed copy of a recorded input. Raises `Unknown` if it
        can only be asked about what was recorded, and what `predict` raises."""
        raise Unknown("this needs the scheduler of a real cluster")

    async def decided(self, each: TransitionInput) -> tuple[Action, ...]:
        """What the scheduler decided on a recorded input. Raises what `predict` raises."""
        known = self._decided.get(each.file) if each.file is not None else None
        if known is None:
            known = await self.simulate(Moment(each.at, each, each.text), ())
            if each.file is not None:
                self._decided[each.file] = known
        return known

    @abstractmethod
    async def scores(self, moment: Moment, vm: str) -> Mapping[str, int]:
        """`Backend.scores` for that moment."""

    async def ready(self) -> None:
        """Connect if necessary, and list the files that exist by now. Raises what `open` raises."""
        if not self.nodes:
            await self.open()
        await self.index()

    async def index(self, without: Collection[str] = ()) -> None:
        """List the files of all nodes, with one request for each node, all at the same time.
        `without`: nodes that are not worth waiting for."""
        self._remembered = None
        found = await asyncio.gather(*(self._list(n) for n in self.nodes if n not in without))
        self.files = pe_files.by_date(file for files in found for file in files)

    async def _list(self, node: str) -> tuple[PeFile, ...]:
        try:
            files = await self.list_files(node)
        except VmferryError as error:
            self.unreachable[node] = error.what
            return ()
        self.unreachable.pop(node, None)
        return files

    async def present(self) -> TransitionInput:
        """The present CIB as an input. Raises what `current` raises, and `BadAnswer`."""
        text, now = await self.current()
        present = await self._parsed(text, None, now)
        self.dc = present.dc if b"<node_state" in text else None
        return present

    async def _parsed(self, text: bytes, file: PeFile | None, now: float) -> TransitionInput:
        """Parse in a thread. One input is parsed quickly, but hundreds would block the screen."""
        last = self._last_read
        self._last_read = read = await run_in_thread(read_input, text, file, now, self.agents, last)
        return read

    async def read(self, files: Sequence[PeFile]) -> list[TransitionInput]:
        """These inputs, sorted by their own time. Those that cannot be read are noted in `damaged`
        and left out."""
        missing = [f for f in files if f not in self._kept and f not in self.damaged]
        by_node: dict[str, list[PeFile]] = {}
        for file in missing:
            by_node.setdefault(file.node, []).append(file)
        fetched = await asyncio.gather(*(self._fetch(*each) for each in by_node.items()))
        found = [each for batch in fetched for each in batch]
        found += [self._kept[file] for file in files if file in self._kept]
        for each in found:
            self._keep(each)
        unique = {each.file: each for each in found}
        return sorted(unique.values(), key=lambda each: each.at)

    async def read_on(self, file: PeFile, towards: int) -> None:
        """Read a file, and with it the next ones in that direction (1 or −1), so that several steps
        need only one request. Do nothing if the next step needs no request."""
        files = self.usable_files[:: 1 if towards > 0 else -1]
        ahead = files[files.index(file) :]
        if all(each in self._kept for each in ahead[:2]):
            return
        sizes = accumulate(each.size_bytes for each in ahead)
        some = [each for each, bytes_ in zip(ahead, sizes, strict=True) if bytes_ <= _AHEAD_BYTES]
        await self.read(some)

    async def _fetch(self, node: str, files: Sequence[PeFile]) -> list[TransitionInput]:
        found: list[TransitionInput] = []
        for file, text in (await self.texts(node, files)).items():
            try:
                if isinstance(text, VmferryError):
                    raise text
                found.append(await self._parsed(text, file, 0.0))
            except VmferryError as error:
                self.damaged[file] = error.what
        return found

    def _keep(self, each: TransitionInput) -> None:
        if each.file is None or each.file in self._kept:
            return
        self._kept[each.file] = each
        self._kept_bytes += len(each.text)
        while self._kept_bytes > MOST_KEPT_BYTES:
            _, oldest = self._kept.popitem(last=False)
            self._kept_bytes -= len(oldest.text)

    async def span(self, since: float) -> list[TransitionInput]:
        """The inputs from the last one at or before `since` up to the present.

        The present is left out if no node can be asked for it.
        """
        base = pe_files.before(self.files, since)
        files = [file for file in self.files if file is base or file.at > since]
        inputs = await self.read(files)
        try:
            return [*inputs, await self.present()]
        except VmferryError as error:
            self.unreachable.setdefault("the present", error.what)
            return inputs

    async def moment(self, at: float) -> Moment:
        """Reconstruct a moment. Raises `Unknown` if nothing that old is left."""
        before, after = await self._around(at)
        fenced = await self._fenced(before.at, at)
        cib = before.text
        with suppress(BadAnswer):
            cib = cib_at(before, after, at, fenced)
        return Moment(at, before, cib)

    async def _fenced(self, since: float, until: float) -> set[str]:
        """The nodes that were fenced between two moments. The fencing history may have whole
        seconds."""
        if self._remembered is None:
            self._remembered = await self.fencings()
        return {
            entry.node
            for entry in self._remembered
            if entry.kind is EventKind.NODE_FENCED and entry.node and since - 1 < entry.at <= until
        }

    @property
    def usable_files(self) -> list[PeFile]:
        """The files that describe the whole cluster, sorted by time: not damaged, and not of a node
        that was cut off."""
        left_out = self.damaged.keys() | self.cut_off
        return [f for f in self.files if f not in left_out] if left_out else list(self.files)

    async def _around(self, at: float) -> tuple[TransitionInput, TransitionInput | None]:
        """The last input before the moment and the first one after it. Both are fetched at the same
        time. If one does not describe the whole cluster, its neighbour is used instead."""
        while True:
            usable_files = self.usable_files
            older, newer = pe_files.before(usable_files, at), pe_files.after(usable_files, at)
            if older is None:
                raise self._nothing(at)
            asked = [older] if newer is None else [older, newer]
            inputs = {each.file: each for each in await self.read(asked)}
            for file in asked:
                if file in inputs and await self._was_cut_off(file, inputs[file]):
                    self.cut_off.add(file)
            if set(asked) <= inputs.keys() - self.cut_off:
                break
        if newer is not None:
            return inputs[older], inputs[newer]
        try:
            return inputs[older], await self.present()
        except VmferryError:
            return inputs[older], None

    async def _was_cut_off(self, file: PeFile, decided: TransitionInput) -> bool:
        """Whether the input is of a node that was cut off. Other inputs are read only if it had no
        quorum."""
        if decided.quorum is not False:
            return False
        return partitions.is_cut_off(
            decided, await self.read(pe_files.neighbours(self.files, file))
        )

    def _nothing(self, at: float) -> Unknown:
        nodes = "".join(f"; {node}: {why}" for node, why in sorted(self.unreachable.items()))
        first = f"the oldest begins {span_text(self.files[0].at - at)} later" if self.files else ""
        return Unknown(
            f"Pacemaker has no records from that time: {first or 'there are none at all'}{nodes}",
            fix="choose a later time",
        )
