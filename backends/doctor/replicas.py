"""Whether Ceph or Gluster on the nodes themselves can do without one of them. Pure.

Sources: `ok-to-stop` in ceph(8), which exits with EBUSY, or with EAGAIN while the state of
placement groups is unknown, and which succeeds for a name that no daemon has;
`volume heal … info` in gluster(8).
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence

from backends.model.findings import NO_ANSWER, Probe, ProbeResult

Daemons = Mapping[str, Sequence[str]]
"""The command lines of a node's processes, by the name of the program."""

_CEPH_HEALTH = Probe("ceph health", "ceph health", 20)
_CEPH_FAULTS = {
    "osd": re.compile(r"Degraded data|Reduced data availability|osds? down"),
    "mon": re.compile(r"mons? down"),
    "mds": re.compile(r"filesystems? (is|are) degraded"),
}
"""For each kind of daemon, what `ceph health` says while no more of them should stop."""
_GLUSTER = Probe(
    "gluster heals",
    "volumes=$(gluster volume list) || exit\n"
    'for volume in $volumes; do gluster volume heal "$volume" info || status=1; done\n'
    'exit "${status:-0}"',
    60,
)
_NOT_JUDGED = {
    "nfsd": "NFS",
    "ganesha.nfsd": "NFS",
    "tgtd": "iSCSI",
    "iscsi_trx": "iSCSI",
    "mfschunkserver": "MooseFS",
    "beegfs-storage": "BeeGFS",
    "sheep": "Sheepdog",
    "mmfsd": "Storage Scale",
}
_EAGAIN, _EBUSY = 11, 16
_FINAL = frozenset({0, 2, 13, 22, 126, 127})
"""Exit statuses that waiting does not change: success, no such daemon, permission or command."""
_NO_ACCESS = re.compile(r"conf_read_file|keyring|\[errno (1|2|13)\]|[Pp]ermission denied")
_BRICK_DOWN = re.compile(r"^Status: (?!Connected)", re.MULTILINE)
_HEALING = re.compile(r"^Number of entries: (?!0$)|^Status: (?!Connected)", re.MULTILINE)


def parse_daemons(processes: ProbeResult) -> Daemons:
    """Parse the output of `ps -o pid=,comm=,args=`."""
    daemons: dict[str, list[str]] = {}
    for words in map(str.split, processes.lines):
        if len(words) > 1:
            daemons.setdefault(words[1], []).append(" ".join(words[2:]))
    return daemons


def replica_probes(daemons: Daemons) -> list[Probe]:
    ceph = _find_ceph_ids(daemons)
    known = {kind: sorted(filter(None, ids)) for kind, ids in ceph.items()}
    return [
        *(_ask_ok_to_stop(kind, ids) for kind, ids in known.items() if ids),
        *([_CEPH_HEALTH] if ceph else []),
        *([_GLUSTER] if "glusterfsd" in daemons else []),
    ]


def _find_ceph_ids(daemons: Daemons) -> dict[str, set[str | None]]:
    """Return the ids of Ceph's daemons by their kind. They need not resemble the host's name."""
    return {
        kind: {_parse_ceph_id(kind, line) for line in lines}
        for kind in _CEPH_FAULTS
        if (lines := daemons.get(f"ceph-{kind}"))
    }


def _parse_ceph_id(kind: str, line: str) -> str | None:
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
    return Probe(f"ceph {kind}", f"{lookup} >/dev/null && {question}", 20)


def find_degraded(daemons: Daemons, answers: Mapping[str, ProbeResult]) -> tuple[str, str] | None:
    """Return the first system that should not lose these daemons now, and the reason."""
    for probe in replica_probes(daemons):
        if reason := _why_needed(probe, answers.get(probe.name, NO_ANSWER), daemons):
            return _name_system(probe), reason
    return None


def list_unchecked(daemons: Daemons, answers: Mapping[str, ProbeResult]) -> list[str]:
    """Return the systems that these daemons serve, and that could not be judged."""
    unchecked = {_NOT_JUDGED[name] for name in daemons if name in _NOT_JUDGED}
    if any(None in ids for ids in _find_ceph_ids(daemons).values()):
        unchecked.add("Ceph")
    for probe in replica_probes(daemons):
        answer = answers.get(probe.name, NO_ANSWER)
        if not answer.ok or (probe is _GLUSTER and "Number of entries" not in answer.stdout):
            unchecked.add(_name_system(probe))
    return sorted(unchecked)


def describe_unchecked(node: str, system: str) -> str:
    return f"{node} serves {system}: not checked whether the guests can do without that"


def _name_system(probe: Probe) -> str:
    return "Gluster" if probe is _GLUSTER else "Ceph"


def why_indispensable(daemons: Daemons, answers: Mapping[str, ProbeResult]) -> str | None:
    """Return why I/O would stop without these daemons. A reboot also waits for lesser faults."""
    for probe in replica_probes(daemons):
        answer = answers.get(probe.name, NO_ANSWER)
        if probe is _GLUSTER and _BRICK_DOWN.search(answer.stdout):
            return "a brick is down"
        if probe is not _GLUSTER and answer.exit_status == _EBUSY:
            return _why_needed(probe, answer, daemons)
    return None


def _why_needed(probe: Probe, answer: ProbeResult, daemons: Daemons) -> str | None:
    if probe is _GLUSTER:
        return "a brick is down, or still healing" if _HEALING.search(answer.stdout) else None
    faults = (_CEPH_FAULTS[kind] for kind in _find_ceph_ids(daemons))
    if probe is _CEPH_HEALTH and any(each.search(answer.stdout) for each in faults):
        return answer.lines[0]
    if answer.exit_status == _EBUSY:
        return answer.said or "it is not ok to stop"
    if answer.exit_status == _EAGAIN or _is_silent(answer):
        return f"it cannot tell yet ({answer.said or f'exit status {answer.exit_status}'})"
    return None


def _is_silent(answer: ProbeResult) -> bool:
    """Whether Ceph may answer later. A probe that has not ended is late, like any other."""
    is_lasting = answer.exit_status in _FINAL or _NO_ACCESS.search(answer.stderr)
    return answer.answered and not is_lasting
