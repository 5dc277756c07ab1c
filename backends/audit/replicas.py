"""Whether Ceph or Gluster on the nodes themselves can do without one of them. Pure.

Sources: `ok-to-stop` in ceph(8), which exits with EBUSY, or with EAGAIN while the state of
placement groups is unknown; `volume heal … info` in gluster(8).
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping

from backends.model.findings import NO_ANSWER, Probe, ProbeResult
from backends.model.reboot import Problem

_CEPH_HEALTH = Probe("ceph health", "ceph health", 20)
_CEPH_OSDS = Probe("ceph osds", 'ceph osd ok-to-stop $(ceph osd ls-tree "$(hostname -s)")', 20)
_CEPH_MONITOR = Probe("ceph monitor", 'ceph mon ok-to-stop "$(hostname -s)"', 20)
_GLUSTER = Probe(
    "gluster heals",
    "volumes=$(gluster volume list) || exit\n"
    'for volume in $volumes; do gluster volume heal "$volume" info || status=1; done\n'
    'exit "${status:-0}"',
    60,
)
_PROBES = {
    "ceph-osd": (_CEPH_OSDS, _CEPH_HEALTH),
    "ceph-mon": (_CEPH_MONITOR,),
    "glusterfsd": (_GLUSTER,),
}
"""By the name of the daemon."""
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
"""Exit statuses that waiting does not change: success, no such host, permission or command."""
_NO_ACCESS = re.compile(r"conf_read_file|keyring|\[errno (1|2|13)\]|[Pp]ermission denied")
_DEGRADED = re.compile(r"Degraded data|Reduced data availability|osds? down")
_HEALING = re.compile(r"^Number of entries: (?!0$)|^Status: (?!Connected)", re.MULTILINE)


def replica_probes(daemons: Collection[str]) -> list[Probe]:
    return [probe for name, probes in _PROBES.items() if name in daemons for probe in probes]


def judge_replicas(
    node: str, daemons: Collection[str], answers: Mapping[str, ProbeResult]
) -> Iterator[Problem]:
    """What has to be waited for (`passes`), and the storage that could not be judged."""
    unchecked = {_NOT_JUDGED[name] for name in daemons if name in _NOT_JUDGED}
    for probe in replica_probes(daemons):
        answer = answers.get(probe.name, NO_ANSWER)
        system = "Gluster" if probe is _GLUSTER else "Ceph"
        if reason := _why_needed(probe, answer):
            yield Problem(f"{system} on {node}", f"{system} needs {node}: {reason}", passes=True)
            return
        if not answer.ok or (probe is _GLUSTER and "Number of entries" not in answer.stdout):
            unchecked.add(system)
    for system in sorted(unchecked):
        text = f"{node} serves {system}: not checked whether the guests can do without that"
        yield Problem(f"{system} on {node}", text)


def _why_needed(probe: Probe, answer: ProbeResult) -> str | None:
    if probe is _GLUSTER:
        return "a brick is down, or still healing" if _HEALING.search(answer.stdout) else None
    if probe is _CEPH_HEALTH and _DEGRADED.search(answer.stdout):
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
