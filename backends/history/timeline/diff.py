"""What changed from one recorded input to the next: configuration, quorum, nodes, tickets. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from backends.analysis.states import node_state_text
from backends.history.inputs.partitions import GONE
from backends.history.inputs.transition import TransitionInput
from backends.history.timeline.config import configuration_changes
from backends.history.timeline.patch import (
    QUORUM,
    Change,
    Part,
    PathPart,
    attributes_of,
    history_of,
    section,
    state_of,
)
from backends.history.timeline.vm_events import active_on, list_rejoined
from backends.model.author import Author
from backends.model.cluster import LOST, NodeState
from backends.model.event_kind import EventKind
from backends.model.replace import replace
from backends.model.timeline import Entry, Severity
from backends.pacemaker.cib.end_dates import NEVER
from backends.pacemaker.xml import parse

ITSELF = frozenset({"crmd", "pacemaker-controld", "attrd", "pacemaker-attrd", "pacemaker-fenced"})
"""Pacemaker's own daemons. No user asked for the changes that they write."""

_DATE, _EXPIRY = b"<date_expression", b'"failure-timeout"'


def differences(before: TransitionInput, after: TransitionInput) -> Iterator[Entry]:
    """The entries of the `changes` that are always worth telling."""
    return (change.entry for change in changes(before, after) if not change.quiet)


def changes(before: TransitionInput, after: TransitionInput) -> list[Change]:
    """The differences, with the time of the later input. Those that explain the most come last.

    Pacemaker records only who wrote last. So an author is known only if there was one write.
    """
    found = list(_changes(before, after))
    if after.cib.version.epoch - before.cib.version.epoch == 1:
        return found
    return [replace(each, entry=replace(each.entry, author=None)) for each in found]


def _changes(before: TransitionInput, after: TransitionInput) -> Iterator[Change]:
    author = who(after)
    configured = [
        *configuration_changes(before, after, author),
        *_attributes(before, after),
    ]
    yield from configured
    if not configured and author is not None and _is_changed_otherwise(before, after):
        text = "the configuration was changed"
        entry = Entry(after.at, EventKind.CONFIGURATION, Severity.NEUTRAL, text, author=author)
        yield Change(replace(entry, is_temporary=before.cib.records != after.cib.records))
    yield from _tickets(before, after)
    if before.quorum is not after.quorum and after.quorum is not None:
        severity = Severity.GOOD if after.quorum else Severity.BAD
        words = "the cluster has quorum again" if after.quorum else "the cluster lost quorum"
        yield Change(Entry(after.at, EventKind.QUORUM, severity, words), attribute=QUORUM)
    if before.dc != after.dc and before.dc and after.dc:
        text = f"{after.dc} took over as DC from {before.dc}"
        yield Change(Entry(after.at, EventKind.DC, Severity.NEUTRAL, text, node=after.dc))
    yield from _cleaned(before, after)
    yield from _barred(before, after)
    for name, state in after.nodes.items():
        old = before.nodes.get(name)
        of_node = _of_node(name, old, state, before, after)
        if of_node is not None:
            own = section("nodes", PathPart("node", "uname", name))
            yield Change(of_node, (own, state_of(name), *_connection_of(name, after)))


def _connection_of(name: str, after: TransitionInput) -> Iterator[Part]:
    """The history of a remote node's connection, which cluster nodes have."""
    if name in after.node_states.remote:
        for node in after.nodes:
            yield from (history_of(node, name), attributes_of(node))


def who(after: TransitionInput) -> Author | None:
    """Who changed the configuration; `None` if Pacemaker's own daemons wrote last."""
    return None if after.who.client in ITSELF or not after.who.client else after.who


def _who_set(node: str, before: TransitionInput, after: TransitionInput) -> Author | None:
    """Who changed a node's attributes. Pacemaker records no author for the transient ones."""
    if before.configuration == after.configuration:
        return None
    roots = (parse(each.configuration, "a recorded input") for each in (before, after))
    old, new = (root.xpath("nodes/node[@uname=$name]//nvpair/@*", name=node) for root in roots)
    return None if old == new else who(after)


def _barred(before: TransitionInput, after: TransitionInput) -> Iterator[Change]:
    for (vm, node), reason in after.barred.items():
        if (vm, node) not in before.barred and after.nodes.get(node) not in GONE:
            what = f"{vm} may not run on {node} any more"
            entry = Entry(after.at, EventKind.BARRED, Severity.WARNING, what, vm, node)
            entry = replace(entry, reason=reason, detail=reason)
            yield Change(entry, (attributes_of(node), history_of(node, vm)))


def _cleaned(before: TransitionInput, after: TransitionInput) -> Iterator[Change]:
    """VMs whose history on a node was deleted, though the node has stayed. A cleanup deletes the
    fail count first, and the scheduler may decide in between."""
    allowed = before.barred.keys() - after.barred.keys()
    rejoined = list_rejoined(before, after)
    for vm in after.cib.vms:
        had, has = (_history_on(each, vm.id) for each in (before, after))
        deleted = had.keys() - has.keys()
        for node in sorted(deleted | {node for name, node in allowed if name == vm.id}):
            if after.nodes.get(node) in GONE or before.nodes.get(node) in GONE or node in rejoined:
                continue
            what = "history" if node in deleted else "fail count"
            expiry = ", and so does failure-timeout" if failures_expire(before) else ""
            text = (
                f"Pacemaker's {what} of {vm.id} on {node} was deleted (crm_resource --cleanup or "
                f"--refresh does that{expiry})"
            )
            entry = Entry(after.at, EventKind.CLEANED_UP, Severity.NEUTRAL, text, vm.id, node)
            history = () if (vm.id, node) in allowed else (history_of(node, vm.id),)
            yield Change(entry, (*history, attributes_of(node)), quiet=True)


def _history_on(each: TransitionInput, vm: str) -> dict[str, bool]:
    """The nodes on which more than a probe of the VM is recorded."""
    history = each.cib.history.get(vm, ())
    return {op.node: True for op in history if op.task != "monitor" or op.interval_ms}


def _attributes(before: TransitionInput, after: TransitionInput) -> Iterator[Change]:
    """Attributes of nodes on which rules depend, such as `pingd`. Agents write them often."""
    for node, new in after.attributes.items():
        old = before.attributes.get(node)
        if old is None or after.nodes.get(node) in GONE or before.nodes.get(node) in GONE:
            continue
        for name in sorted(old.keys() | new.keys()):
            if old.get(name) != new.get(name):
                now, was = (each.get(name, "not set") for each in (new, old))
                text = f"the attribute {name} of {node} is now {now} (was {was})"
                set_by = _who_set(node, before, after)
                entry = Entry(
                    after.at, EventKind.ATTRIBUTE, Severity.NEUTRAL, text, node=node, author=set_by
                )
                own = section("nodes", PathPart("node", "uname", node))
                yield Change(entry, (own, attributes_of(node)), quiet=set_by is None)


def _tickets(before: TransitionInput, after: TransitionInput) -> Iterator[Change]:
    for ticket in sorted(before.tickets.keys() | after.tickets.keys()):
        new = after.tickets.get(ticket, "revoked")
        if before.tickets.get(ticket, "revoked") != new:
            severity = Severity.GOOD if new == "granted" else Severity.WARNING
            text = f"the ticket {ticket} was {'put ' * (new == 'in standby')}{new}"
            part = (PathPart("status"), PathPart("tickets"))
            yield Change(Entry(after.at, EventKind.TICKET, severity, text), (part,))


def before_they_start(name: str, before: TransitionInput, after: TransitionInput) -> str:
    """What has to happen before the VMs of a lost node start elsewhere."""
    early = [
        vm.id
        for vm in after.cib.vms
        if not vm.waits_for_fencing
        and name in (*active_on(before, vm.id), *active_on(after, vm.id))
    ]
    if not early:
        return "it had to be fenced before its VMs could start elsewhere"
    return (
        f"{', '.join(early)} can start elsewhere before it is fenced (because of `requires`), the "
        "others only afterwards"
    )


def _of_node(
    name: str,
    old: NodeState | None,
    new: NodeState,
    before: TransitionInput,
    after: TransitionInput,
) -> Entry | None:
    at = after.at
    leaves = name in after.node_states.leaving - before.node_states.leaving
    if leaves and new not in GONE:
        text = f"Pacemaker was told to stop on {name}"  # The node itself may stay up.
        return Entry(at, EventKind.SHUTDOWN, Severity.WARNING, text, node=name)
    if old is new and name in list_rejoined(before, after):
        return Entry(at, EventKind.NODE_BACK, Severity.GOOD, f"{name} is back", node=name)
    if old is None or old is new:
        return None
    if new is NodeState.UNCLEAN:
        return note_loss(name, before, after)
    if new is NodeState.OFFLINE and old is NodeState.UNCLEAN:
        took_s = at - before.at
        text = f"{name} was fenced; {after.dc or 'the DC'} noticed it within {took_s:.0f} s"
        return Entry(at, EventKind.NODE_FENCED, Severity.WARNING, text, node=name, took_s=took_s)
    if new is NodeState.OFFLINE and name in after.node_states.unfenced:
        what = f"{name} was lost and will not be fenced"
        detail = "its VMs start elsewhere immediately, although they may still be running there"
        return Entry(at, EventKind.NODE_LOST, Severity.BAD, what, node=name, detail=detail)
    if new is NodeState.OFFLINE:
        return Entry(
            at, EventKind.NODE_LEFT, Severity.WARNING, f"{name} left the cluster", node=name
        )
    if old in LOST and new not in LOST:
        word = "" if new is NodeState.ONLINE else f", {node_state_text(new)}"
        return Entry(at, EventKind.NODE_BACK, Severity.GOOD, f"{name} is back{word}", node=name)
    if new in (NodeState.STANDBY, NodeState.MAINTENANCE):
        text = f"{name} was put {node_state_text(new)}"
        kind = EventKind.STANDBY if new is NodeState.STANDBY else EventKind.MAINTENANCE
        return Entry(
            at, kind, Severity.WARNING, text, node=name, author=_who_set(name, before, after)
        )
    if old in (NodeState.STANDBY, NodeState.MAINTENANCE) and new is NodeState.ONLINE:
        mode = "standby" if old is NodeState.STANDBY else "maintenance mode"
        text = f"{name} was taken out of {mode}"
        kind = EventKind.STANDBY_OVER if old is NodeState.STANDBY else EventKind.MAINTENANCE_OVER
        return Entry(at, kind, Severity.GOOD, text, node=name, author=_who_set(name, before, after))
    return None


def note_loss(
    name: str, before: TransitionInput, after: TransitionInput, how: str = "lost"
) -> Entry:
    """Return the event of a lost node: why it counts as lost, and what has to happen now."""
    what, detail = f"{name} was {how}", before_they_start(name, before, after)
    if name in after.node_states.unseen:
        what = f"{name} was not seen by {after.dc or 'the DC'}, which had just started"
        detail += " (startup-fencing)"
    elif name in after.node_states.remote:
        failed = [each for each in after.cib.history.get(name, ()) if each.rc not in (0, 7)]
        failed.sort(key=lambda each: -(each.at or 0.0))
        reason = next((f" ({each.exit_reason})" for each in failed if each.exit_reason), "")
        moved = f" to move to {failed[0].target}" if failed and failed[0].target else ""
        detail = f"the connection to this remote node failed{moved}{reason}; {detail}"
    return Entry(after.at, EventKind.NODE_LOST, Severity.BAD, what, node=name, detail=detail)


def _is_changed_otherwise(before: TransitionInput, after: TransitionInput) -> bool:
    """Whether the configuration was changed, and not only a node's standby or maintenance, which
    have entries of their own."""
    written = before.cib.version.epoch != after.cib.version.epoch
    differs = before.configuration != after.configuration
    return written and differs and _standing(before) == _standing(after)


def _standing(each: TransitionInput) -> list[tuple[str, bool]]:
    """Which nodes are in standby or maintenance."""
    special = (NodeState.STANDBY, NodeState.MAINTENANCE)
    return [(name, state in special) for name, state in each.nodes.items()]


def rules_on_time(each: TransitionInput) -> tuple[str, ...]:
    """What may be different later, in words: rules with a date, and failures that expire. Most
    configurations have neither."""
    return tuple(dict.fromkeys(_rules(each)))


def failures_expire(each: TransitionInput) -> bool:
    return _EXPIRY in each.configuration


def _rules(each: TransitionInput) -> Iterator[str]:
    if _DATE in each.configuration:
        for date in parse(each.configuration, "a recorded input").iter("date_expression"):
            rule = next(date.iterancestors("rule"), None)
            if rule is not None and date.get("end") != NEVER:
                name = rule.get("id") or rule.get("id-ref")
                yield f"the result of the rule {name} changed at this time"
    if failures_expire(each):
        yield from (f"the failures of {vm} expired (failure-timeout)" for vm, _ in each.barred)
