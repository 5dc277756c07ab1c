"""Storage: Gluster, mounted with FUSE or opened by QEMU with libgfapi.

Whether a node can open a file on a mount is checked by `sharing.py`, as for every path.

Sources: `volume heal … info` in gluster(8); `BlockdevOptionsGluster` in QEMU's QMP reference.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterator, Mapping

from msgspec import Struct

from backends.doctor.checks.storage import mounts
from backends.doctor.checks.storage.disks import Storage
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
from backends.doctor.checks.storage.paths import Mount
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import domains, unanswered
from backends.domain.model import Disk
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
from backends.model.impact import AT_RISK, CANNOT_RUN, RUN_UNKNOWN, STORAGE_DOWN
from backends.model.replace import replace

TYPES = frozenset({"fuse.glusterfs", "glusterfs"})
HEALS = Probe(
    "gluster heals",
    "volumes=$(gluster --log-file=/dev/null volume list) || exit\n"
    "for volume in $volumes; do\n"
    '  echo "#volume $volume"\n'
    '  gluster --log-file=/dev/null --nolog volume heal "$volume" info || status=1\n'
    "done\n"
    'exit "${status:-0}"',
    60,
)
"""Without the options, each call adds 1 kB to cli.log, and 8 kB to each volume's glfsheal log."""
_CHECK = _PROTOCOL = "gluster"
_USES = TYPES | {_PROTOCOL}
_PORT = "24007"
_STATUS = "gluster volume status"
_READ = ("qemu-io", "-r", "-U", "-f", "raw", "-c", "read 0 512", "-c", "sigraise 15")
"""It ends by a signal, since libgfapi takes seconds to shut down."""
_BRICK_DOWN = re.compile(r"^Brick (.+)\nStatus: (?!Connected)", re.MULTILINE)
_HEALING = re.compile(r"^Number of entries: (?!0$)", re.MULTILINE)
_NOTHING_TO_HEAL = re.compile(r"is not of type replicate|is not started")
_OWN_VOLUME = re.compile(r"--volfile-id[ =]([\w-]+)\.")
_ANY_PEER = Route(Probe.of("gluster volumes", "gluster", "--log-file=/dev/null", "volume", "list"))
_NO_ACCESS = Need(Spare.UNKNOWN, "no node can run `gluster volume heal`", lacks_access=True)
_DENIED = re.compile(r"Permission denied|Only super user")


class Volume(Struct, frozen=True):
    """A volume that guests open with libgfapi. One of their images stands for all."""

    name: str
    probe: Probe
    vms: tuple[str, ...] = ()


def _read_volume(disk: Disk) -> Volume:
    name, _, image = (disk.remote or "").partition(" ")[2].partition("/")
    servers = [{"type": "inet", "host": host, "port": port or _PORT} for host, port in disk.hosts]
    file = {"driver": "gluster", "volume": name, "path": image, "server": servers, "debug": 0}
    hosts = ",".join(f"{each['host']}:{each['port']}" for each in servers)
    command = shlex.join((*_READ, f"json:{json.dumps({'file': file})}"))
    return Volume(name, Probe(f"gluster {hosts}/{name}", command))


@cached_per_context
def _list_volumes(context: CheckContext) -> Mapping[str, Volume]:
    found: dict[str, Volume] = {}
    for vm, domain in domains(context).items():
        disks = (disk for disk in domain.disks if disk.protocol == _PROTOCOL and disk.hosts)
        for volume in map(_read_volume, disks):
            known = found.get(volume.probe.name, volume)
            if vm not in known.vms:
                found[volume.probe.name] = replace(known, vms=(*known.vms, vm))
    return found


def _list_needed(context: CheckContext, node: str) -> Iterator[Volume]:
    for volume in _list_volumes(context).values():
        if any(node in context.hosts(vm) for vm in volume.vms):
            yield volume


def _probe_volumes(context: CheckContext, node: str) -> Iterator[Probe]:
    return (volume.probe for volume in _list_needed(context, node))


def _judge_access(context: CheckContext, storage: Storage) -> Iterator[Finding]:
    for node in filter(context.answered, context.nodes):
        for volume in _list_needed(context, node):
            yield from _judge_read(context, node, volume)
    for vm, disks in storage.disks.items():
        for disk in disks:
            if disk.protocol == _PROTOCOL and not (disk.hosts or disk.volume):  # a UNIX socket
                seen = f"{disk.target}: not checked whether the other nodes can open {disk.source}"
                unknown = Finding(Topic.STORAGE, _CHECK, State.UNKNOWN, seen, impact=RUN_UNKNOWN)
                yield replace(unknown, vm=vm, doubt=Doubt.CANNOT_JUDGE)


def _judge_read(context: CheckContext, node: str, volume: Volume) -> Iterator[Finding]:
    """Judge one node's attempt. Only a new client needs glusterd, so running guests may be fine
    where QEMU cannot open the volume."""
    output, arrivals = context.output(node, volume.probe.name), (MigrationPath(target=node),)
    if "read 512/512 bytes" in output.stdout:
        return
    if failed := re.search(r"read failed: (.*)", output.stdout):
        seen, impact = (
            f"QEMU cannot read from the volume {volume.name}: {cite(failed[1])}",
            STORAGE_DOWN,
        )
    elif failed := re.search(r"can't open device json:.*\}: (.*)", output.stderr):
        seen, impact = f"QEMU cannot open the volume {volume.name}: {cite(failed[1])}", CANNOT_RUN
    else:
        what = f"reading from the volume {volume.name} with qemu-io"
        unknown = unanswered(Topic.STORAGE, _CHECK, node, what, output, RUN_UNKNOWN)
        yield replace(unknown, concerns=volume.vms, paths=arrivals)
        return
    hint = "# on the servers that the disk names"
    yield Finding(
        Topic.STORAGE,
        _CHECK,
        State.WRONG,
        seen,
        "a guest with a disk on it can neither start nor arrive there",
        node,
        fixes=(Fix((hint, "systemctl start glusterd", f"{_STATUS} {shlex.quote(volume.name)}")),),
        concerns=volume.vms,
        impact=impact,
        paths=arrivals,
    )


def _advise_on_hang(_mount: Mount) -> Fix:
    hint = "# check the mount's client process, and whether this node reaches the bricks"
    return Fix((hint, "ps -C glusterfs -o pid,stat,args", _STATUS))


_MOUNTS = mounts.ask_about(TYPES, _advise_on_hang)


def _judge_io(context: CheckContext, storage: Storage) -> Iterator[Finding]:
    yield from _MOUNTS.judge(context, storage)
    answers = (context.output(node, HEALS.name).stdout for node in context.nodes)
    for volume, brick in sorted({each for text in answers for each in _find_lost_bricks(text)}):
        if vms := tuple(vm.id for vm, _ in context.vms if _USES & storage.protocols_of(vm)):
            yield Finding(
                Topic.STORAGE,
                "gluster bricks",
                State.WARNING,
                f"{brick} is down or unreachable, so the volume {volume} has lost redundancy",
                "if another brick fails, the guests on that volume can no longer use their disks",
                fixes=(Fix((shlex.join(("gluster", "volume", "start", volume, "force")),)),),
                concerns=vms,
                impact=AT_RISK,
            )


def _find_lost_bricks(text: str) -> Iterator[tuple[str, str]]:
    """Yield the volume and the name of each brick that is not connected."""
    for part in f"\n{text}".split("\n#volume ")[1:]:
        volume, _, bricks = part.partition("\n")
        yield from ((volume, brick) for brick in _BRICK_DOWN.findall(bricks))


def _judge_bricks(daemons: Daemons, answers: Answers) -> Need | None:
    answer = answers.get(HEALS.name, NO_ANSWER)
    own = _OWN_VOLUME.findall(" ".join(daemons["glusterfsd"]))
    is_other_pool = answer.ok and any(f"#volume {name}" not in answer.lines for name in own)
    if is_other_pool:
        return _NO_ACCESS
    if any(_find_lost_bricks(answer.stdout)):
        return Need(Spare.NO, "a brick is down")
    if _HEALING.search(answer.stdout):
        return Need(Spare.NOT_YET, "a brick is still healing")
    if _has_failed(answer):
        # This node may have the last good copy.
        said = cite(answer.said) if answer.said else f"exit status {answer.exit_status}"
        return Need(Spare.NOT_YET, f"`gluster volume heal` fails ({said})")
    if not answer.answered:
        return Need(Spare.UNKNOWN, "it did not respond in time")
    if not answer.ok and (answer.missing or _DENIED.search(answer.stderr)):
        return _NO_ACCESS
    has_single_copies = "is not of type replicate" in answer.stdout + answer.stderr
    if has_single_copies or "Number of entries" not in answer.stdout:
        return Need(Spare.UNKNOWN, "a volume reports no replicas")
    return None  # A volume that is not started needs no node.


def _has_failed(answer: ProbeResult) -> bool:
    """Return whether Gluster could have reported on a volume's bricks, but did not."""
    if answer.ok or not answer.answered:
        return False  # A probe that has not ended is late, which holds a reboot by itself.
    if answer.missing or _DENIED.search(answer.stderr):
        return False  # No wait would change that.
    volumes = f"\n{answer.stdout}".split("\n#volume ")[1:]
    unreported = sum("Number of entries" not in volume for volume in volumes)
    without_replicas = len(_NOTHING_TO_HEAL.findall(answer.stdout + answer.stderr))
    return not without_replicas or unreported > without_replicas


KIND = Kind(
    "Gluster",
    opens=Question((_CHECK,), _judge_access, further_probes=_probe_volumes),
    serves=replace(_MOUNTS, judge=_judge_io),
    services=(
        Service(("glusterfsd",), _USES, lambda _: (HEALS,), _judge_bricks, _STATUS, (_ANY_PEER,)),
    ),
    protocols=frozenset({_PROTOCOL}),
)
