"""Sets of meta attributes with one temporary value each, and the dates at which they end. Pure.

The date is a rule, so Pacemaker itself ends the value, whatever has become of vmferry. A set is
known by its marker, since `crm configure load replace` changes all ids.

crmsh and `crm_resource` overwrite any meta attribute of the wanted name, even under a rule that has
expired. So a resource's set only refers to its value. That stands in a *holder*: a set of another
kind in the same resource, whose rule never applies. Format 4 had the value in the set itself.
"""

from __future__ import annotations

from itertools import count

from lxml import etree

MARKER = "vmferry-temporary"
"""Its value is the run whose record lists the set's other attribute. In a holder it is 0."""
END = "#until"
"""Stands for the rule where a set is read as names and values."""
NEVER = "1970-01-01T00:00:00Z"
"""The end date of a holder."""
YIELDING = "-1"
"""The score of a set that gives way to a value which a colleague sets."""


def make_set(set_id: str, name: str, value: str, run: str, until: str | None) -> etree._Element:
    """Return a set with one temporary value, which outranks the ordinary sets."""
    nvset = etree.Element("meta_attributes", id=set_id, score="INFINITY")
    etree.SubElement(nvset, "nvpair", id=f"{set_id}-{name}", name=name, value=value)
    etree.SubElement(nvset, "nvpair", id=f"{set_id}-temporary", name=MARKER, value=run)
    set_end(nvset, until)
    return nvset


def move_to_holder(resource: etree._Element, pair: etree._Element) -> None:
    """Replace a pair with a reference to it."""
    # crmsh rejects a parameter that the agent does not know, and only a primitive has utilization.
    tag = "utilization" if resource.tag == "primitive" else "instance_attributes"
    if tag == "utilization" and resource.find(tag) is None:
        _add_marked_set(resource, tag)  # pcs writes into the first set, so that needs no rule.
    holder = _add_marked_set(resource, tag)
    holder.set("score", YIELDING)  # By this, `crm configure edit` tells it from the other sets.
    holder.insert(0, make_rule(holder.get("id", ""), NEVER))
    pair.set("id", f"{holder.get('id')}-{pair.get('name')}")
    pair.addnext(etree.Element("nvpair", {"id-ref": pair.get("id", "")}))
    holder.append(pair)


def _add_marked_set(resource: etree._Element, tag: str) -> etree._Element:
    """Add a set with the id that crmsh gives it. Its text form has a reference but not the id of
    its target, so with any other id `crm configure load replace` would fail."""
    first, taken = f"{resource.get('id')}-{tag}", {each.get("id") for each in resource.iter("*")}
    names = (f"{first}-{n - 1}" if n else first for n in count(len(resource.findall(tag))))
    name = next(each for each in names if each not in taken)
    nvset = etree.SubElement(resource, tag, id=name)
    etree.SubElement(nvset, "nvpair", id=f"{name}-{MARKER}", name=MARKER, value="0")
    return nvset


def find_held(nvset: etree._Element) -> etree._Element | None:
    """Return the pair in a holder to which this set refers."""
    references = {each.get("id-ref") for each in nvset.iterfind("nvpair[@id-ref]")}
    pairs = nvset.iterfind(f"../*/nvpair[@name='{MARKER}']/../nvpair[@id]") if references else ()
    return next((pair for pair in pairs if pair.get("id") in references), None)


def remove_holders(top: etree._Element) -> None:
    """Put the values of all sets in this element back in place of their references."""
    for reference in top.findall(".//nvpair[@id-ref]"):
        nvset, resource, *_ = reference.iterancestors()
        if (pair := find_held(nvset)) is None or pair.get("id") != reference.get("id-ref"):
            continue
        resource.remove(next(pair.iterancestors()))
        nvset.replace(reference, pair)
        pair.set("id", f"{nvset.get('id')}-{pair.get('name')}")
        markers = resource.findall(f"utilization/nvpair[@name='{MARKER}']")
        if len(markers) == 1 and (first := next(markers[0].iterancestors())).find("rule") is None:
            first.remove(markers[0])
            if len(first) == 0:  # Otherwise a colleague has written into it.
                resource.remove(first)


def remove_set(parent: etree._Element, nvset: etree._Element) -> None:
    """Remove a set with its holder."""
    remove_holders(nvset)
    parent.remove(nvset)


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


def read_pairs(nvset: etree._Element) -> dict[str, str]:
    """Return the names and values of a set, with the one in its holder."""
    pairs = (*nvset.iterfind("nvpair[@name]"), find_held(nvset))
    return {pair.get("name", ""): pair.get("value", "") for pair in pairs if pair is not None}


def is_marked(nvset: etree._Element) -> bool:
    return nvset.find(f"nvpair[@name='{MARKER}']") is not None


def list_sets(parent: etree._Element) -> list[etree._Element]:
    """Return the sets of temporary values of a resource or an operation."""
    return [*filter(is_marked, parent.iterfind("meta_attributes"))]


def find_set(parent: etree._Element, name: str) -> etree._Element | None:
    """Return the set of the temporary value with this name."""
    return next((each for each in list_sets(parent) if name in read_pairs(each)), None)
