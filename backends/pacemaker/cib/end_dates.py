"""Sets of meta attributes with one temporary value each, and the dates at which they end. Pure.

The date is a rule, so Pacemaker itself ends the value, whatever has become of vmferry. A set is
known by its marker, since `crm configure load replace` changes all ids.
"""

from __future__ import annotations

from lxml import etree

MARKER = "vmferry-temporary"
"""Its value is the run whose record lists the set's other attribute."""
END = "#until"
"""Stands for the rule where a set is read as names and values."""


def make_set(set_id: str, name: str, value: str, run: str, until: str | None) -> etree._Element:
    """Return a set with one temporary value, which outranks the ordinary sets."""
    nvset = etree.Element("meta_attributes", id=set_id, score="INFINITY")
    etree.SubElement(nvset, "nvpair", id=f"{set_id}-{name}", name=name, value=value)
    etree.SubElement(nvset, "nvpair", id=f"{set_id}-temporary", name=MARKER, value=run)
    set_end(nvset, until)
    return nvset


def make_rule(set_id: str, until: str) -> etree._Element:
    """Return the rule of a set that applies until this time."""
    # Schemas before 4.0 demand a score, though it has no meaning here.
    rule = etree.Element("rule", id=f"{set_id}-rule", score="0")
    etree.SubElement(rule, "date_expression", id=f"{set_id}-end", operation="lt", end=until)
    return rule


def set_end(nvset: etree._Element, until: str | None) -> None:
    """Let the set apply until this time; `None`: until it is removed."""
    nvset[:] = [each for each in nvset if each.tag != "rule"]
    if until is not None:
        nvset.insert(0, make_rule(nvset.get("id", ""), until))


def read_end(nvset: etree._Element) -> str | None:
    end = nvset.find("rule/date_expression")
    return None if end is None else end.get("end")


def is_marked(nvset: etree._Element) -> bool:
    return nvset.find(f"nvpair[@name='{MARKER}']") is not None


def list_sets(parent: etree._Element) -> list[etree._Element]:
    """Return the sets of temporary values of a resource or an operation."""
    return [*filter(is_marked, parent.iterfind("meta_attributes"))]


def find_pair(parent: etree._Element, name: str) -> etree._Element | None:
    """Return the temporary value of this name, if it has a set of its own."""
    pairs = (pair for each in list_sets(parent) for pair in each.iterfind("nvpair"))
    return next((pair for pair in pairs if pair.get("name") == name), None)
