"""Storage: Ceph.

Source: `ok-to-stop` in ceph(8), which exits with EBUSY, or with EAGAIN while the state of placement
groups is unknown, and which succeeds for a name that no daemon has.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence

from backends.doctor.checks.storage.kind import Answers, Daemons, Kind, Need, Service, Spare
from backends.model.findings import NO_ANSWER, Probe, ProbeResult

_CEPHFS = frozenset({"ceph", "fuse.ceph", "fuse.ceph-fuse"})
_STATUS = "ceph health detail"
_HEALTH = Probe("ceph health", "ceph health", 20)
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
    return Probe(f"ceph {kind}", f"{lookup} >/dev/null && {question}", 20)


def _judge_daemons(daemons: Daemons, answers: Answers) -> Need | None:
    ids, health = _find_ids(daemons), answers.get(_HEALTH.name, NO_ANSWER)
    own = [answers.get(probe.name, NO_ANSWER) for probe in _daemon_probes(daemons)]
    for answer in own:
        if answer.exit_status == _EBUSY:
            return Need(Spare.NO, answer.said or "it is not ok to stop")
    if any(_FAULTS[kind].search(health.stdout) for kind in ids):
        return Need(Spare.NOT_YET, health.lines[0])
    for answer in own:
        if answer.exit_status == _EAGAIN or _is_silent(answer):
            said = answer.said or f"exit status {answer.exit_status}"
            return Need(Spare.NOT_YET, f"it cannot tell yet ({said})")
    is_known = all(answer.ok for answer in own) and all(None not in each for each in ids.values())
    return None if is_known else Need(Spare.UNKNOWN)


def _is_silent(answer: ProbeResult) -> bool:
    """Whether Ceph may answer later. A probe that has not ended is late, like any other."""
    is_lasting = answer.exit_status in _FINAL or _NO_ACCESS.search(answer.stderr)
    return answer.answered and not is_lasting


KIND = Kind(
    "Ceph",
    services=(
        Service(
            ("ceph-osd", "ceph-mon"), _CEPHFS | {"rbd"}, _daemon_probes, _judge_daemons, _STATUS
        ),
        Service(("ceph-mds",), _CEPHFS, _daemon_probes, _judge_daemons, _STATUS),
    ),
)
