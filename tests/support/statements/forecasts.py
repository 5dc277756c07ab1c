"""Does what `audit` foretells of the loss of a node happen when that node is lost?"""

from __future__ import annotations

from collections.abc import Mapping

from support.statements.record import Document, Kind, Record

_DOWN = ("does not come back", "is stopped")
_REBOOTS = ("is started elsewhere", "starts with wrong data", "is restarted")


def judge_forecast(
    record: Record,
    audit: Document,
    node: str,
    places: Mapping[str, str | None],
    *,
    lost_at: float,
    settled_at: float,
    tolerance_s: float,
) -> list[str]:
    """`audit`: `audit --json` from just before `node` was lost. `places`: where each guest ran
    at `settled_at`, when the cluster had come to rest without that node; `None` if nowhere."""
    loss = next((each for each in audit["losses"] if each["nodes"] == [node]), None)
    if loss is None:
        return [] if audit["outage"] else [f"audit: says nothing about the loss of {node}"]
    start = lost_at - tolerance_s
    hit = {each.vm for each in record.outages if start <= each.began <= settled_at}
    fates = {each["vm"]: each for each in loss["vms"]}
    found = [f"says nothing of {vm}, which went down" for vm in sorted(hit - fates.keys())]
    for vm, each in fates.items():
        if vm not in record.vms or each["fate"] == "does not fit":
            continue  # Pacemaker starts a VM that does not fit, and anything may come of it.
        target = None if each["fate"] in _DOWN else each["target"] or each["node"]
        was_down = vm in hit or places[vm] is None  # Its guest may have ended before.
        if target != places[vm] or (each["fate"] in (*_DOWN, *_REBOOTS)) != was_down:
            real = f"{'went down' if was_down else 'kept running'} and is on {places[vm]}"
            found.append(f"foretells that {vm} {each['fate']} ({target}), but it {real}")
    if loss["survived"] and (down := sorted(vm for vm in hit if places[vm] is None)):
        found.append(f"calls it survived, but {', '.join(down)} stayed down")
    return [f"audit of the loss of {node}: {each}" for each in found]


def judge_failover(record: Record, audit: Document, *, at: float, tolerance_s: float) -> list[str]:
    """Judge `audit --json` from the time `at`. A VM that would not come back needs a reason, a ban
    or standby that is given as one has to be real, and a VM that nothing could restart is named."""
    start, end = at - tolerance_s, at + tolerance_s
    found = []
    for loss in audit["losses"]:
        if len(loss["nodes"]) > 1 or not loss["quorum"] or audit["outage"]:
            continue
        (lost,) = loss["nodes"]
        down = {each["vm"]: each for each in loss["vms"] if each["fate"] in _DOWN}
        for vm, each in down.items():
            if not each["reason"] and not each["barriers"]:
                found.append(f"gives no reason why {vm} {each['fate']} without {lost}")
            for barrier in each["barriers"]:
                kind = _name_kind(barrier)
                node = barrier["node"]
                if kind and not record.allows(kind, start=start, end=end, vm=vm, node=node):
                    found.append(f"invents that {vm} cannot run on {node}: {barrier['reason']}")
        for vm in record.vms:
            if vm not in down and _has_no_failover(record, vm, lost, start, end):
                found.append(f"does not say that {vm} has no failover from {lost}")
    return [f"audit: {each}" for each in found]


def _name_kind(barrier: Document) -> Kind | None:
    if (barrier["constraint"] or "").startswith("cli-ban-"):
        return Kind.BAN
    return Kind.STANDBY if "standby" in barrier["reason"] else None


def _has_no_failover(record: Record, vm: str, home: str, start: float, end: float) -> bool:
    """Return whether the VM ran on `home` all that time, and was kept from every other node."""

    def holds(*kinds: Kind, node: str) -> bool:
        facts = record.find(*kinds, start=start, end=end, vm=vm, node=node)
        return any(f.began <= start and (f.ended is None or f.ended >= end) for f in facts)

    is_leaving = any(record.find(Kind.MIGRATES, Kind.DISABLED, start=start, end=end, vm=vm))
    if is_leaving or not holds(Kind.RUNS, node=home):
        return False
    others = (node for node in record.nodes if node != home)
    return all(holds(Kind.BAN, Kind.STANDBY, Kind.NODE_DOWN, node=node) for node in others)
