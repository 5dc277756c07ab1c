"""The settings of a VM that make it fit to migrate, and the edits that restore them. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from backends.model import commands
from backends.model.plan import Command
from backends.pacemaker.xml import parse, primitives

ALLOW_MIGRATE = "allow-migrate"


def list_settings(cib: bytes, vm: str) -> tuple[str, ...]:
    """Its `allow-migrate`, operations, orders and colocations, in a form that can be compared."""
    allowed, elements = _read(cib, vm)
    return (f"{ALLOW_MIGRATE}={allowed}", *sorted(map(_describe, elements.values())))


def list_reversals(before: bytes, after: bytes, vm: str) -> Iterator[Command]:
    (was_allowed, old), (is_allowed, new) = _read(before, vm), _read(after, vm)
    if was_allowed != is_allowed:
        yield commands.restore_meta(vm, ALLOW_MIGRATE, was_allowed)
    for name, each in new.items():
        what = f"operation {each.get('name')} of {vm}" if each.tag == "op" else f"constraint {name}"
        if name not in old:
            yield commands.delete_element(each.tag, name, f"remove the {what}")
        elif _describe(old[name]) != _describe(each):
            xml = etree.tostring(old[name], encoding="unicode", with_tail=False)
            yield commands.replace_element(xml, f"restore the {what}")


def _read(cib: bytes, vm: str) -> tuple[str | None, dict[str, etree._Element]]:
    root = parse(cib, "cibadmin")
    own = next((each for each in primitives(root) if each.get("id") == vm), None)
    if own is None:
        return None, {}
    names = {vm, *(each.get("id") for each in own.iterancestors("group", "clone"))}
    orders = root.iterfind("configuration/constraints/rsc_order")
    colocations = root.iterfind("configuration/constraints/rsc_colocation")
    needs = (each for each in (*orders, *colocations) if each.get("then", each.get("rsc")) in names)
    pair = own.find(f"meta_attributes/nvpair[@name='{ALLOW_MIGRATE}']")
    elements = {each.get("id", ""): each for each in (*own.iterfind("operations/op"), *needs)}
    return None if pair is None else pair.get("value"), elements


def _describe(element: etree._Element) -> str:
    return " ".join(f"{k!s}={v!s}" for each in element.iter("*") for k, v in sorted(each.items()))
