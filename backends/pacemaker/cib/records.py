"""How a `Record` stands in the CIB: as a set of meta attributes of its resource. Pure.

Pacemaker ignores meta attributes that it does not know, so writing them causes no action.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping

from lxml import etree

from backends.model.record import Record, Setting

PREFIX = "vmferry-"
RUN = f"{PREFIX}run"
_SET = f"{PREFIX}set-"
_FIELDS = {"by": f"{PREFIX}by", "since": f"{PREFIX}since", "prefers": f"{PREFIX}prefers"}
_DETAILS = {"before": "before", "operation": "op", "cause": "for"}


def read_records(root: etree._Element) -> tuple[Record, ...]:
    """All records in a CIB."""
    pairs = root.iterfind(f"configuration/resources//meta_attributes/nvpair[@name='{RUN}']")
    sets = (pair.getparent() for pair in pairs)
    return tuple(_read(each) for each in sets if each is not None)


def records_of(resource: etree._Element) -> list[Record]:
    return [_read(each) for each in resource.iterfind("meta_attributes") if _run_of(each)]


def _run_of(nvset: etree._Element) -> str | None:
    pair = nvset.find(f"nvpair[@name='{RUN}']")
    return None if pair is None else pair.get("value")


def _read(nvset: etree._Element) -> Record:
    said = {pair.get("name", ""): pair.get("value", "") for pair in nvset.iterfind("nvpair")}
    resource = nvset.getparent()
    return parse_record("" if resource is None else resource.get("id", ""), said)


def parse_record(resource: str, said: Mapping[str, str]) -> Record:
    """`said`: the meta attributes in its set."""
    settings = (_parse_setting(text) for name, text in said.items() if name.startswith(_SET))
    return Record(
        resource,
        said[RUN],
        said.get(_FIELDS["by"], "somebody"),
        said.get(_FIELDS["since"], ""),
        tuple(filter(None, settings)),
        said.get(_FIELDS["prefers"]),
    )


def _parse_setting(text: str) -> Setting | None:
    """`None` if somebody has damaged it."""
    try:
        (name, value), *rest = (word.split("=", 1) for word in shlex.split(text))
        details = dict(rest)
    except ValueError:
        return None
    return Setting(name, value, **{field: details.get(word) for field, word in _DETAILS.items()})


def _format_setting(setting: Setting) -> str:
    """Such as `timeout=240s before=120s op=web1-migrate_to`."""
    details = ((word, getattr(setting, field)) for field, word in _DETAILS.items())
    pairs = ((setting.name, setting.value), *details)
    return " ".join(f"{key}={shlex.quote(value)}" for key, value in pairs if value is not None)


def find_set(resource: etree._Element, run: str) -> etree._Element:
    """The set of this operation's record, which is added if it is missing. Meta attributes that
    the resource lacks are set in it, and its score puts them before those of other sets."""
    name = f"{PREFIX}{resource.get('id')}-{run}"
    for nvset in resource.iterfind("meta_attributes"):
        if nvset.get("id") == name:
            return nvset
    return etree.SubElement(resource, "meta_attributes", id=name, score="INFINITY")


def add_pair(nvset: etree._Element, name: str, value: str) -> None:
    identity = f"{nvset.get('id')}-{name.removeprefix(PREFIX)}"
    etree.SubElement(nvset, "nvpair", id=identity, name=name, value=value)


def store(resource: etree._Element, record: Record) -> None:
    """Write the record, or remove it if it describes nothing. What others have added to its set
    stays."""
    nvset = find_set(resource, record.run)
    for pair in nvset.findall("nvpair"):
        if pair.get("name", "").startswith(PREFIX):
            nvset.remove(pair)
    for name, value in _pairs(record) if record.settings or record.prefers else ():
        add_pair(nvset, name, value)
    if len(nvset) == 0:
        resource.remove(nvset)


def _pairs(record: Record) -> Iterator[tuple[str, str]]:
    yield RUN, record.run
    for field, name in _FIELDS.items():
        if value := getattr(record, field):
            yield name, value
    for number, text in enumerate(sorted(map(_format_setting, record.settings)), start=1):
        yield f"{_SET}{number}", text
