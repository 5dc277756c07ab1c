"""Chooses the end dates of an operation's temporary settings, and removes those that have passed.
Pure.

All its settings have the same date, so that none outlasts another which it relies on. Nothing
relies on tuning, which has a date of its own.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from datetime import UTC, datetime

from lxml import etree

from backends.model.record import (
    MAINTENANCE,
    ON_FAIL,
    PARAMETERS,
    RENEWED_WITHIN_S,
    Record,
    Setting,
    format_date,
)
from backends.model.replace import replace
from backends.pacemaker.cib import end_dates, records, values
from backends.pacemaker.cib.locations import expiry_of
from backends.pacemaker.cib.move_bans import list_move_bans, renew_move_bans
from backends.pacemaker.cib.shared import SharedCib
from backends.pacemaker.config.options import timeout_s
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.xml import truth

_UNKNOWN_TIMEOUT_S = 1200.0
"""For a timeout that depends on a rule."""

Opener = Callable[[str], etree._Element]
"""Returns a resource, to be changed."""


def can_expire(before: str | None) -> bool:
    """Return whether a setting may simply end, although it stands in place of this value."""
    return before is None or truth(before) is False or before.casefold() == "started"


def drop_expired(resource: etree._Element, now: float) -> None:
    """Remove the settings that Pacemaker has ended by now. This changes nothing in force."""
    today = format_date(now)
    if resource.find(".//date_expression") is None:
        return
    for record in records.records_of(resource):
        expired = [each for each in record.settings if each.until and each.until <= today]
        for each in expired:
            # pcs and crmsh may have given its operation another id, or replaced it.
            setting = records.follow_ids(resource, each) if each.operation else each
            if values.read_value(resource, setting) is not None:
                values.restore(resource, setting)
        if expired:
            rest = tuple(each for each in record.settings if each not in expired)
            records.store(resource, replace(record, settings=rest))


def drop_expired_bans(root: etree._Element, now: float) -> None:
    for ban in list_move_bans(root):
        if (end := expiry_of(ban)) is not None and end <= format_date(now):
            next(ban.iterancestors()).remove(ban)


def update_dates(
    root: etree._Element,
    open_resource: Opener,
    run: str,
    now: float,
    migrating: Collection[str],
    lead_s: float = 0.0,
) -> list[str]:
    """Bring the end dates of this run's settings in line with each other and with its work, and
    return in words what has been postponed. `migrating`: the VMs that the write sets in motion.
    `now` is by the DC's clock, and `lead_s` how far that of another member is ahead of it."""
    own = [each for each in records.read_records(root) if each.run == run]
    guarded = {r.resource for r in own if _is_own_hold(r) and not _list_dated([r], now)}
    for record in own:
        if record.maintenance and record.maintenance.until and record.cause in guarded:
            # It must last as long as the guard of its cause.
            records.tidy(open_resource(record.resource), undated=[MAINTENANCE])
    own = [each for each in records.read_records(root) if each.run == run]
    blocks = _list_lone_blocks(root, own, now)
    postponed = _postpone(root, open_resource, own, blocks, now, migrating, lead_s)
    others = {name for r in own for name in (r.resource, r.cause)} - {vm for vm, _ in blocks}
    _date_blocks(root, open_resource, others, now)
    _date_tuning(root, open_resource, own, now + lead_s, migrating)
    return postponed


def _list_lone_blocks(
    root: etree._Element, own: Sequence[Record], now: float
) -> list[tuple[str, Setting]]:
    """Return the `on-fail=block` of VMs with a dependent that is meant to run, but with no hold
    whose date they could follow. Pacemaker keeps that dependent down while the VM is blocked."""
    holds = [each for each in records.read_records(root) if each.maintenance is not None]
    followed = {r.cause for r in holds if r.cause != r.resource or not _list_dated([r], now)}
    blocks = [
        (record.resource, setting)
        for record in own
        for setting in record.settings
        if setting.place and record.resource not in followed
        if setting.until is None or setting.until > format_date(now)
    ]
    dependents = SharedCib(root).dependents if blocks else {}
    names = {name for vm, _ in blocks for name in dependents.get(vm, ())}
    primitives = ResolvedConfig(root).primitives() if names else ()
    roles = {p.id: p.meta().get("target-role", "") for p in primitives if p.id in names}
    enabled = {name for name, role in roles.items() if role.casefold() != "stopped"}
    return [(vm, block) for vm, block in blocks if enabled.intersection(dependents.get(vm, ()))]


def _postpone(
    root: etree._Element,
    open_resource: Opener,
    own: Sequence[Record],
    blocks: Sequence[tuple[str, Setting]],
    now: float,
    migrating: Collection[str],
    lead_s: float,
) -> list[str]:
    """Move the date on if it is near, or would come before these migrations have ended."""
    dated = [*_list_dated(own, now), *blocks]
    names = {*migrating, *(each.resource for each in own)}
    bans = [(ban.get("rsc", ""), expiry_of(ban) or "") for ban in list_move_bans(root)]
    bans = [(vm, end) for vm, end in bans if vm in names and end > format_date(now)]
    ends = [*(setting.until or "" for _, setting in dated), *(end for _, end in bans)]
    if not ends:
        return []
    # Pacemaker may carry out migrations one by one, but does nothing new to a VM that is held.
    at_rest = {name for name, setting in dated if setting.cause == name}
    causes = {*migrating, *(setting.cause or "" for _, setting in dated), *(vm for vm, _ in bans)}
    limits = _read_limits(root, causes | {vm for vm, _ in blocks})
    work_s = sum(limit for name, limit in limits.items() if name not in at_rest)
    work_s += max((limit for name, limit in limits.items() if name in at_rest), default=0)
    soon = now + lead_s + RENEWED_WITHIN_S
    least = format_date(soon + work_s)
    if min(ends) >= (least if migrating else format_date(soon)):
        return []
    until = max(ends) if max(ends) >= least else format_date(soon + work_s + RENEWED_WITHIN_S)
    for name, setting in dated:
        if setting.until != until:
            values.set_end(open_resource(name), setting, until)
    renew_move_bans(root, names, datetime.fromisoformat(until).astimezone(UTC))
    return [f"let the temporary settings last until {until}"]


def _date_blocks(
    root: etree._Element, open_resource: Opener, vms: Collection[str], now: float
) -> None:
    """Let a VM's temporary `on-fail=block` end with the holds of its dependents, which Pacemaker
    would otherwise stop for as long as the VM is blocked. Without such holds it gets no date."""
    everyone = records.read_records(root)
    holds = [s for name, s in _list_dated(everyone, now) if s.cause != name]
    for record in (each for each in everyone if each.resource in vms):
        until = min((s.until or "" for s in holds if s.cause == record.resource), default=None)
        for setting in record.settings:
            has_expired = setting.until is not None and setting.until <= format_date(now)
            if setting.place and setting.until != until and not has_expired:
                values.set_end(open_resource(record.resource), setting, until)


def _date_tuning(
    root: etree._Element,
    open_resource: Opener,
    own: Sequence[Record],
    now: float,
    migrating: Collection[str],
) -> None:
    """Let the tuning of these migrations end after them, so that no later one gets options which
    were not chosen for it. Its end disturbs no migration, so it needs no renewal."""
    tuned = [(r.resource, s) for r in own for s in r.settings if s.name == PARAMETERS]
    if not (tuned := [(vm, setting) for vm, setting in tuned if vm in migrating]):
        return
    until = format_date(now + sum(_read_limits(root, migrating).values()) + 2 * RENEWED_WITHIN_S)
    for vm, setting in tuned:
        operation = records.find_operation(open_resource(vm), setting.operation)
        for nvset in () if operation is None else operation.iterfind("instance_attributes"):
            if nvset.get("id") == setting.value and end_dates.read_end(nvset) is None:
                end_dates.set_end(nvset, until)


def _is_own_hold(record: Record) -> bool:
    return record.maintenance is not None and record.cause == record.resource


def _list_dated(found: Iterable[Record], now: float) -> list[tuple[str, Setting]]:
    """Return the meta attributes whose date is still to come, each with its resource."""
    return [
        (record.resource, setting)
        for record in found
        for setting in record.settings
        if setting.name != ON_FAIL and (setting.until or "") > format_date(now)
    ]


def _read_limits(root: etree._Element, names: Collection[str]) -> dict[str, float]:
    """Return for how many seconds Pacemaker may migrate or stop each of these primitives."""
    limits = {}
    for primitive in ResolvedConfig(root).primitives():
        if primitive.id in names:
            timeouts = (timeout_s(primitive.operation(each)) for each in ("migrate_to", "stop"))
            limits[primitive.id] = max(each or _UNKNOWN_TIMEOUT_S for each in timeouts)
    return limits
