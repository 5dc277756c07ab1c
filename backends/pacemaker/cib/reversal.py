"""The settings of a VM that make it fit to migrate, and the edits that restore them. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from backends.model.commands import cib_commands, resource_commands
from backends.model.plan import Command
from backends.model.record import ALLOW_MIGRATE
from backends.pacemaker.cib.shared import read_shared
from backends.pacemaker.xml import primitives

_PARAMETERS = "parameters: "


def list_settings(cib: bytes, vm: str) -> tuple[str, ...]:
    """List its `allow-migrate`, operations, orders, colocations and parameters for migrations, in
    a form that `are_same` can compare."""
    allowed, elements = _read(cib, vm)
    pairs = sorted(_describe(each) for each in elements.values() if each.tag == "nvpair")
    others = sorted(_describe(each) for each in elements.values() if each.tag != "nvpair")
    return (f"{ALLOW_MIGRATE}={allowed}", *others, _PARAMETERS + " ".join(pairs))


def are_same(settings: tuple[str, ...], stored: tuple[str, ...]) -> bool:
    """Compare settings with those in a journal, where earlier releases listed no parameters."""
    return stored in (settings, tuple(s for s in settings if not s.startswith(_PARAMETERS)))


def differ_in_parameters(before: tuple[str, ...], after: tuple[str, ...]) -> bool:
    return any(each.startswith(_PARAMETERS) for each in {*before} ^ {*after})


def list_reversals(before: bytes, after: bytes, vm: str) -> Iterator[Command]:
    (was_allowed, old), (is_allowed, new) = _read(before, vm), _read(after, vm)
    if was_allowed != is_allowed:
        yield resource_commands.restore_meta(vm, ALLOW_MIGRATE, was_allowed)
    for name, each in new.items():
        kind = {"op": "operation", "nvpair": "parameter"}.get(each.tag)
        what = f"{kind} {each.get('name')} of {vm}" if kind else f"constraint {name}"
        if name not in old:
            yield cib_commands.delete_element(each.tag, name, f"remove the {what}")
        elif _describe(old[name]) != _describe(each):
            xml = etree.tostring(old[name], encoding="unicode", with_tail=False)
            yield cib_commands.replace_element(xml, f"restore the {what}")


def _read(cib: bytes, vm: str) -> tuple[str | None, dict[str, etree._Element]]:
    root = read_shared(cib).root
    own = next((each for each in primitives(root) if each.get("id") == vm), None)
    if own is None:
        return None, {}
    names = {vm, *(each.get("id") for each in own.iterancestors("group", "clone"))}
    orders = root.iterfind("configuration/constraints/rsc_order")
    colocations = root.iterfind("configuration/constraints/rsc_colocation")
    needs = (each for each in (*orders, *colocations) if each.get("then", each.get("rsc")) in names)
    pair = own.find(f"meta_attributes/nvpair[@name='{ALLOW_MIGRATE}']")
    given = own.iterfind("instance_attributes/nvpair")
    parameters = (each for each in given if each.get("name", "").startswith("migrat"))
    elements = {e.get("id", ""): e for e in (*own.iterfind("operations/op"), *parameters, *needs)}
    return None if pair is None else pair.get("value"), elements


def _describe(element: etree._Element) -> str:
    return " ".join(f"{k!s}={v!s}" for each in element.iter("*") for k, v in sorted(each.items()))
