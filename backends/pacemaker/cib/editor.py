"""Turns edits of constraints and resources into one conditional write. Pure.

What is set for a while goes into a `Record` in the same write. Whoever sets something takes it over
from the record of any other operation, together with the value from before.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable, Sequence
from copy import deepcopy
from functools import partial

from lxml import etree

from backends.model.commands import cib_commands, constraint_commands
from backends.model.effects import meta_changed_by, moved_by
from backends.model.errors import BadAnswer
from backends.model.meaning import ELEMENT_CHANGES, OPERATION_CHANGES, Meaning, Verb
from backends.model.plan import Command
from backends.model.record import (
    ALLOW_MIGRATE,
    CREATED,
    MAINTENANCE,
    PARAMETERS,
    TURN,
    Record,
    Setting,
)
from backends.model.replace import replace
from backends.pacemaker.cib import patches, records
from backends.pacemaker.cib.edits import apply_commands, merge_into
from backends.pacemaker.cib.group_moves import list_group_moves
from backends.pacemaker.cib.locations import node_of
from backends.pacemaker.cib.move_bans import lift_move_bans, update_move_bans
from backends.pacemaker.cib.stickiness import STICKINESS, choose_lowered
from backends.pacemaker.xml import parse

_RESOURCES = ("primitive", "group", "clone", "master", "bundle")
_OVERRIDDEN = ("on-fail", "timeout")
EXPIRY = "failure-timeout"


class Editor:
    """A copy of the CIB, which each write changes. `owner`: an empty record of the operation.
    Raises `BadAnswer`."""

    def __init__(self, cib: bytes, owner: Record) -> None:
        self._root = parse(cib, "cibadmin")
        self.epoch = int(self._root.get("epoch", "0"))
        self._owner = owner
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
        constraints = self._root.find("configuration/constraints")
        if constraints is None or (configuration := constraints.getparent()) is None:
            raise BadAnswer("the CIB has no constraints section")
        old, self._before = [*constraints.iterchildren("*")], {}
        whole = deepcopy(configuration) if any(map(_reaches_anywhere, edits)) else None
        of_groups = [move for edit in edits for move in list_group_moves(self._root, edit)]
        edits = [*edits, *of_groups]
        taken_back = [*taken_back]
        ended = {record.resource for record in taken_back if record.unreadable is None}
        bans = lift_move_bans(self._root, ended)
        try:
            for edit in edits:
                bans += update_move_bans(self._root, edit)
                self._apply(edit, constraints, {*unrecorded})
            stuck = choose_lowered(self._root, moved_by(edits) - {*unrecorded})
            lowered = [self._lower_stickiness(vm, value) for vm, value in stuck.items()]
        except ValueError as error:
            raise BadAnswer(str(error)) from error
        purposes = [*(edit.purpose for edit in edits), *bans, *lowered]
        for name in meta_changed_by(followed_by):
            if name in self._resources and self._tidy(name):
                purposes.append(f"move the meta attributes of {name} out of vmferry's record")
        for record in taken_back:
            if self._take_back(record):
                purposes.append(_describe_restoring(record))
        if whole is not None:
            changes = [*patches.find_changes(whole, configuration, patches.path_of(configuration))]
        else:
            changes = [*patches.compare_children(old, constraints, patches.path_of(constraints))]
            for name, before in sorted(self._before.items()):
                after = self._resources[name]
                for member in [*before.iterchildren(*_RESOURCES)]:  # It has its own changes.
                    before.replace(member, deepcopy(self._resources[member.get("id", "")]))
                changes += patches.find_changes(before, after, patches.path_of(after))
        if not changes:
            return None
        purpose = "; ".join(dict.fromkeys(purposes)) or "remove the record of an operation"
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
            records.tidy(self._resources[name])
        return self._resources[name]

    def _tidy(self, name: str) -> bool:
        """Tidy the resource, and return whether that changes it."""
        before = etree.tostring(self._resources[name])
        return etree.tostring(self._open(name)) != before

    def _apply(self, edit: Command, constraints: etree._Element, unrecorded: set[str]) -> None:
        lasts, cause = (edit.edit.lasts, edit.edit.cause) if edit.edit else (True, None)
        match edit.meaning:
            case Meaning(Verb.SET_META, [name], settings=[(key, str(value))]):
                self._set(self._open(name), Setting(key, value, cause=cause), lasts=lasts)
            case Meaning(Verb.SET_META, [name], settings=[(key, _)]):
                self._set(self._open(name), Setting(key, ""), lasts=True, unset=True)
            case Meaning(verb) if verb in OPERATION_CHANGES:
                wanted = parse(edit.xml.encode(), "set_operation")
                for operation in wanted.iter("op"):
                    self._override(self._open(wanted.get("id", "")), operation, lasts=lasts)
            case Meaning(Verb.SERIALIZE) if not lasts:
                self._set_turns([*parse(edit.xml.encode(), "take_turns")], constraints)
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

    def _set_turns(self, orders: Sequence[etree._Element], constraints: etree._Element) -> None:
        """The earlier turns of these VMs go, since they might close a loop."""
        for name in (each.get(end, "") for each in orders for end in ("first", "then")):
            self._forget(self._open(name), Setting(TURN, ""))
            _restore(self._open(name), Setting(TURN, ""))
        for order in orders:
            constraints.append(order)
            self._note(self._open(order.get("then", "")), Setting(TURN, order.get("first", "")))

    def _lower_stickiness(self, vm: str, value: str) -> str:
        """Returns that in words."""
        self._set(self._open(vm), Setting(STICKINESS, value), lasts=False)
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
                if record.run != self._owner.run and _read(resource, setting) == setting.value:
                    self._set(resource, setting, lasts=False)

    def _override(self, resource: etree._Element, wanted: etree._Element, *, lasts: bool) -> None:
        name = wanted.get("id", "")
        if not lasts:
            self._take_over(resource)
        if records.find_operation(resource, name) is None:
            operations = resource.find("operations")
            if operations is None:
                operations = etree.SubElement(resource, "operations")
            inherited = {str(k): str(v) for k, v in wanted.attrib.items() if k not in _OVERRIDDEN}
            created = etree.SubElement(operations, "op", inherited)
            if not lasts:
                self._note(resource, Setting(CREATED, _options(created), operation=name))
        elif lasts and self._forget(resource, Setting(CREATED, "", operation=name)):
            self._forget(resource, Setting("timeout", "", operation=name))
        for option in _OVERRIDDEN:
            if (value := wanted.get(option)) is not None:
                self._set(resource, Setting(option, value, operation=name), lasts=lasts)
        for parameters in [*wanted]:
            if lasts:
                merge_into(_require_operation(resource, name), parameters)
                continue
            setting = Setting(PARAMETERS, parameters.get("id", ""), operation=name)
            self._forget(resource, setting)
            _restore(resource, setting)
            _require_operation(resource, name).append(parameters)
            self._note(resource, setting)

    def _set(
        self, resource: etree._Element, setting: Setting, *, lasts: bool, unset: bool = False
    ) -> None:
        now, earlier = _read(resource, setting), _find_recorded(resource, setting)
        is_in_force = earlier is not None and earlier.value == now
        before = earlier.before if earlier is not None and is_in_force else now
        value = None if unset else setting.value
        if setting.name == MAINTENANCE:
            if lasts and earlier is not None:
                value = before  # a colleague may have written it since the release was planned
            elif not lasts and earlier is None and now == "true":
                return  # a colleague's maintenance, or a hold that only an old journal knows
        is_value = setting.name not in (CREATED, PARAMETERS, TURN)
        if is_value and is_in_force:
            _write(resource, setting, before)
        self._forget(resource, setting)
        if is_temporary := not lasts and before != setting.value:
            self._note(resource, replace(setting, before=before))
        if is_value:
            _write(resource, setting, value, self._owner.run if is_temporary else None)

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
        in_force = [each for each in settings if _read(resource, each) == each.value]
        # An operation that somebody has made their own needs the timeout of its template.
        adopted = {each.operation for each in settings if each not in in_force}
        adopted &= {each.operation for each in settings if each.name == CREATED}
        for setting in sorted(filter(_is_safeguard, in_force), key=lambda s: s.name == CREATED):
            if setting.operation not in adopted or setting.name not in ("timeout", CREATED):
                _restore(resource, setting)
        rest = tuple(each for each in in_force if not _is_safeguard(each))
        for each in stored:
            if not _outlasts_operation(resource, each):
                each = replace(each, prefers=None, displaced=None)
            records.store(resource, replace(each, settings=rest))
        return any(map(_is_safeguard, in_force))


def without_temporary_settings(top: etree._Element) -> etree._Element:
    """Return a copy of a resource, group or clone as it will be when its records are reverted."""
    top = deepcopy(top)
    for resource in [*top.iter(*_RESOURCES)]:
        recorded = [each for record in records.records_of(resource) for each in record.settings]
        in_force = [s for s in recorded if s.name != TURN and _read(resource, s) == s.value]
        for setting in sorted(in_force, key=lambda s: s.name == CREATED):
            if _read(resource, setting) is not None:
                _restore(resource, setting)
    return top


def _index_preferences(constraints: Iterable[etree._Element]) -> dict[str, etree._Element]:
    """Return the `cli-prefer` constraints among these, by resource."""
    named = ((each.get("rsc", ""), each) for each in constraints)
    return {name: each for name, each in named if each.get("id") == f"cli-prefer-{name}"}


def _outlasts_operation(resource: etree._Element, record: Record) -> bool:
    """Whether the record has to stay with the constraint of its move, so that anybody can finish
    the evacuation, or restore the VM's own preference."""
    if not (record.prefers and (record.evacuates or record.displaced)):
        return False
    locations = resource.getroottree().iterfind("configuration/constraints/rsc_location")
    preference = _index_preferences(locations).get(record.resource)
    return preference is not None and node_of(preference) == record.prefers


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
    is_of_move = setting.name in (EXPIRY, STICKINESS, TURN, ALLOW_MIGRATE)
    return setting.operation is not None or is_of_move


def _find_recorded(resource: etree._Element, setting: Setting) -> Setting | None:
    """Return what a record says about the same attribute or option."""
    settings = (each for record in records.records_of(resource) for each in record.settings)
    return next((each for each in settings if each.key == setting.key), None)


def _require_operation(resource: etree._Element, name: str | None) -> etree._Element:
    if (operation := records.find_operation(resource, name)) is None:
        raise ValueError(f"the CIB has no operation {name}")
    return operation


def _find_pair(resource: etree._Element, name: str) -> etree._Element | None:
    sets = (each for each in resource.iterfind("meta_attributes") if each.find("rule") is None)
    pairs = (pair for each in sets for pair in each.iterfind("nvpair"))
    return next((pair for pair in pairs if pair.get("name") == name), None)


def _find_turn(resource: etree._Element) -> etree._Element | None:
    orders = resource.getroottree().iterfind("configuration/constraints/rsc_order")
    name = constraint_commands.turn_id(resource.get("id", ""))
    return next((each for each in orders if each.get("id") == name), None)


def _options(operation: etree._Element) -> str:
    """Those that a move does not override."""
    kept = (each for each in operation.attrib.items() if each[0] not in ("id", *_OVERRIDDEN))
    return format_options((str(key), str(value)) for key, value in kept)


def format_options(options: Iterable[tuple[str, str]]) -> str:
    return shlex.join(f"{key}={value}" for key, value in sorted(options))


def _read(resource: etree._Element, setting: Setting) -> str | None:
    """Its present value."""
    if setting.name == TURN:
        order = _find_turn(resource)
        return None if order is None else order.get("first")
    if setting.operation is None:
        pair = _find_pair(resource, setting.name)
        return None if pair is None else pair.get("value")
    if (operation := records.find_operation(resource, setting.operation)) is None:
        return None
    if setting.name == PARAMETERS:
        return setting.value if any(each.get("id") == setting.value for each in operation) else None
    return _options(operation) if setting.name == CREATED else operation.get(setting.name)


def _write(
    resource: etree._Element, setting: Setting, value: str | None, run: str | None = None
) -> None:
    if setting.operation is not None:
        options = _require_operation(resource, setting.operation).attrib
        if value is None:
            options.pop(setting.name, "")
        else:
            options[setting.name] = value
    elif (pair := _find_pair(resource, setting.name)) is None:
        if value is not None:
            records.add_meta(resource, setting.name, value, run)
    elif value is None:
        _remove(pair)
    else:
        pair.set("value", value)


def _restore(resource: etree._Element, setting: Setting) -> None:
    if setting.name == PARAMETERS:
        operation = _require_operation(resource, setting.operation)
        operation[:] = [each for each in operation if each.get("id") != setting.value]
    elif setting.name == TURN:
        if (order := _find_turn(resource)) is not None:
            _remove(order)
    elif setting.name == CREATED:
        operation = _require_operation(resource, setting.operation)
        if len(operation) == 0 and not any(map(operation.get, _OVERRIDDEN)):
            _remove(operation)
    else:
        _write(resource, setting, setting.before)


def _remove(element: etree._Element) -> None:
    """An empty `operations`, or an empty set of vmferry's, goes with it."""
    if (parent := element.getparent()) is not None:
        parent.remove(element)
        is_own = parent.tag == "operations" or parent.get("id", "").startswith(records.PREFIX)
        if is_own and len(parent) == 0:
            _remove(parent)
