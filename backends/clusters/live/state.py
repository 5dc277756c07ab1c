"""Parses a node's answers: all that Pacemaker knows at one moment."""

from __future__ import annotations

import re
import time

from msgspec import Struct

from backends.backend import CommandResult
from backends.model.cluster import Cluster
from backends.model.cluster_shell import parse_shell
from backends.model.distribution import Package, advise_install
from backends.model.errors import BadAnswer, ClusterStopped, NotACluster, NotPermitted
from backends.model.replace import replace
from backends.pacemaker.agents import Agents
from backends.pacemaker.cib.parser import Cib, parse_cib
from backends.pacemaker.cluster import build_cluster
from backends.pacemaker.dates import HOUR_S, Clock
from backends.pacemaker.status import Status, parse_status
from backends.pacemaker.xml import cib_version, parse

_NOT_CONNECTED = frozenset({102, 107})
"""`CRM_EX_DISCONNECT`, and before 2.0 the error number ENOTCONN itself."""
_INSUFFICIENT_PRIVILEGES = 4
_NOT_FOUND = 127
_CLOCK = re.compile(rb"(\d+)(?: ([+-])(\d\d)(\d\d))?")


class PacemakerState(Struct, frozen=True):
    """All that Pacemaker reported at one moment."""

    host: str
    status: Status
    cib: Cib
    cib_text: bytes
    cluster: Cluster
    proven: bool
    """Whether status and CIB are of the same version."""
    attempts: int = 1
    """How often the node was asked for it."""
    ahead_s: float = 0.0
    """By how much the node's clock is ahead of ours, to within a few seconds."""


def parse_state(
    where: str,
    answers: dict[str, CommandResult],
    agents: Agents,
    before: PacemakerState | None = None,
) -> PacemakerState:
    """Parse the tools' answers. `before`: an earlier state, whose unchanged parts are reused as the
    same objects.

    Raises `NotACluster`, `ClusterStopped`, `NotPermitted` or `BadAnswer`.
    """
    no_answer = CommandResult(None)
    query, mon = (answers.get(tool, no_answer) for tool in ("cibadmin", "crm_mon"))
    if mon.exit_status in (_INSUFFICIENT_PRIVILEGES, _NOT_FOUND):
        _require_success(mon, where, "crm_mon")  # cibadmin would only say that nothing runs
    # The CIB first: if ACLs hide parts of it, its error says so, while crm_mon only fails on it.
    _require_success(query, where, "cibadmin")
    clock = _parse_clock(answers.get("clock", no_answer).stdout)
    ahead_s = clock.now_s - time.time() if clock else 0.0
    cib = parse_cib(query.stdout, agents=agents, clock=clock, before=before.cib if before else None)
    _require_success(mon, where, "crm_mon")
    status = parse_status(mon.stdout)
    header = answers.get("version", no_answer)
    _require_success(header, where, "cibadmin")  # It was asked first, perhaps before Pacemaker ran.
    version = cib_version(parse(header.stdout, "cibadmin"))
    proven = version == cib.version
    cib = replace(cib, version=version)
    shell = parse_shell(answers.get("shells", no_answer).stdout.decode(errors="replace"))
    cluster = replace(build_cluster(status, cib, agents), shell=shell)
    if before is not None:
        cluster = _reuse_unchanged_vms(cluster, before.cluster)
    return PacemakerState(where, status, cib, query.stdout, cluster, proven, ahead_s=ahead_s)


def _parse_clock(said: bytes) -> Clock | None:
    """Parse the output of `date '+%s %z'`. Rules without a time zone are meant in the node's."""
    found = _CLOCK.match(said.strip())
    if found is None:
        return None
    now, sign, hours, minutes = found.groups()
    offset_s = int(sign + hours) * HOUR_S + int(sign + minutes) * 60 if sign else None
    return Clock(float(now), offset_s)


def _reuse_unchanged_vms(cluster: Cluster, before: Cluster) -> Cluster:
    """Reuse the earlier objects of equal VMs, so that nobody needs to compare them again."""
    previous_vms = {vm.id: vm for vm in before.vms}
    vms = (
        old if (old := previous_vms.get(vm.id)) is not None and old == vm else vm
        for vm in cluster.vms
    )
    return replace(cluster, vms=tuple(vms))


def _require_success(answer: CommandResult, where: str, tool: str) -> None:
    if answer.exit_status == 0:
        return
    message = " ".join((answer.stderr.strip() or answer.stdout).decode(errors="replace").split())
    message = "; ".join(re.findall(r"<error>(.*?)</error>", message)) or message  # crm_mon's XML
    match answer.exit_status:
        case status if status == _NOT_FOUND:
            install = advise_install(Package.PACEMAKER_TOOLS, None)
            raise NotACluster(
                f"{tool} is not installed there",
                where=where,
                fix=f"connect to a cluster node, or {install}",
            )
        case status if status in _NOT_CONNECTED:
            raise ClusterStopped(
                "Pacemaker is not running there",
                where=where,
                fix="start it (systemctl start pacemaker), or connect to another node",
            )
        case _ if answer.exit_status == _INSUFFICIENT_PRIVILEGES or "ermission denied" in message:
            raise NotPermitted(
                f"this login may not query Pacemaker: {message}",
                where=where,
                fix="log in as root or as a member of the group haclient, or use --sudo",
            )
        case _:
            raise BadAnswer(
                f"{tool} exited with {answer.exit_status}: {message[:300] or 'no output'}",
                where=where,
            )
