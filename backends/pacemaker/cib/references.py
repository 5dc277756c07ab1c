"""What refers to a primitive, and has to go before it can be deleted. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from copy import deepcopy

from lxml import etree
from msgspec import Struct

from backends.model.commands import cib_commands, constraint_commands
from backends.model.errors import Refused
from backends.model.plan import Command
from backends.pacemaker.cib.shared import read_shared
from backends.pacemaker.xml import primitives

_NAMING = ("rsc", "with-rsc", "first", "then")


class Removal(Struct, frozen=True):
    detachments: tuple[Command, ...]
    """They remove all references but that of `constraint_commands.end_probes`."""
    deletions: tuple[Command, ...]
    dependents: tuple[str, ...]
    has_begun: bool
    """Whether Pacemaker no longer probes for it."""


def plan_removal(cib: bytes, name: str) -> Removal:
    """A group or a tag that would be empty goes too. Raises `Refused` and `BadAnswer`."""
    shared = read_shared(cib)
    root = deepcopy(shared.root)  # `_detach` changes it
    unprobed = constraint_commands.unprobed_id(name)
    gone = _find_outermost(root, name)
    ids = {each.get("id", "") for each in gone.iter("*")} - {""}
    _require_unshared(root, gone, ids)
    dependents = shared.dependents.get(name, ())
    tags = root.findall("configuration/tags/tag")
    of_tags = [edit for tag in tags for edit in _detach(tag, ids, name)]
    ids |= {tag.get("id", "") for tag in tags if tag.find("obj_ref") is None}
    constraints = {each.get("id"): each for each in root.iterfind("configuration/constraints/*")}
    has_begun = constraints.pop(unprobed, None) is not None
    own = cib_commands.delete_element(gone.tag, gone.get("id", ""), f"delete the resource {name}")
    return Removal(
        (*(edit for each in constraints.values() for edit in _detach(each, ids, name)), *of_tags),
        (constraint_commands.delete_constraint(unprobed), own),
        dependents,
        has_begun,
    )


def _find_outermost(root: etree._Element, name: str) -> etree._Element:
    own = next((each for each in primitives(root) if each.get("id") == name), None)
    if own is None:
        raise Refused(f"{name} is not in the configuration")
    for above in own.iterancestors("clone", "master", "bundle"):
        raise Refused(f"{name} is part of the {above.tag} {above.get('id')}")
    return next((g for g in own.iterancestors("group") if len(g.findall("primitive")) == 1), own)


def _require_unshared(root: etree._Element, gone: etree._Element, ids: Collection[str]) -> None:
    for attribute in ("id-ref", "reference"):
        for each in root.iterfind(f"configuration//*[@{attribute}]"):
            if each.get(attribute) in ids and gone not in each.iterancestors():
                user = next(filter(None, (e.get("id") for e in each.iterancestors())), each.tag)
                raise Refused(f"{user} refers to {each.get(attribute)}", fix="change that first")


def _detach(element: etree._Element, ids: Collection[str], name: str) -> Iterator[Command]:
    """Of a constraint or a tag, which is changed. Sets keep their other members."""
    identity, kind = element.get("id", ""), "tag" if element.tag == "tag" else "constraint"
    members = [*element.iter("resource_ref", "obj_ref")]
    leaving = [each for each in members if each.get("id") in ids]
    for each in leaving:
        if (parent := each.getparent()) is not None:
            parent.remove(each)
            if parent is not element and parent.find("resource_ref") is None:
                element.remove(parent)
    fewest = 2 if element.tag in ("rsc_order", "rsc_colocation") else 1
    if leaving and len(members) - len(leaving) >= fewest:
        xml = etree.tostring(element, encoding="unicode", with_tail=False)
        yield cib_commands.replace_element(xml, f"take {name} out of the {kind} {identity}")
    elif leaving or any(element.get(attribute) in ids for attribute in _NAMING):
        yield cib_commands.delete_element(element.tag, identity, f"remove the {kind} {identity}")
