"""An audit in words: which nodes the cluster can lose, and what prevents the others. Pure."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator, Sequence

from backends.model.audit import Audit, AuditChange, Barrier, LossReport, VMFate
from backends.model.text import all_of, with_label, with_reason

_DAYS_NAMED = 6


def headline(audit: Audit, now: float) -> str:
    """Return the result of the audit as a sentence."""
    if reason := why_no_failover(audit, now):
        return with_reason("failover is impossible", reason)
    return f"the cluster {summary(audit, now)}"


def summary(audit: Audit, now: float) -> str:
    """What the cluster can do about the loss of a single node, such as `can lose any node` or
    `cannot lose bravo: db1 would not come back (banned from alpha by carl, Tuesday)`. `now`: in
    epoch seconds."""
    single = [report for report in audit.reports if len(report.loss.nodes) == 1]
    fatal = [report for report in single if not report.is_survived]
    if reason := why_no_failover(audit, now):
        return with_reason("has no failover", reason)
    if not fatal and audit.nodes_without_libvirt:
        nodes = all_of(audit.nodes_without_libvirt)
        return f"can lose any node, but VMs cannot start on {nodes}: libvirt is down"
    if not fatal and audit.caveats:
        return f"would restart the VMs of a lost node, but {audit.caveats[0]}"
    if not fatal and audit.state_losses:
        first, *others = audit.state_losses
        more = f", and {len(others)} more would lose state" if others else ""
        loss = f"{first.vm} would lose {all_of(first.loses)}{more}"
        return f"would restart the VMs of a lost node, but {loss}"
    if not fatal:
        return f"can lose any node{_describe_conditions(audit)}"
    return with_label(f"cannot lose {_listed(fatal)}", _worst(fatal[0], now))


def _describe_conditions(audit: Audit) -> str:
    conditions = []
    if not audit.is_memory_known:
        conditions.append("there is enough memory")
    if not audit.is_storage_known:
        conditions.append("the storage can spare it")
    return f", if {all_of(conditions)}" if conditions else ""


def why_no_failover(audit: Audit, now: float) -> str | None:
    """Why the cluster would survive the loss of no node at all."""
    single = [report for report in audit.reports if len(report.loss.nodes) == 1]
    if audit.outage is not None or not single:
        return audit.outage or "no other node is up"
    is_always_fatal = len(single) > 1 and not any(report.is_survived for report in single)
    return _worst(single[0], now) if is_always_fatal else None


def audit_change(
    before: Audit, after: Audit, now: float, when: str, standby: Collection[str] = ()
) -> AuditChange:
    """The losses that would leave more VMs down after a plan, and those that would leave none any
    more. `when`: such as "afterwards". `standby`: the nodes that the plan takes out of service,
    which is no way to survive their loss."""
    down = {report.loss.nodes: {each.vm for each in report.down} for report in before.reports}
    # Without quorum all VMs are down, wherever they are.
    pairs = [(down.get(r.loss.nodes, set()), r) for r in after.reports if r.loss.quorum]
    worse = [
        LossReport(report.loss, tuple(each for each in report.down if each.vm not in were))
        for were, report in pairs
        if len(report.down) > len(were)
    ]
    mended = [report for were, report in pairs if were and report.is_survived]
    mended = [report for report in mended if {*report.loss.nodes}.isdisjoint(standby)]
    # The audit of a plan has no report, so it cannot tell that a fault of the doctor's has gone.
    lasting = {r.loss.nodes for r in before.reports if any(each.by_doctor for each in r.down)}
    mended = [report for report in mended if report.loss.nodes not in lasting]
    warnings, improvements = [], []
    if worse:
        first, *others = worse
        more = f"; {_listed(others)} must not fail either" if others else ""
        warnings.append(f"if {first.loss} failed {when}, {_worst(first, now)}{more}")
    # A memory shortage that cannot be measured any more is not mended.
    if mended and (after.is_memory_known or not before.is_memory_known):
        nodes = "any node" if after.is_survived and not lasting else _listed(mended)
        improvements.append(f"{when} the cluster can lose {nodes} again")
    return AuditChange(tuple(warnings), tuple(improvements))


def _listed(reports: Sequence[LossReport]) -> str:
    return all_of(str(report.loss) for report in reports)


def _worst(report: LossReport, now: float) -> str:
    if report.collapse is not None or not report.loss.quorum:
        return report.collapse or f"without {report.loss} the cluster would have no quorum"
    first, *others = report.down
    names = f"{first.vm} and {len(others)} more" if others else first.vm
    why = "; ".join(reasons(first, now))
    return f"{names} {first.fate.conditional}{f' ({why})' if why else ''}"


def reasons(fate: VMFate, now: float) -> tuple[str, ...]:
    """Why the VM runs nowhere. What keeps it from every node is said once, and bans come first."""
    found = dict.fromkeys(_barriers(fate.barriers, now))
    if found:
        return tuple(found)
    return (fate.reason,) if fate.reason is not None else ()


def describe_costs(fate: VMFate) -> Iterator[str]:
    """Yield what a failover costs a VM besides its reboot, as phrases that follow its name."""
    if fate.loses:
        yield f"would lose {all_of(fate.loses)}"
    if fate.failed_start:
        yield f"would start only after a failed attempt ({fate.failed_start})"


def _barriers(barriers: Sequence[Barrier], now: float) -> Iterator[str]:
    banned: dict[tuple[str | None, str], list[Barrier]] = {}
    for each in barriers:
        if each.constraint is not None:
            day = "" if each.since is None else time.strftime("%F", time.localtime(each.since))
            banned.setdefault((each.who, day), []).append(each)
    for bans in banned.values():
        yield f"banned from {all_of(each.node for each in bans)}{_author(bans[-1], now)}"
    nodes = {each.node for each in barriers}
    others = [each for each in barriers if each.constraint is None]
    for each in others:
        everywhere = {other.node for other in others if other.reason == each.reason} == nodes
        if each.reason.startswith("it is "):
            yield each.node + each.reason.removeprefix("it")
        else:
            yield each.reason if everywhere else f"on {each.node}, {each.reason}"


def _author(barrier: Barrier, now: float) -> str:
    by = f" by {barrier.who}" if barrier.who else ""
    return f"{by}, {day_text(barrier.since, now)}" if barrier.since is not None else by


def day_text(moment: float, now: float) -> str:
    """The local day: `today 14:03`, `Tuesday` within the last days, otherwise the date."""
    then, today = time.localtime(moment), time.localtime(now)
    if then[:3] == today[:3]:
        return f"today {time.strftime('%H:%M', then)}"
    days = (now - moment) / 86_400
    return time.strftime("%A" if 0 <= days < _DAYS_NAMED else "%Y-%m-%d", then)
