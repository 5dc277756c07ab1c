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


def make_end(rule_id: str, until: str) -> etree._Element:
    """Return the condition of a rule that holds until this time."""
    return etree.Element("date_expression", id=f"{rule_id}-end", operation="lt", end=until)


def make_set(set_id: str, name: str, value: str, run: str, until: str | None) -> etree._Element:
    """Return a set with one temporary value, which outranks the ordinary sets."""
    nvset = etree.Element("meta_attributes", id=set_id, score="INFINITY")
    if until is not None:
        # Schemas before 4.0 demand a score, though it has no meaning here.
        rule = etree.SubElement(nvset, "rule", id=f"{set_id}-rule", score="0")
        rule.append(make_end(f"{set_id}-rule", until))
    etree.SubElement(nvset, "nvpair", id=f"{set_id}-{name}", name=name, value=value)
    etree.SubElement(nvset, "nvpair", id=f"{set_id}-temporary", name=MARKER, value=run)
    return nvset


def read_run(nvset: etree._Element) -> str | None:
    """Return the run that has made this set; `None` for any other set."""
    marker = nvset.find(f"nvpair[@name='{MARKER}']")
    return None if marker is None else marker.get("value")


def read_end(nvset: etree._Element) -> str | None:
    end = nvset.find("rule/date_expression")
    return None if end is None else end.get("end")


def list_sets(parent: etree._Element) -> list[etree._Element]:
    """Return the sets of temporary values of a resource or an operation."""
    return [each for each in parent.iterfind("meta_attributes") if read_run(each) is not None]
