"""Storage: every node must be logged in to the iSCSI targets below the VMs' disks."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator

from msgspec import Struct

from backends.doctor.checks.storage.disks import Storage
from backends.doctor.checks.storage.kind import Kind, Question, Service
from backends.doctor.context import CheckContext
from backends.model.cluster import VM
from backends.model.distribution import ISCSI_LOGIN_UNIT, unit_fixes
from backends.model.errors import BadAnswer
from backends.model.failures import cite
from backends.model.findings import (
    Code,
    Finding,
    Fix,
    MigrationPath,
    Probe,
    ProbeResult,
    State,
    Topic,
)
from backends.model.impact import (
    AT_RISK,
    CANNOT_RUN,
    DATA_UNKNOWN,
    HARMLESS,
    STORAGE_DOWN,
    UNPROTECTED,
    Impact,
    Start,
)
from backends.model.replace import replace

SESSIONS = Probe.of("storage iscsi sessions", "iscsiadm", "-m", "session")
STATES = Probe.of("storage iscsi states", "iscsiadm", "-m", "session", "-P", "1")
"""`SESSIONS` lists a dead session like a live one."""
# Reading the records takes a lock, which would create its directory on nodes that never used iSCSI.
RECORDS = Probe(
    "storage iscsi records",
    "iscsiadm -m session >/dev/null || exit\niscsiadm -m node -o show",
    needs=("iscsiadm",),
)

NO_OBJECTS = 21
"""iscsiadm's exit status if there are no sessions or no records (ISCSI_ERR_NO_OBJS_FOUND)."""
_AGENT = "ocf:heartbeat:iscsi"
_STARTUP = ("node.startup", "node.conn[0].startup")
_AT_BOOT = ("automatic", "onboot")


class Session(Struct, frozen=True):
    portal: str
    target: str


_SESSION = re.compile(
    r"(?P<transport>\S+): \[\d+\] (?P<portal>\S+:\d{1,5}),-?\d+ (?P<target>\S+)"
    r"(?: \((?:non-)?flash\))?"
)


def parse_sessions(output: ProbeResult) -> tuple[Session, ...]:
    """Parse `iscsiadm -m session`. Raises `BadAnswer`."""
    if output.exit_status == NO_OBJECTS:
        return ()
    if not output.ok:
        raise BadAnswer(f"iscsiadm exited with {output.exit_status}: {cite(output.said)}")
    found = []
    for line in output.lines:
        match = _SESSION.fullmatch(line.strip())
        if match is None:
            raise BadAnswer(f"iscsiadm gave an unexpected answer: {cite(repr(line[:80]))}")
        found.append(Session(match["portal"], match["target"]))
    return tuple(found)


def parse_states(output: ProbeResult) -> list[tuple[str, str]]:
    """Parse `iscsiadm -m session -P 1`: the target and the state of each session."""
    found, target = [], ""
    for line in output.lines:
        name, _, value = line.strip().partition(": ")
        if name == "Target":
            target = value.partition(" ")[0]
        elif name == "iSCSI Session State" and value != "Unknown":
            found.append((target, value))
    return found


def parse_records(output: ProbeResult) -> dict[str, str]:
    """Parse `iscsiadm -m node -o show`: `node.startup` of each target. Raises `BadAnswer`.

    A target has a record for each portal, also for those that the node cannot reach. One that logs
    in at boot is enough, and iscsiadm takes the setting of its connection for that too.
    """
    if output.exit_status == NO_OBJECTS:
        return {}
    if not output.ok:
        raise BadAnswer(f"iscsiadm exited with {output.exit_status}: {cite(output.said)}")
    found: dict[str, str] = {}
    target = ""
    for line in output.lines:
        name, equals, value = line.partition(" = ")
        if name == "node.name":
            target = value.strip()
        elif name in _STARTUP and equals and target and found.get(target) not in _AT_BOOT:
            found[target] = value.strip()
    return found


def probes(_case: CheckContext, _node: str) -> Iterator[Probe]:
    yield from (SESSIONS, STATES, RECORDS)


def judge(context: CheckContext, storage: Storage) -> Iterator[Finding]:
    vms = storage.vms_on(context, lambda place: place.carried_by("iscsi"))
    if vms:
        yield from (
            replace(finding, concerns=finding.concerns or vms, code=Code.ISCSI)
            for finding in _judge(context, storage, context.hosts_of(vms))
        )


def _paths_to(storage: Storage, context: CheckContext, node: str) -> State:
    """Whether a node has all LUNs below the VMs' disks, by as many paths as the VMs' own nodes.

    Targets that no VM uses do not matter.
    """
    state = State.OK
    for vm, _ in context.vms:
        for home in storage.paths_of(vm):
            there = storage.places.get(node, {}).get(home.path)
            if home.carried_by("iscsi") and node in context.hosts(vm.id):
                if there is None or not there.exists:
                    return State.WRONG
                if there.paths_by("iscsi") < home.paths_by("iscsi"):
                    state = State.WARNING
    return state


def _cut_off(context: CheckContext, storage: Storage, node: str) -> tuple[str, ...]:
    """The VMs with a disk on iSCSI that this node lacks or cannot read."""
    places = storage.places.get(node, {})
    lost = {path for path, place in places.items() if place.fault or not place.exists}
    return storage.vms_on(context, lambda home: home.carried_by("iscsi") and home.path in lost)


def _sessions_down(context: CheckContext, storage: Storage, node: str) -> Iterator[Finding]:
    """While other sessions work, only the disks tell which VMs a dead one concerns."""
    states = parse_states(context.output(node, STATES.name))
    down = [(target, state) for target, state in states if state != "LOGGED_IN"]
    for target, state in dict(down).items():
        vms = () if down == states else _cut_off(context, storage, node)
        fails = down == states or bool(vms)
        yield Finding(
            Topic.STORAGE,
            "iscsi",
            State.WRONG if fails else State.WARNING,
            f"a session with {target} is down ({state})",
            "a guest that needs one of its LUNs cannot run there"
            if fails
            else "the guests' disks depend on the remaining sessions",
            node,
            fixes=(Fix(("iscsiadm -m session -P 1", "journalctl -u iscsid.service")),),
            concerns=vms,
            impact=STORAGE_DOWN if fails else AT_RISK,
        )


def _judge(context: CheckContext, storage: Storage, hosts: tuple[str, ...]) -> Iterator[Finding]:
    sessions: dict[str, tuple[Session, ...]] = {}
    for node in filter(context.answered, hosts):
        try:
            sessions[node] = parse_sessions(context.output(node, SESSIONS.name))
        except BadAnswer as error:
            yield Finding(
                Topic.STORAGE, "iscsi", State.UNKNOWN, error.what, node=node, impact=DATA_UNKNOWN
            )
    wanted = {each.target: each for known in sessions.values() for each in known}
    managed = bool(context.configuration.of_agent(_AGENT))
    for node, known in sessions.items():
        missing = set(wanted) - {each.target for each in known}
        state = _paths_to(storage, context, node)
        problems = [
            _not_logged_in(node, wanted[target], state)
            for target in sorted(missing)
            if state is not State.OK
        ]
        if problems and state is State.WRONG and (vms := _cut_off(context, storage, node)):
            here = (MigrationPath(target=node),)
            problems = [
                replace(each, concerns=vms, impact=CANNOT_RUN, paths=here) for each in problems
            ]
        problems += _sessions_down(context, storage, node)
        if not managed:
            problems += _not_automatic(context, node, known)
        seen = f"logged in to {', '.join(sorted({each.target for each in known}))}"
        yield from problems or [Finding(Topic.STORAGE, "iscsi", State.OK, seen, node=node)]


def _not_logged_in(node: str, session: Session, state: State) -> Finding:
    target, portal = shlex.quote(session.target), shlex.quote(session.portal)
    return Finding(
        Topic.STORAGE,
        "iscsi",
        state,
        f"not logged in to {session.target}",
        "the LUNs of that target are missing, and a guest that needs one cannot run there"
        if state is State.WRONG
        else "fewer paths lead to the guests' disks here than elsewhere",
        node,
        fixes=(
            Fix(
                (
                    f"iscsiadm -m discovery -t sendtargets -p {portal} -o new",
                    f"iscsiadm -m node -T {target} -p {portal} --login",
                )
            ),
        ),
        impact=Impact(start=Start.UNKNOWN) if state is State.WRONG else UNPROTECTED,
    )


def _not_automatic(
    context: CheckContext, node: str, known: tuple[Session, ...]
) -> Iterator[Finding]:
    try:
        startup = parse_records(context.output(node, RECORDS.name))
    except BadAnswer as error:
        yield Finding(Topic.STORAGE, "iscsi", State.UNKNOWN, error.what, node=node, impact=HARMLESS)
        return
    for target in dict.fromkeys(each.target for each in known):
        if startup.get(target) in _AT_BOOT:
            continue
        words = ("-o", "update", "-n", "node.startup", "-v", "automatic")
        yield Finding(
            Topic.STORAGE,
            "iscsi",
            State.WARNING,
            f"node.startup of {target} is {startup.get(target, 'not recorded')}",
            "after a reboot this node is not logged in, and no guest can run on it",
            node,
            at_boot=True,
            fixes=(
                Fix((shlex.join(("iscsiadm", "-m", "node", "-T", target, *words)),)),
                *unit_fixes("enable", ISCSI_LOGIN_UNIT),
            ),
            impact=UNPROTECTED,
        )


def _find_portals(context: CheckContext, storage: Storage, vm: VM) -> Iterator[str]:
    """Yield the hosts that may serve a VM's LUNs. Any session of its node may carry them."""
    for disk in storage.disks.get(vm.id, ()):
        if disk.protocol == "iscsi":
            yield from (host for host, _ in disk.hosts)
    if any(place.carried_by("iscsi") for place in storage.paths_of(vm)):
        for session in _SESSION.finditer(context.output(vm.node or "", SESSIONS.name).stdout):
            yield session["portal"].rpartition(":")[0].strip("[]")


KIND = Kind(
    "iSCSI",
    opens=Question(("iscsi",), judge, probes),
    services=(Service(("tgtd", "iscsi_trx"), find_hosts=_find_portals),),
)
