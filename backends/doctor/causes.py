"""Which findings only follow from another one. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from backends.model.findings import Code, Finding, State, Topic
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
