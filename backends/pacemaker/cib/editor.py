"""Turns edits of constraints and resources into one conditional write. Pure.

What is set for a while goes into a `Record` in the same write. Whoever sets something takes it over
from the record of any other operation, together with the value from before.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from copy import deepcopy
from datetime import UTC, datetime
from functools import partial

from lxml import etree

from backends.model.commands import cib_commands
from backends.model.effects import moved_by
from backends.model.errors import BadAnswer
from backends.model.meaning import ELEMENT_CHANGES, OPERATION_CHANGES, Meaning, Verb
from backends.model.plan import Command
from backends.model.record import (
    ALLOW_MIGRATE,
    CREATED,
    MAINTENANCE,
    MIGRATES_AFTER,
    ON_FAIL,
    PARAMETERS,
    Record,
    Setting,
    at_time,
    format_date,
)
from backends.model.replace import replace
from backends.pacemaker.cib import dating, end_dates, patches, records
from backends.pacemaker.cib.edits import apply_commands, merge_into
from backends.pacemaker.cib.group_moves import list_group_moves
from backends.pacemaker.cib.locations import node_of, read_constraint
from backends.pacemaker.cib.move_bans import lift_move_bans, update_move_bans
from backends.pacemaker.cib.stickiness import STICKINESS, choose_lowered, is_outranked
from backends.pacemaker.cib.values import (
    OVERRIDDEN,
    as_usual,
    read_options,
    read_value,
    require_operation,
    restore,
    write_apart,
    write_value,
)
from backends.pacemaker.dates import Clock
from backends.pacemaker.xml import parse

_RESOURCES = ("primitive", "group", "clone", "master", "bundle")
EXPIRY = "failure-timeout"


class Editor:
    """A copy of the CIB, which each write changes. `owner`: an empty record of the operation.
    `now`: the DC's time in epoch seconds. `lead_s`: how far another member's clock is ahead of
    that. Raises `BadAnswer`."""

    def __init__(
        self, cib: bytes, owner: Record, now: float | None = None, lead_s: float = 0.0
    ) -> None:
        self._root = parse(cib, "cibadmin")
        self.epoch = int(self._root.get("epoch", "0"))
        self._owner = owner
        self._now = Clock().now_s if now is None else now
        self._lead_s = lead_s
        self._due = self._now + 1
        """The end date of a new setting, until `dating` has moved it on."""
        self.writes = 0
        """How often the configuration has changed since: the next patch is for that epoch."""
        self._resources = self._list_resources()
        self._before: dict[str, etree._Element] = {}

    def _list_resources(self) -> dict[str, etree._Element]:
        sections = self._root.iterfind("configuration/resources")
        return {each.get("id", ""): each for part in sections for each in part.iter(*_RESOURCES)}

    def list_records(self) -> tuple[Record, ...]:
        return records.read_records(self._root)

    def write(
        self,
        edits: Sequence[Command],
        taken_back: Iterable[Record] = (),
        unrecorded: Iterable[str] = (),
        followed_by: Sequence[Command] = (),
    ) -> Command | None:
        """The command that makes these edits, and takes these records back; `None` if it would
        change nothing. `unrecorded`: the VMs on which this login may write no record.
        `followed_by`: the commands that are sent next. `crm_resource` refuses an attribute that a
        colleague has also written into a record, so their resources are tidied."""
        constraints = self._find_constraints()
        configuration = next(constraints.iterancestors())
        old, self._before = [*constraints.iterchildren("*")], {}
        whole = deepcopy(configuration) if any(map(_reaches_anywhere, edits)) else None
        of_groups = [move for edit in edits for move in list_group_moves(self._root, edit)]
        edits = [*edits, *of_groups]
        taken_back = [*taken_back]
        ended = {record.resource for record in taken_back if record.unreadable is None}
        bans = lift_move_bans(self._root, ended)
        try:
            for edit in edits:
                bans += update_move_bans(self._root, edit, datetime.fromtimestamp(self._due, UTC))
                self._apply(edit, constraints, {*unrecorded})
            stuck = choose_lowered(self._root, moved_by(edits) - {*unrecorded})
            lowered = [self._lower_stickiness(vm, value) for vm, value in stuck.items()]
        except ValueError as error:
            raise BadAnswer(str(error)) from error
        purposes = [*(edit.purpose for edit in edits), *bans, *lowered]
        for meaning in (each.meaning for each in followed_by):
            for name in meaning.resources if meaning.verb is Verb.SET_META else ():
                if name in self._resources and self._tidy(name, dict(meaning.settings)):
                    purposes.append(f"move the meta attributes of {name} out of vmferry's record")
            for record in self.list_records() if meaning.verb is Verb.SET_CONSTRAINT else ():
                # Its constraint was removed by hand. It must not claim the one that comes now.
                if record.prefers and meaning.name == f"cli-prefer-{record.resource}":
                    self._note_move(record.resource, None, None, lasts=True)
        for record in taken_back:
            if self._take_back(record):
                purposes.append(_describe_restoring(record))
        migrating = _list_migrating(edits)
        postponed = dating.update_dates(
            self._root, self._open, self._owner.run, self._now, migrating, self._lead_s
        )
        if whole is not None:
            changes = [*patches.find_changes(whole, configuration, patches.path_of(configuration))]
        else:
            changes = self._list_changes(old)
        purpose = "; ".join(dict.fromkeys(purposes or postponed))
        return self._make_patch(changes, purpose or "remove the record of an operation")

    def remove_expired(self) -> Command | None:
        """The command that removes all temporary settings whose end date has passed, whoever has
        set them; `None` if there are none. It changes nothing that is in force."""
        old, self._before = [*self._find_constraints().iterchildren("*")], {}
        for record in self.list_records():
            if at_time(record, self._now).has_expired:
                self._open(record.resource)
        dating.drop_expired_bans(self._root, self._now)
        return self._make_patch(self._list_changes(old), "remove the settings that have expired")

    def _find_constraints(self) -> etree._Element:
        if (constraints := self._root.find("configuration/constraints")) is None:
            raise BadAnswer("the CIB has no constraints section")
        return constraints

    def _list_changes(self, old: Sequence[etree._Element]) -> list[etree._Element]:
        """Compare the constraints with the `old` ones, and each opened resource with its copy."""
        constraints = self._find_constraints()
        changes = [*patches.compare_children(old, constraints, patches.path_of(constraints))]
        for name, before in sorted(self._before.items()):
            after = self._resources[name]
            for member in [*before.iterchildren(*_RESOURCES)]:  # It has its own changes.
                before.replace(member, deepcopy(self._resources[member.get("id", "")]))
            changes += patches.find_changes(before, after, patches.path_of(after))
        return changes

    def _make_patch(self, changes: Sequence[etree._Element], purpose: str) -> Command | None:
        if not changes:
            return None
        admin_epoch = int(self._root.get("admin_epoch", "0"))
        text = patches.format_patch(changes, admin_epoch, self.epoch + self.writes)
        self.writes += 1
        return cib_commands.patch(text, purpose)

    def _open(self, name: str) -> etree._Element:
        """The resource, to be changed."""
        if name not in self._resources:
            raise ValueError(f"the CIB has no resource {name}")
        if name not in self._before:
            self._before[name] = deepcopy(self._resources[name])
            dating.drop_expired(self._resources[name], self._now)
            records.tidy(self._resources[name])
        return self._resources[name]

    def _tidy(self, name: str, undated: Collection[str]) -> bool:
        """Tidy the resource, and return whether that changes it."""
        before = etree.tostring(self._resources[name])
        records.tidy(self._open(name), undated)
        return etree.tostring(self._resources[name]) != before

    def _apply(self, edit: Command, constraints: etree._Element, unrecorded: set[str]) -> None:
        lasts, cause = (edit.edit.lasts, edit.edit.cause) if edit.edit else (True, None)
        match edit.meaning:
            case Meaning(Verb.SET_META, [name], settings=[(key, str(value))]):
                until = format_date(self._due) if edit.edit and edit.edit.expires else None
                setting = Setting(key, value, cause=cause, until=until)
                self._set(self._open(name), setting, lasts=lasts)
            case Meaning(Verb.SET_META, [name], settings=[(key, _)]):
                self._set(self._open(name), Setting(key, ""), lasts=True, unset=True)
            case Meaning(verb) if verb in OPERATION_CHANGES:
                wanted = parse(edit.xml.encode(), "set_operation")
                for operation in wanted.iter("op"):
                    self._override(self._open(wanted.get("id", "")), operation, lasts=lasts)
            case Meaning(Verb.SERIALIZE) if not lasts:
                self._set_serialize_orders([*parse(edit.xml.encode(), "serialize")], constraints)
            case _ if _reaches_anywhere(edit):
                apply_commands(self._root, [edit])
                self._resources = self._list_resources()
            case _:
                old = {*constraints}
                apply_commands(self._root, [replace(edit, edit=None)])
                new = {*constraints}
                before, after = _index_preferences(old - new), _index_preferences(new - old)
                is_move = not lasts or bool(edit.edit and edit.edit.moves)
                for vm in sorted((before | after).keys() & self._resources.keys() - unrecorded):
                    target = after[vm].get("node") if is_move and vm in after else None
                    self._note_move(vm, before.get(vm), target, lasts=lasts)

    def _set_serialize_orders(
        self, orders: Sequence[etree._Element], constraints: etree._Element
    ) -> None:
        """The earlier Serialize orders of these VMs go, since they might close a loop."""
        for name in (each.get(end, "") for each in orders for end in ("first", "then")):
            self._forget(self._open(name), Setting(MIGRATES_AFTER, ""))
            restore(self._open(name), Setting(MIGRATES_AFTER, ""))
        for order in orders:
            constraints.append(order)
            self._note(
                self._open(order.get("then", "")), Setting(MIGRATES_AFTER, order.get("first", ""))
            )

    def _lower_stickiness(self, vm: str, value: str) -> str:
        """Returns that in words."""
        resource, setting = self._open(vm), Setting(STICKINESS, value)
        own = read_value(resource, setting)
        self._set(resource, setting, lasts=False)
        if own != value and is_outranked(resource, own):  # The record's set outranks all others.
            write_value(resource, setting, None)
            write_value(resource, setting, value, self._owner.run)
        return f"lower the {STICKINESS} of {vm} for this move"

    def _note_move(
        self, vm: str, replaced: etree._Element | None, target: str | None, *, lasts: bool
    ) -> None:
        """Record that the VM's `cli-prefer` constraint is that of a move to `target`, or no longer
        is. `replaced`: the constraint that it had. A move takes over from another operation both
        the protection, and the duty to restore the VM's own preference."""
        resource = self._open(vm)
        displaced = None if replaced is None else records.read_displaced(replaced)
        for record in records.records_of(resource):
            if record.prefers and replaced is not None and record.prefers == node_of(replaced):
                displaced = record.displaced
            records.store(resource, replace(record, prefers=None, displaced=None))
        if lasts and displaced is None:
            return  # Otherwise the preference has to be restored if the VM does not arrive.
        if target is not None:
            self._take_over(resource)
            node = self._owner.evacuates  # A rolling reboot empties one after the other.
            self._update(
                resource, partial(replace, prefers=target, displaced=displaced, evacuates=node)
            )

    def _take_over(self, resource: etree._Element) -> None:
        for record in records.records_of(resource):
            for setting in filter(_is_safeguard, record.settings):
                if record.run != self._owner.run and read_value(resource, setting) == setting.value:
                    self._set(resource, setting, lasts=False)

    def _override(self, resource: etree._Element, wanted: etree._Element, *, lasts: bool) -> None:
        name = wanted.get("id", "")
        if not lasts:
            self._take_over(resource)
        if records.find_operation(resource, name) is None:
            operations = resource.find("operations")
            if operations is None:
                operations = etree.SubElement(resource, "operations")
            inherited = {str(k): str(v) for k, v in wanted.attrib.items() if k not in OVERRIDDEN}
            created = etree.SubElement(operations, "op", inherited)
            if not lasts:
                self._note(resource, Setting(CREATED, read_options(created), operation=name))
        elif lasts and self._forget(resource, Setting(CREATED, "", operation=name)):
            self._forget(resource, Setting("timeout", "", operation=name))
        for option in OVERRIDDEN:
            if (value := wanted.get(option)) is not None:
                setting = Setting(option, value, operation=name)
                self._set(resource, setting if lasts else _place(resource, setting), lasts=lasts)
        for parameters in [*wanted]:
            if lasts:
                merge_into(require_operation(resource, name), parameters)
                continue
            setting = Setting(PARAMETERS, parameters.get("id", ""), operation=name)
            self._forget(resource, setting)
            restore(resource, setting)
            require_operation(resource, name).append(parameters)
            self._note(resource, setting)

    def _set(
        self, resource: etree._Element, setting: Setting, *, lasts: bool, unset: bool = False
    ) -> None:
        earlier = _find_recorded(resource, setting)
        is_hold = setting.name == MAINTENANCE
        if (
            is_hold
            and not lasts
            and earlier is None
            and read_value(resource, as_usual(setting)) == "true"
        ):
            return  # a colleague's maintenance, or a hold that only an old journal knows
        is_value = setting.name not in (CREATED, PARAMETERS, MIGRATES_AFTER)
        if earlier is None or read_value(resource, earlier) != earlier.value:
            before = read_value(resource, as_usual(setting))
        elif is_value:
            restore(resource, earlier)
            before = read_value(resource, as_usual(setting))
            if setting.until is not None:  # It keeps its date, or its lack of one.
                setting = replace(setting, until=earlier.until)
        else:
            before = earlier.before
        value = None if unset else setting.value
        if is_hold and lasts and earlier is not None:
            value = before  # a colleague may have written it since the release was planned
        if setting.operation is None and not dating.can_expire(before):
            setting = as_usual(setting)
        self._forget(resource, setting)
        if is_temporary := not lasts and before != setting.value:
            self._note(resource, replace(setting, before=before))
        if is_temporary and setting.is_apart:
            write_apart(resource, setting, self._owner.run)
        elif is_value:
            write_value(resource, setting, value, self._owner.run if is_temporary else None)

    def _note(self, resource: etree._Element, setting: Setting) -> None:
        self._update(resource, lambda own: replace(own, settings=(*own.settings, setting)))

    def _update(self, resource: etree._Element, change: Callable[[Record], Record]) -> None:
        own = (each for each in records.records_of(resource) if each.run == self._owner.run)
        records.store(resource, change(next(own, self._owner)))

    def _forget(self, resource: etree._Element, setting: Setting) -> Setting | None:
        """Remove it from the record that has it, and return it as it stood there."""
        for record in records.records_of(resource):
            for each in record.settings:
                if each.key == setting.key:
                    rest = tuple(other for other in record.settings if other is not each)
                    records.store(resource, replace(record, settings=rest))
                    return each
        return None

    def _take_back(self, record: Record) -> bool:
        """Restore its protection and tuning where they are as it has set them, and return whether
        it had any. Its constraint, and meta attributes that make Pacemaker act, need edits."""
        if record.resource not in self._resources or record.unreadable is not None:
            return False
        resource = self._open(record.resource)
        stored = [each for each in records.records_of(resource) if each.run == record.run]
        # An old journal has a record that the CIB has not.
        settings = stored[0].settings if stored else () if record.run else record.settings
        in_force = [each for each in settings if read_value(resource, each) == each.value]
        # An operation that somebody has made their own needs the timeout of its template.
        adopted = {each.operation for each in settings if each not in in_force}
        adopted |= {s.operation for s in settings if s.place and read_value(resource, as_usual(s))}
        adopted &= {each.operation for each in settings if each.name == CREATED}
        for setting in sorted(filter(_is_safeguard, in_force), key=lambda s: s.name == CREATED):
            if setting.operation not in adopted or setting.name not in ("timeout", CREATED):
                restore(resource, setting)
        rest = tuple(each for each in in_force if not _is_safeguard(each))
        for each in stored:
            if not _has_constraint(resource, each):  # Unrecorded, it would pass for the site's own.
                each = replace(each, prefers=None, displaced=None)
            records.store(resource, replace(each, settings=rest))
        return any(map(_is_safeguard, in_force))


def without_temporary_settings(top: etree._Element) -> etree._Element:
    """Return a copy of a resource, group or clone as it will be when its records are reverted."""
    top = deepcopy(top)
    for resource in [*top.iter(*_RESOURCES)]:
        recorded = [each for record in records.records_of(resource) for each in record.settings]
        in_force = [
            s for s in recorded if s.name != MIGRATES_AFTER and read_value(resource, s) == s.value
        ]
        for setting in sorted(in_force, key=lambda s: s.name == CREATED):
            if read_value(resource, setting) is not None:
                restore(resource, setting)
    return top


def _index_preferences(constraints: Iterable[etree._Element]) -> dict[str, etree._Element]:
    """Return the `cli-prefer` constraints among these, by resource."""
    named = ((each.get("rsc", ""), each) for each in constraints)
    return {name: each for name, each in named if each.get("id") == f"cli-prefer-{name}"}


def _has_constraint(resource: etree._Element, record: Record) -> bool:
    """Whether the constraint that the record names is still as its move has set it."""
    locations = resource.getroottree().iterfind("configuration/constraints/rsc_location")
    location = _index_preferences(locations).get(record.resource) if record.prefers else None
    return location is not None and read_constraint(location).is_move_to(record.prefers)


def _describe_restoring(record: Record) -> str:
    """A shutdown overrides the stops of all VMs, so these share one purpose."""
    operations = [each.action or each.operation for each in record.settings if each.operation]
    if operations and not any("migrate" in name for name in operations):
        return "restore the stop settings of the VMs"
    return f"restore the migration settings of {record.resource}"


def _reaches_anywhere(edit: Command) -> bool:
    """Whether the whole configuration has to be compared, which takes too long for each move."""
    return edit.meaning.verb in ELEMENT_CHANGES and edit.meaning.tag != "rsc_location"


def _is_safeguard(setting: Setting) -> bool:
    is_of_move = setting.name in (EXPIRY, STICKINESS, MIGRATES_AFTER, ALLOW_MIGRATE)
    return setting.operation is not None or is_of_move


def _find_recorded(resource: etree._Element, setting: Setting) -> Setting | None:
    """Return what a record says about the same attribute or option."""
    settings = (each for record in records.records_of(resource) for each in record.settings)
    return next((each for each in settings if each.key == setting.key), None)


def _place(resource: etree._Element, setting: Setting) -> Setting:
    """Give a migration's temporary `on-fail` a set of its own, unless the site has one with that
    option. It can then get an end date, and be told from the same value of a colleague."""
    operation = require_operation(resource, setting.operation)
    if setting.name != ON_FAIL or not operation.get("name", "").startswith("migrate"):
        return setting
    own = end_dates.list_sets(operation)
    others = [each for each in operation.iterfind("meta_attributes") if each not in own]
    has_rival = any(
        each.get("name") == ON_FAIL or "id-ref" in each.attrib
        for nvset in others
        for each in nvset.iter("meta_attributes", "nvpair")
    )
    return setting if has_rival else replace(setting, place="meta_attributes")


def _list_migrating(edits: Sequence[Command]) -> set[str]:
    """Return the VMs that these edits move, or prepare for a migration."""
    temporary = [each.meaning for each in edits if each.edit and not each.edit.lasts]
    prepared = {vm for each in temporary if each.verb in OPERATION_CHANGES for vm in each.resources}
    return prepared | moved_by(edits)
