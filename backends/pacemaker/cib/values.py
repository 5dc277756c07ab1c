"""Reads, writes and restores the values that a `Record` lists, wherever they stand. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterable

from lxml import etree

from backends.model.commands import constraint_commands
from backends.model.record import CREATED, MIGRATES_AFTER, ON_FAIL, PARAMETERS, Setting
from backends.model.replace import replace
from backends.pacemaker.cib import end_dates, records

OVERRIDDEN = (ON_FAIL, "timeout")
"""The options of an operation that vmferry sets for a while."""


def format_options(options: Iterable[tuple[str, str]]) -> str:
    return shlex.join(f"{key}={value}" for key, value in sorted(options))


def read_options(operation: etree._Element) -> str:
    """Return the options of an operation that a move does not override."""
    kept = (each for each in operation.attrib.items() if each[0] not in ("id", *OVERRIDDEN))
    return format_options((str(key), str(value)) for key, value in kept)


def read_value(resource: etree._Element, setting: Setting) -> str | None:
    """Return its present value, whatever its end date."""
    if setting.name == MIGRATES_AFTER:
        order = _find_serialize_order(resource)
        return None if order is None else order.get("first")
    if setting.operation is None:
        parent: etree._Element | None = resource
    elif (parent := records.find_operation(resource, setting.operation)) is None:
        return None
    assert parent is not None
    if setting.is_apart:
        nvset = end_dates.find_set(parent, setting.name)
        return None if nvset is None else end_dates.read_pairs(nvset)[setting.name]
    if setting.operation is None:
        pair = _find_pair(resource, setting.name)
        return None if pair is None else pair.get("value")
    if setting.name == PARAMETERS:
        return setting.value if any(each.get("id") == setting.value for each in parent) else None
    return read_options(parent) if setting.name == CREATED else parent.get(setting.name)


def write_value(
    resource: etree._Element, setting: Setting, value: str | None, run: str | None = None
) -> None:
    """Write a value in the usual place. A new meta attribute goes into the record of `run`."""
    if setting.operation is not None:
        options = require_operation(resource, setting.operation).attrib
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


def write_apart(resource: etree._Element, setting: Setting, run: str) -> None:
    """Write a temporary value in a set of its own, in place of the usual one, which would
    override it."""
    write_value(resource, setting, None)
    name = f"{records.PREFIX}{setting.operation or resource.get('id')}-{run}-set-{setting.name}"
    nvset = end_dates.make_set(name, setting.name, setting.value, run, setting.until)
    if setting.operation is None and not _has_rival(resource, setting.name):
        nvset.set("score", end_dates.YIELDING)
    _find_parent(resource, setting).append(nvset)
    if setting.operation is None:  # No tool looks for an operation's option in its sets.
        end_dates.move_to_holder(resource, nvset.findall("nvpair")[0])


def _has_rival(resource: etree._Element, name: str) -> bool:
    """Whether a further set of the resource or its template may have this meta attribute."""
    templates = resource.getroottree().iterfind("configuration/resources/template")
    parents = (resource, *(t for t in templates if t.get("id") == resource.get("template")))
    sets = (s for each in parents for s in each.iterfind("meta_attributes"))
    others = (each for s in sets if not end_dates.is_marked(s) for each in s.iter("*"))
    return any(each.get("name") == name or "id-ref" in each.attrib for each in others)


def set_end(resource: etree._Element, setting: Setting, until: str | None) -> None:
    """Change the end date of a value that has a set of its own."""
    if (nvset := end_dates.find_set(_find_parent(resource, setting), setting.name)) is not None:
        end_dates.set_end(nvset, until)


def restore(resource: etree._Element, setting: Setting) -> None:
    """Bring back what there was before the setting."""
    if setting.name == PARAMETERS:
        operation = require_operation(resource, setting.operation)
        operation[:] = [each for each in operation if each.get("id") != setting.value]
    elif setting.name == MIGRATES_AFTER:
        if (order := _find_serialize_order(resource)) is not None:
            _remove(order)
    elif setting.name == CREATED:
        operation = require_operation(resource, setting.operation)
        if len(operation) == 0 and not any(map(operation.get, OVERRIDDEN)):
            _remove(operation)
    elif setting.is_apart:
        parent = _find_parent(resource, setting)
        if (nvset := end_dates.find_set(parent, setting.name)) is not None:
            end_dates.remove_set(parent, nvset)
        if read_value(resource, as_usual(setting)) is None:  # Otherwise a colleague has set it.
            write_value(resource, setting, setting.before)
    else:
        write_value(resource, setting, setting.before)


def as_usual(setting: Setting) -> Setting:
    """Return the setting as it would be without a set of its own."""
    return replace(setting, place=None, until=None)


def require_operation(resource: etree._Element, name: str | None) -> etree._Element:
    if (operation := records.find_operation(resource, name)) is None:
        raise ValueError(f"the CIB has no operation {name}")
    return operation


def _find_parent(resource: etree._Element, setting: Setting) -> etree._Element:
    return resource if setting.operation is None else require_operation(resource, setting.operation)


def _find_pair(resource: etree._Element, name: str) -> etree._Element | None:
    sets = (each for each in resource.iterfind("meta_attributes") if each.find("rule") is None)
    pairs = (pair for each in sets for pair in each.iterfind("nvpair"))
    return next((pair for pair in pairs if pair.get("name") == name), None)


def _find_serialize_order(resource: etree._Element) -> etree._Element | None:
    orders = resource.getroottree().iterfind("configuration/constraints/rsc_order")
    name = constraint_commands.serialize_order_id(resource.get("id", ""))
    return next((each for each in orders if each.get("id") == name), None)


def _remove(element: etree._Element) -> None:
    """An empty `operations`, or an empty set of vmferry's, goes with it."""
    if (parent := element.getparent()) is not None:
        parent.remove(element)
        is_own = parent.tag == "operations" or parent.get("id", "").startswith(records.PREFIX)
        if is_own and len(parent) == 0:
            _remove(parent)
