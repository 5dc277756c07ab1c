"""Patches of the CIB in the format 2 of `crm_diff`, which `cibadmin --patch` takes. Pure.

A patch that names only its target version, the next epoch, is refused as a whole if the
configuration has changed since, and accepted if only the status has (2.1.5 to 3.0.3). A version
needs all three of its numbers from 3.0.2 on.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from copy import deepcopy

from lxml import etree

from backends.pacemaker.xml import parse


def find_changes(old: etree._Element, new: etree._Element, path: str) -> Iterator[etree._Element]:
    """The changes that turn `old` into `new`, which stands at this path."""
    if (options := _options(new)) != _options(old):
        change = _change("modify", path)
        etree.SubElement(etree.SubElement(change, "change-result"), new.tag, options)
        yield change
    yield from compare_children([*old.iterchildren("*")], new, path)


def compare_children(
    old: Sequence[etree._Element], parent: etree._Element, path: str
) -> Iterator[etree._Element]:
    """The changes that turn `old` into the children of `parent`."""
    before = {_step(each): each for each in old}
    after = {_step(each): each for each in parent.iterchildren("*")}
    yield from (_change("delete", f"{path}/{step}") for step in before if step not in after)
    for step, child in after.items():
        if step not in before:
            change = _change("create", path)
            change.set("position", str(parent.index(child)))
            change.append(deepcopy(child))
            change[0].tail = None
            yield change
        elif before[step] is not child:
            yield from find_changes(before[step], child, f"{path}/{step}")


def path_of(element: etree._Element) -> str:
    return "".join(f"/{_step(each)}" for each in reversed([element, *element.iterancestors()]))


def _options(element: etree._Element) -> dict[str, str]:
    return {str(key): str(value) for key, value in element.attrib.items()}


def _step(element: etree._Element) -> str:
    name = element.get("id")
    return element.tag if name is None else f"{element.tag}[@id='{name}']"


def _change(operation: str, path: str) -> etree._Element:
    return etree.Element("change", operation=operation, path=path)


def format_patch(changes: Iterable[etree._Element], admin_epoch: int, epoch: int) -> str:
    """Format a patch that applies only to the configuration with these epochs."""
    patch = etree.Element("diff", format="2")
    target = {"admin_epoch": str(admin_epoch), "epoch": str(epoch + 1), "num_updates": "0"}
    etree.SubElement(etree.SubElement(patch, "version"), "target", target)
    patch.extend(changes)
    return etree.tostring(patch, encoding="unicode").replace("'", "&apos;")  # for the shell


def apply_patch(cib: etree._Element, text: str) -> None:
    """Apply a patch to this copy of a CIB, whatever its epoch. Raises `ValueError`."""
    for change in parse(text.encode(), "the patch").iterfind("change"):
        path, operation = change.get("path", ""), change.get("operation")
        element = cib.find(f".{path.removeprefix('/cib')}")
        if element is None:
            if operation != "delete":
                raise ValueError(f"the CIB has no {path}")
        elif operation == "create":
            element.insert(int(change.get("position", "0")), change[0])
        elif operation == "modify":
            element.attrib.clear()
            element.attrib.update(change[0][0].attrib)
        elif (parent := element.getparent()) is not None:
            parent.remove(element)
