"""Which findings only follow from another one. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from backends.model.findings import Code, Doubt, Finding, State, Topic
from backends.model.impact import Effect
from backends.model.replace import replace

_BELOW_A_MOUNT = (Code.ISCSI, Code.GROUP_MISSING, Code.LOCK_MANAGER)
_CAUSES = {
    Code.UNREACHABLE: (Code.DAEMON, Code.NO_TLS, Code.CERTIFICATES, Code.LISTENER, Code.NAME),
    Code.LISTENER: (Code.DAEMON, Code.NO_TLS),
    Code.GROUP_MISSING: (Code.ISCSI,),
    Code.NOT_MOUNTED: _BELOW_A_MOUNT,
    Code.POOL: (*_BELOW_A_MOUNT, Code.NOT_MOUNTED),
    Code.DISK_MISSING: (*_BELOW_A_MOUNT, Code.VOLUME_EXCLUSIVE, Code.NOT_MOUNTED),
}
"""What may explain a finding, the deepest cause first."""
DEPENDENCIES = "dependencies"
_OF_THE_GUEST = (Topic.STORAGE, Topic.DEVICES, Topic.CPU)


def find_lasting_obstacle(findings: Iterable[Finding]) -> Finding | None:
    """Return what would still prevent a live migration once the VM has `allow-migrate` and a
    transport. A device that may do so counts last."""
    obstacles = []
    for each in findings:
        if each.check == DEPENDENCIES and each.hinders:
            return each
        if each.passes or each.code is Code.RUNNING_JOB or each.topic not in _OF_THE_GUEST:
            continue
        is_doubtful = each.impact.migration is Effect.UNKNOWN and each.doubt is Doubt.CANNOT_JUDGE
        if each.hinders or (is_doubtful and each.topic is Topic.DEVICES):
            obstacles.append(each)
    return min(obstacles, key=_rank_obstacle, default=None)


def _rank_obstacle(finding: Finding) -> tuple[bool, bool, bool, int]:
    is_setting = finding.code in (Code.CACHE, Code.ORDER, Code.COLOCATION)
    follows = finding.cause is not None
    return not finding.hinders, is_setting, follows, _OF_THE_GUEST.index(finding.topic)


def link_causes(findings: Sequence[Finding]) -> Iterator[Finding]:
    """The findings, with `cause` set where another error explains one."""
    errors: dict[Code | None, list[Finding]] = {}
    for each in findings:
        if each.state is State.WRONG:
            errors.setdefault(each.code, []).append(each)
    for each in findings:
        codes = _CAUSES.get(each.code, ()) if each.code and each.state is State.WRONG else ()
        causes = (c.code for code in codes for c in errors.get(code, ()) if _explains(c, each))
        cause = next(causes, None)
        yield each if cause is None else replace(each, cause=cause)


def _explains(cause: Finding, finding: Finding) -> bool:
    """Whether it is on the way of all migrations that the finding affects, for all its VMs."""
    vms = (finding.vm,) if finding.vm else finding.concerns
    if cause.concerns and not {*vms} <= {*cause.concerns}:
        return False
    if not finding.paths:
        return finding.topic is Topic.STORAGE and finding.node == cause.node
    return all(cause.is_between(way.source or "", way.target or "") for way in finding.paths)
