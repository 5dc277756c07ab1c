"""Storage: whether each node opens RBD images, and whether Ceph serves I/O and can spare a node.

Source: `ok-to-stop` in ceph(8), which exits with EBUSY, or with EAGAIN while the state of placement
groups is unknown, and which succeeds for a name that no daemon has.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from functools import partial

from msgspec import Struct

from backends.doctor.checks.storage import secrets
from backends.doctor.checks.storage.ceph_client import (
    NO_FILES,
    NO_KEY,
    Login,
    health_probe,
    open_probe,
)
from backends.doctor.checks.storage.disks import Storage, known_disks, known_places
from backends.doctor.checks.storage.kind import (
    Answers,
    Daemons,
    Kind,
    Need,
    Question,
    Route,
    Service,
    Spare,
)
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import domains, unanswered
from backends.model.daemons import MAIN_DAEMONS, has_no_connection
from backends.model.distribution import Package, install_fixes
from backends.model.failures import cite
from backends.model.findings import (
    NO_ANSWER,
    Doubt,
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
    RUN_UNKNOWN,
    STORAGE_DOWN,
    Effect,
    Impact,
    Now,
)
from backends.model.replace import replace
from backends.model.text import with_reason

_CEPHFS = frozenset({"ceph", "fuse.ceph", "fuse.ceph-fuse"})
_PROTOCOLS = _CEPHFS | {"rbd"}
_STATUS = "ceph health detail"
_WITHOUT_FILES = f'export CEPH_ARGS="$CEPH_ARGS {NO_FILES}"'
_HEALTH = Probe("ceph health", f"{_WITHOUT_FILES}; ceph health", 20)
_FAULTS = {
    "osd": re.compile(r"Degraded data|Reduced data availability|osds? down"),
    "mon": re.compile(r"mons? down"),
    "mds": re.compile(r"filesystems? (is|are) degraded"),
}
"""For each kind of daemon, what `ceph health` says while no more of them should stop."""
_EAGAIN, _EBUSY = 11, 16
_FINAL = frozenset({0, 2, 13, 22, 126, 127})
"""Exit statuses that waiting does not change: success, no such daemon, permission or command."""
_NO_ACCESS = re.compile(r"conf_read_file|keyring|\[errno (1|2|13)\]|[Pp]ermission denied")
_CEPHADM_NOTE = re.compile(r"\A.*?^(?=Error )", re.DOTALL | re.MULTILINE)
"""Before Ceph's error, cephadm says which cluster and image it has chosen."""

MOST_POOLS = 8
"""How many pools are tried, each with one process on each node."""
_OPENS, _SERVES = "ceph", "ceph health"
_FAILURE = re.compile(r"error (connecting|opening pool|reading header).*|Unknown driver 'rbd'")
_TIMED_OUT = re.compile(r"timed out")
_DENIED = re.compile(r"Permission denied|Operation not permitted")
_BLOCKED = re.compile(
    r"Reduced data availability|\d full osd|pool\(s\) full|pause(rd|wr)|objects unfound"
)
_OFFLINE = re.compile(r"filesystems? (is|are) (offline|degraded)")
_REDUCED = re.compile(r"Degraded data|(osd|mon)s? down")


class _Pool(Struct, frozen=True):
    """The images that one login has in a pool. The first is opened for them all."""

    login: Login
    image: str
    vms: tuple[str, ...]
    nodes: frozenset[str]
    probe: Probe


class _Cluster(Struct, frozen=True):
    """A Ceph cluster, and the nodes that ask for its health."""

    vms: tuple[str, ...]
    nodes: tuple[str, ...]
    probe: Probe


def _wait_s(context: CheckContext) -> int:
    """Return how long Ceph may stay silent. Before a move, the user is waiting."""
    return 3 if context.targets_asked else 5


@cached_per_context
def _list_pools(context: CheckContext) -> list[_Pool]:
    groups: dict[tuple[Login, str], dict[str, str]] = {}
    for vm, domain in domains(context).items():
        for disk in domain.disks:
            if disk.protocol == "rbd":
                image = (disk.remote or "").partition(" ")[2]
                key = (Login.of(disk), image.rpartition("/")[0])
                groups.setdefault(key, {}).setdefault(vm, image)
    pools = []
    for number, ((login, _), images) in enumerate(groups.items(), 1):
        image = next(iter(images.values()))
        nodes = frozenset[str]().union(*map(context.hosts, images))
        probe = open_probe(f"rbd image {number}", login, image, _wait_s(context))
        pools.append(_Pool(login, image, tuple(images), nodes, probe))
    return pools


def _open_probes(context: CheckContext, node: str) -> list[Probe]:
    return [pool.probe for pool in _list_pools(context)[:MOST_POOLS] if node in pool.nodes]


def _judge_pools(context: CheckContext, _storage: Storage) -> Iterator[Finding]:
    pools = _list_pools(context)
    for pool in pools[:MOST_POOLS]:
        for node in filter(context.answered, sorted(pool.nodes)):
            for finding in _judge_opening(context, pool, node):
                arrivals = (MigrationPath(target=node),)
                yield replace(
                    finding, node=node, concerns=finding.concerns or pool.vms, paths=arrivals
                )
    if rest := dict.fromkeys(vm for pool in pools[MOST_POOLS:] for vm in pool.vms):
        yield _not_checked(f"only {MOST_POOLS} pools or logins are tried at a time", tuple(rest))


def _not_checked(reason: str, vms: tuple[str, ...] = ()) -> Finding:
    return Finding(
        Topic.STORAGE,
        _OPENS,
        State.UNKNOWN,
        with_reason("RBD images were not checked", reason),
        "a guest cannot migrate to a node that cannot open its image",
        concerns=vms,
        impact=RUN_UNKNOWN,
        doubt=Doubt.CANNOT_JUDGE,
    )


def _judge_opening(context: CheckContext, pool: _Pool, node: str) -> Iterator[Finding]:
    answer = context.output(node, pool.probe.name)
    if answer.ok:
        return
    if not answer.answered:
        yield unanswered(Topic.STORAGE, _OPENS, node, pool.image, answer, RUN_UNKNOWN)
    elif answer.exit_status == NO_KEY:
        if not secrets.is_missing(context, node, pool.login.secret or ""):
            yield _not_checked("libvirt does not give this login the key")
    elif failure := _FAILURE.search(answer.stderr):
        yield from _judge_failure(context, pool, node, failure[0])
    elif answer.missing:
        install = install_fixes(Package.QEMU_TOOLS, context.distribution(node))
        yield replace(_not_checked("qemu-io is not installed"), fixes=install)
    else:
        daemons = MAIN_DAEMONS if has_no_connection(answer.said) else ()
        yield replace(_not_checked(answer.said), daemons=daemons)


def _judge_failure(context: CheckContext, pool: _Pool, node: str, error: str) -> Iterator[Finding]:
    working = [each for each in context.nodes if context.output(each, pool.probe.name).ok]
    failure = Finding(
        Topic.STORAGE,
        _OPENS,
        State.WRONG,
        f"QEMU cannot open {pool.image}: {cite(error)}",
        "a guest with a disk there can neither migrate to this node nor start on it",
        impact=CANNOT_RUN,
    )
    if _TIMED_OUT.search(error):
        why = "Ceph is not responding to this node: guests freeze on it, and migrations to it fail"
        ports = "# allow this node to reach Ceph on the TCP ports 3300, 6789 and 6800 to 7568"
        fix = Fix((ports if working else _STATUS,))
        yield replace(failure, why=why, fixes=(fix,), impact=STORAGE_DOWN, passes=True)
    elif not working and not (pool.login.secret and _DENIED.search(error)):
        yield _not_checked(error)  # the guests run, so their QEMU may have other settings
    elif "reading header" in error and not _DENIED.search(error):
        yield replace(failure, concerns=pool.vms[:1])
        if pool.vms[1:]:
            yield _not_checked(error, pool.vms[1:])
    elif "Unknown driver" in error:
        yield replace(failure, fixes=install_fixes(Package.QEMU_RBD, context.distribution(node)))
    elif working and (secret := pool.login.secret):
        yield replace(failure, fixes=secrets.advise_value(context, secret, node, working[0]))
    else:
        yield failure


def _make_cluster(context: CheckContext, name: str, login: Login, vms: Sequence[str]) -> _Cluster:
    """Choose two nodes to ask, since one may be cut off or lack the key."""
    nodes = tuple(filter(context.answered, context.hosts(vms[0])))[:2]
    probe = health_probe(f"ceph-health {name}", login, _wait_s(context))
    return _Cluster(tuple(dict.fromkeys(vms)), nodes, probe)


@cached_per_context
def _list_clusters(context: CheckContext) -> list[_Cluster]:
    """List the clusters to which QEMU connects."""
    groups: dict[Login, list[_Pool]] = {}
    for pool in _list_pools(context):
        groups.setdefault(Login(pool.login.hosts, pool.login.config), []).append(pool)
    return [
        _make_cluster(context, str(number), pools[0].login, [vm for p in pools for vm in p.vms])
        for number, pools in enumerate([*groups.values()][:MOST_POOLS], 1)
    ]


@cached_per_context
def _list_mounted(context: CheckContext) -> list[_Cluster]:
    """List the cluster of ceph.conf, if guests use CephFS, mapped images or a libvirt pool."""
    storage = Storage(known_disks(context), known_places(context))
    direct = {vm for pool in _list_pools(context) for vm in pool.vms}
    others = (vm for vm, _ in context.vms if vm.id not in direct)
    vms = [vm.id for vm in others if storage.protocols_of(vm) & _PROTOCOLS]
    return [_make_cluster(context, "by ceph.conf", Login(), vms)] if vms else []


def _health_probes(context: CheckContext, node: str) -> list[Probe]:
    return [each.probe for each in _list_clusters(context) if node in each.nodes]


def _mounted_probes(context: CheckContext, node: str) -> list[Probe]:
    return [each.probe for each in _list_mounted(context) if node in each.nodes]


def _judge_clusters(context: CheckContext, storage: Storage) -> Iterator[Finding]:
    for cluster in (*_list_clusters(context), *_list_mounted(context)):
        answers = [context.output(node, cluster.probe.name) for node in cluster.nodes]
        vms = filter(None, map(context.cluster.vm, cluster.vms))
        has_files = any(storage.protocols_of(vm) & _CEPHFS for vm in vms)
        finding = _judge_health(answers, has_files=has_files)
        if finding is not None and finding.impact.now is Now.IMPAIRED:
            yield from (replace(finding, vm=vm) for vm in cluster.vms)  # so that plans show it
        elif finding is not None:
            yield replace(finding, concerns=cluster.vms)


def _judge_health(answers: Sequence[ProbeResult], *, has_files: bool) -> Finding | None:
    """Judge a cluster. Its fault may be in another pool, so this alone refuses no move."""
    warn = partial(Finding, Topic.STORAGE, _SERVES, State.WARNING, fixes=(Fix((_STATUS,)),))
    freezes = "guests freeze when they need that data, and their migrations hang"
    frozen = Impact(Effect.UNKNOWN, now=Now.IMPAIRED)
    lines = (line for each in answers for line in each.lines if line.startswith("HEALTH_"))
    if (health := next(lines, None)) is None:
        if answers and all(_TIMED_OUT.search(each.stderr) for each in answers):
            return warn("the monitors have no quorum, or are out of reach", freezes, impact=frozen)
        seen = "not checked: the nodes cannot run `ceph health`"
        return Finding(Topic.STORAGE, _SERVES, State.NOT_USED, seen)
    if _BLOCKED.search(health) or (has_files and _OFFLINE.search(health)):
        return warn(health, freezes, impact=frozen)
    if _REDUCED.search(health):
        why = "Ceph has lost redundancy: one more failure may freeze the guests"
        return warn(health, why, impact=AT_RISK)
    return None


def _daemon_probes(daemons: Daemons) -> Iterator[Probe]:
    for kind, ids in _find_ids(daemons).items():
        if known := sorted(filter(None, ids)):
            yield _ask_ok_to_stop(kind, known)
    yield _HEALTH


def _find_ids(daemons: Daemons) -> dict[str, set[str | None]]:
    """Return the ids of Ceph's daemons by their kind. They need not resemble the host's name."""
    return {
        kind: {_parse_id(kind, line) for line in lines}
        for kind in _FAULTS
        if (lines := daemons.get(f"ceph-{kind}"))
    }


def _parse_id(kind: str, line: str) -> str | None:
    """Return `None` if the daemon has no id, or is of another cluster than `ceph` asks."""
    if re.search(r" --cluster[ =](?!ceph( |$))", line):
        return None
    found = re.search(rf" (?:(?:-i|--id)[ =]|(?:-n|--name)[ =]{kind}\.)(\w\S*)", line)
    return found[1] if found else None


def _ask_ok_to_stop(kind: str, ids: Sequence[str]) -> Probe:
    """Build the probe. `metadata` fails for an id that Ceph does not know. A node can have dozens
    of OSDs, so only the first id is looked up."""
    lookup = shlex.join(("ceph", kind, "metadata", ids[0]))
    question = shlex.join(("ceph", kind, "ok-to-stop", *ids))
    return Probe(f"ceph {kind}", f"{_WITHOUT_FILES}; {lookup} >/dev/null && {question}", 20)


def _judge_daemons(daemons: Daemons, answers: Answers) -> Need | None:
    ids, health = _find_ids(daemons), answers.get(_HEALTH.name, NO_ANSWER)
    own = [answers.get(probe.name, NO_ANSWER) for probe in _daemon_probes(daemons)]
    for answer in own:
        if answer.exit_status == _EBUSY:
            said = " ".join(_CEPHADM_NOTE.sub("", answer.stderr).split())
            return Need(Spare.NO, said or "it is not ok to stop")
    if any(_FAULTS[kind].search(health.stdout) for kind in ids):
        return Need(Spare.NOT_YET, health.lines[0])
    for answer in own:
        if answer.exit_status == _EAGAIN or _is_silent(answer):
            said = answer.said or f"exit status {answer.exit_status}"
            return Need(Spare.NOT_YET, f"it cannot tell yet ({said})")
    if not all(answer.answered for answer in own):
        return Need(Spare.UNKNOWN, "it did not respond in time")
    if not all(answer.ok for answer in own):
        return Need(Spare.UNKNOWN, "no node can run `ceph … ok-to-stop`", lacks_access=True)
    if any(None in each for each in ids.values()):
        return Need(Spare.UNKNOWN, "a daemon has no id, or belongs to another Ceph cluster")
    return None


def _find_client_faults(context: CheckContext, daemons: Daemons) -> Iterator[str]:
    faults = [_FAULTS[kind] for kind in _find_ids(daemons)]
    for cluster in _list_clusters(context):
        for node in cluster.nodes:
            health = context.output(node, cluster.probe.name)
            if any(fault.search(health.stdout) for fault in faults):
                yield health.lines[0]


def _in_container(probe: Probe) -> Probe:
    """Wrap a probe in `cephadm shell`. On a host without daemons, that would download an image."""
    command = shlex.join(("cephadm", "shell", "--", "sh", "-c", probe.script))
    script = f"pgrep '^ceph-' >/dev/null || exit 127\n{command}"
    return Probe(f"cephadm {probe.name}", script, 60, needs=("cephadm",))


def _is_silent(answer: ProbeResult) -> bool:
    """Whether Ceph may answer later. A probe that has not ended is late, like any other."""
    is_lasting = answer.exit_status in _FINAL or _NO_ACCESS.search(answer.stderr)
    return answer.answered and not is_lasting


_OSDS_AND_MONITORS = Service(
    ("ceph-osd", "ceph-mon"),
    _PROTOCOLS,
    _daemon_probes,
    _judge_daemons,
    _STATUS,
    routes=(Route(_HEALTH), Route(_in_container(_HEALTH), _in_container, is_costly=True)),
    find_client_faults=_find_client_faults,
)
KIND = Kind(
    "Ceph",
    opens=Question((_OPENS,), _judge_pools, further_probes=_open_probes),
    serves=Question(
        (_SERVES,), _judge_clusters, further_probes=_health_probes, last_probes=_mounted_probes
    ),
    protocols=frozenset({"rbd"}),
    services=(
        _OSDS_AND_MONITORS,
        replace(_OSDS_AND_MONITORS, daemons=("ceph-mds",), protocols=_CEPHFS),
    ),
)
