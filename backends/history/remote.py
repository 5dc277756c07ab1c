"""The history that the nodes of a real cluster have recorded, read with their own tools."""

from __future__ import annotations

import asyncio
import gzip
import hashlib
import time
from abc import ABC, abstractmethod
from collections import OrderedDict
from collections.abc import Mapping, Sequence
from contextlib import suppress

from backends.aio.threads import run_in_thread
from backends.backend import CommandResult
from backends.history.inputs import clock, fencings, guest_ends, logged_times, pe_files, schemas
from backends.history.inputs.guest_ends import Ends
from backends.history.inputs.logged_times import LoggedTime
from backends.history.inputs.pe_files import PeFile
from backends.history.inputs.transition import TransitionInput
from backends.history.record import ClusterHistory, Moment
from backends.history.why import counterfactuals
from backends.logs import script
from backends.model.cluster import Cluster
from backends.model.errors import BadAnswer, CommandFailed, Unknown, Unreachable, VmferryError
from backends.model.logs import LogRequest
from backends.model.plan import Action, Command, Prediction
from backends.model.replace import replace
from backends.model.timeline import Entry
from backends.pacemaker import domains
from backends.pacemaker.agents import KNOWN, Agents
from backends.pacemaker.cib.parser import VMResource, parse_cib
from backends.pacemaker.cluster import build_cluster
from backends.pacemaker.dates import Clock
from backends.pacemaker.scheduler import moves
from backends.pacemaker.scheduler import scores as placement_scores
from backends.pacemaker.scheduler.batch import moves_together
from backends.pacemaker.status import Status, parse_status
from backends.pacemaker.xml import errors_of, parse

FETCH_S = 30.0
_AT_ONCE = 200
"""Files in one request, since the length of a command line is limited."""

_SHOW = (
    "sh",
    "-c",
    'unset CIB_shadow; gzip -dc | CIB_file=/dev/stdin crm_mon -1 --output-as=xml "$@"',
    "vmferry",
)
"""Runs crm_mon on the CIB from stdin. crm_mon opens stdin again, which works with a pipe but not
with sshd's socket. No file is left on the node, and the answer contains crm_mon's exit status."""
_NO_OPERATIONS = "--exclude=operations"
"""They are read from the CIB. crm_mon before 2.0.4 lacks this option."""
_USAGE_ERROR = 64
_MOST_SHOWN = 16
"""Answers of crm_mon that are cached, for users who step back and forth."""


class HistorySource(ABC):
    """Access to the nodes of a cluster, as far as they can be reached."""

    @property
    @abstractmethod
    def nodes(self) -> tuple[str, ...]:
        """The names of all nodes of the cluster."""

    @abstractmethod
    async def open(self) -> None:
        """Connect, and find out the names of the nodes. Raises what `Backend.open` raises."""

    @abstractmethod
    async def close(self) -> None:
        """Close all connections."""

    @abstractmethod
    async def ask(
        self, node: str | None, argv: Sequence[str], stdin: bytes = b"", *, timeout_s: float = 10.0
    ) -> CommandResult:
        """Run a read-only command on a node, or on any node (`None`).

        Raises `Unreachable`, `TimedOut`, `NotPermitted`.
        """

    @abstractmethod
    async def search_configs(self, files: Sequence[str]) -> bytes:
        """Return the output of `domains.command` on any node. Raises what `ask` raises."""


class NodeHistory(ClusterHistory):
    """The records of all nodes together."""

    def __init__(self, site: HistorySource, agents: Agents = KNOWN) -> None:
        super().__init__(agents)
        self.site = site
        self._shown: OrderedDict[bytes, Status] = OrderedDict()
        self._skips_check: dict[bytes, bool] = {}
        self._decisions: dict[bytes, tuple[Action, ...]] = {}
        self._turn = 0
        self.offset_s: int | None = None
        """How far the nodes' time zone is ahead of UTC; `None` if the tools run in that zone."""

    @property
    def nodes(self) -> tuple[str, ...]:
        return self.site.nodes

    async def open(self) -> None:
        await self.site.open()

    async def close(self) -> None:
        await self.site.close()

    async def list_files(self, node: str) -> tuple[PeFile, ...]:
        answer = await self.site.ask(node, pe_files.LIST)
        if answer.exit_status != 0:
            raise Unknown(
                _error_text(answer) or f"find exited with {answer.exit_status}", where=node
            )
        return pe_files.parse_list(node, answer.stdout)

    async def texts(
        self, node: str, files: Sequence[PeFile]
    ) -> Mapping[PeFile, bytes | VmferryError]:
        found: dict[PeFile, bytes | VmferryError] = {}
        for start in range(0, len(files), _AT_ONCE):
            some = files[start : start + _AT_ONCE]
            try:
                answer = await self.site.ask(node, pe_files.fetch(some), timeout_s=FETCH_S)
            except VmferryError as error:
                found |= {f: Unknown(f"{f.name} of {node}: {error.what}") for f in some}
                continue
            texts = pe_files.parse_fetch(answer.stdout)
            found |= {file: pe_files.expand_file(file, texts.get(file.name)) for file in some}
        return found

    async def current(self) -> tuple[bytes, float]:
        answer = await self.site.ask(None, ("cibadmin", "--query"))
        return answer.stdout, time.time()

    async def fencings(self) -> tuple[Entry, ...]:
        try:
            answer = await self.site.ask(None, fencings.HISTORY)
        except VmferryError:
            return ()
        if fencings.has_uptimes(answer.stdout):
            with suppress(VmferryError):
                return await self._date_fencings()
        return fencings.parse_history(answer.stdout)

    async def _date_fencings(self) -> tuple[Entry, ...]:
        """Date the fencings of Pacemaker 2.1.2 by the node that has been up longest, which has
        seen most of them itself."""
        nodes = [node for node in self.nodes if node not in self.unreachable]
        answers = await asyncio.gather(*map(self._ask_boot_and_fencings, nodes))
        booted_at, history = min(filter(None, answers), default=(None, b""))
        dated = fencings.parse_history(history, booted_at)
        nearby: set[PeFile] = set()
        times = [file.at for file in self.files]
        for fencing in dated:
            nearby.update(self.files[fencings.locate_neighbours(fencing, times)])
        inputs = [*await self.read(list(nearby)), await self.present()]
        certain = fencings.parse_history(history)  # from a newer release, during an upgrade
        return tuple(e for e in dated if e in certain or fencings.is_confirmed(e, inputs))

    async def _ask_boot_and_fencings(self, node: str) -> tuple[float, bytes] | None:
        try:
            boot = await self.site.ask(node, fencings.BOOT_TIME)
            history = await self.site.ask(node, fencings.HISTORY)
        except VmferryError:
            return None
        booted_at = fencings.parse_boot_time(boot.stdout)
        if booted_at is None or history.exit_status != 0:
            return None
        return booted_at, history.stdout

    async def guest_ends(self, vms: Sequence[VMResource]) -> Ends:
        names = await self.domains(vms)
        if not names:
            return {}
        logged = await asyncio.gather(*map(self._ends_on, self.nodes))
        return {
            vm: sorted(
                (end for ends in logged for end in ends.get(domain, ())), key=lambda end: end.at
            )
            for vm, domain in names.items()
        }

    async def domains(self, vms: Sequence[VMResource]) -> dict[str, str]:
        files = sorted({vm.config for vm in vms if vm.config is not None and vm.domain is None})
        answer = b""
        if files:
            with suppress(VmferryError):
                answer = await self.site.search_configs(files)
        return domains.by_vm(vms, domains.parse(answer))

    async def _ends_on(self, node: str) -> Ends:
        try:
            return guest_ends.parse(node, (await self.site.ask(node, guest_ends.ASK)).stdout)
        except VmferryError:
            return {}

    async def read_log(self, node: str, request: LogRequest) -> Sequence[str]:
        if node in self.unreachable:
            raise Unreachable(self.unreachable[node], where=node)
        answer = await self.site.ask(node, script.command(request))
        return answer.stdout.decode(errors="replace").split("\n")

    async def logged_times(self, since: float) -> Sequence[LoggedTime]:
        found: list[LoggedTime] = []

        async def read(node: str) -> None:
            with suppress(VmferryError):
                lines = await self.read_log(node, logged_times.request(since))
                found.extend(logged_times.parse(node, lines, since))

        await asyncio.gather(*(read(node) for node in self.nodes if node not in self.unreachable))
        return found

    async def cluster(self, moment: Moment) -> Cluster:
        status = await self._status(moment)
        then, alike = Clock(moment.at), moment.decision.cib
        cib = parse_cib(moment.cib, agents=self.agents, clock=then, before=alike)
        return build_cluster(status, cib)

    async def _status(self, moment: Moment) -> Status:
        """What crm_mon reports for a moment. It is asked only once for the same CIB."""
        key = hashlib.blake2b(moment.cib).digest()
        if clock.depends_on_time(moment.cib):
            key += b"%d" % moment.at
        if key not in self._shown:
            self._shown[key] = await self._ask_status(moment)
        self._shown.move_to_end(key)
        if len(self._shown) > _MOST_SHOWN:
            self._shown.popitem(last=False)
        return self._shown[key]

    async def _ask_status(self, moment: Moment) -> Status:
        cib, age_s = self.copy_for_tools(moment), 0
        if clock.depends_on_time(cib):
            age_s = int(time.time()) - int(moment.at)
            cib = clock.shifted(cib, Clock(moment.at, self.offset_s), age_s)
        shape, said = schemas.shape(cib), ""
        for form in schemas.forms(cib, self._skips_check.get(shape)):
            packed = gzip.compress(form.text, compresslevel=6)
            answer = await self._ask_in_turn((*_SHOW, _NO_OPERATIONS), packed)
            if answer.exit_status == _USAGE_ERROR:
                answer = await self._ask_in_turn(_SHOW, packed)
            text = answer.stdout
            said = (errors_of(text) or "") if text else (_error_text(answer) or "no output")
            if not said:
                self._skips_check[shape] = form.skips_next_check
                return _shift_back(parse_status(text), age_s)
        raise _unreadable(moment, said)

    def copy_for_tools(self, moment: Moment) -> bytes:
        """Return the CIB of a moment as crm_mon and crm_simulate get it."""
        return clock.dated(moment.cib, moment.at)

    async def _ask_in_turn(self, argv: Sequence[str], stdin: bytes) -> CommandResult:
        """Ask another node each time, to share the load; any node if that one is unreachable."""
        nodes = [node for node in self.nodes if node not in self.unreachable]
        self._turn += 1
        if nodes:
            with suppress(Unreachable):
                return await self.site.ask(nodes[self._turn % len(nodes)], argv, stdin)
        return await self.site.ask(None, argv, stdin)

    async def predict(
        self, moment: Moment, vms: Sequence[str], nodes: Sequence[str]
    ) -> Mapping[str, Prediction]:
        found: dict[str, Prediction] = {}
        cib = self.copy_for_tools(moment)
        together = await run_in_thread(moves_together, cib, vms, nodes)
        if together is not None:
            answer = await self._ask_scheduler(together.argv, together.stdin)
            with suppress(BadAnswer, CommandFailed):  # with the whole CIB it may succeed
                found = together.parse(answer.stdout, answer.stderr)
        if rest := [node for node in nodes if node not in found]:
            question = await run_in_thread(moves.moves_question, cib, vms)
            answer = await self._ask_scheduler(*question.about(rest))
            found |= question.parse(answer.stdout, answer.stderr, rest)
        return found

    async def simulate(
        self, moment: Moment, commands: Sequence[Command], in_time: str | None = None
    ) -> tuple[Action, ...]:
        cib = self.copy_for_tools(moment)
        if in_time is not None:
            cib = counterfactuals.with_successful_migration(cib, in_time)
        answer = await self._ask_scheduler(*moves.commands_request(cib, commands))
        return moves.parse_single(answer.stdout, answer.stderr, answer.exit_status)

    async def decide(self, like: TransitionInput, cib: bytes) -> tuple[Action, ...]:
        """Answers are cached: the board repeats its questions after each restart of a guest."""
        key = hashlib.blake2b(cib).digest()
        if key not in self._decisions:
            moment = Moment(clock.date_of(cib) or like.at, like, cib)
            self._decisions[key] = await self.simulate(moment, ())
        return self._decisions[key]

    async def scores(self, moment: Moment, vm: str) -> Mapping[str, int]:
        request = await run_in_thread(placement_scores.request, self.copy_for_tools(moment), vm)
        answer = await self._ask_scheduler(*request)
        return placement_scores.parse_scores(answer.stdout, answer.stderr, vm)

    async def _ask_scheduler(self, argv: Sequence[str], stdin: bytes) -> CommandResult:
        return await self.site.ask(None, argv, stdin, timeout_s=moves.time_limit_s(stdin))


def _shift_back(status: Status, by_s: int) -> Status:
    """Give the failures in the answer about a `clock.shifted` copy their true times."""
    failures = (replace(each, at=each.at and each.at - by_s) for each in status.failures)
    return replace(status, failures=tuple(failures))


def _unreadable(moment: Moment, said: str) -> Unknown:
    """The error for an input that crm_mon cannot read.

    A node can read what its own release wrote. If the schema is newer, crm_mon exits with success
    but says that the CIB does not conform (2.1.5).
    """
    schema = parse(moment.cib, "a recorded input").get("validate-with", "no schema")
    return Unknown(
        f"crm_mon on that node cannot read {moment.decision.name}, which declares {schema}: {said}",
        fix="another release may have written it; choose an earlier or a later time",
    )


def _error_text(answer: CommandResult) -> str:
    return " ".join(answer.stderr.decode(errors="replace").split())
