"""Makes a copy of a CIB that the tools of another Pacemaker release can read. Pure.

Tools that are older than a CIB show healthy nodes as unclean, or refuse it (since 2.1.8).
"""

from __future__ import annotations

import re

from lxml import etree

from backends.pacemaker.releases import release_of
from backends.pacemaker.xml import number, parse

_FEATURE_SET = re.compile(rb"""\scrm_feature_set=["'](\d[\d.]{0,15})""")
_SCHEMA = re.compile(rb"""\svalidate-with=["']pacemaker-(\d[\d.]{0,15})""")
_SUCCESSORS = {"pacemaker-0.7": "pacemaker-1.0", "pacemaker-1.1": "pacemaker-1.2"}
"""Pacemaker 3 no longer knows these names."""
_FIRST_WITH_TIMES = (3, 18)
"""From this feature set on, a node's membership is a time and not a word."""
_WORDS = {"in_ccm": ("false", "true"), "crmd": ("offline", "online")}


def _version(pattern: re.Pattern[bytes], cib: bytes) -> tuple[int, ...]:
    found = pattern.search(cib)
    return tuple(map(int, re.findall(rb"\d+", found[1]))) if found else ()


def is_newer(cib: bytes, empty_cib: bytes) -> bool:
    """`empty_cib`: one that the tools have made."""
    return any(_version(each, cib) > _version(each, empty_cib) for each in (_FEATURE_SET, _SCHEMA))


def lowered(cib: bytes, empty_cib: bytes) -> bytes:
    """Return the CIB as the tools that made `empty_cib` can read it. Raises `BadAnswer`."""
    schema = _version(_SCHEMA, cib)
    if schema >= (1, 2) and not is_newer(cib, empty_cib):
        return cib
    root, own = parse(cib, "the report"), parse(empty_cib, "cibadmin")
    name = root.get("validate-with", "")
    is_known = (0, 7) <= schema <= _version(_SCHEMA, empty_cib)
    root.set("validate-with", _SUCCESSORS.get(name, name) if is_known else "none")
    if _version(_FEATURE_SET, cib) > _version(_FEATURE_SET, empty_cib):
        root.set("crm_feature_set", own.get("crm_feature_set", ""))
        _rename_fencing_option(root, release_of(own).options_of_fencing[0])
    if _version(_FEATURE_SET, empty_cib) < _FIRST_WITH_TIMES:
        for state in root.iterfind("status/node_state"):
            for attribute, (no, yes) in _WORDS.items():
                if (since := number(state.get(attribute))) is not None:
                    state.set(attribute, yes if since else no)
    return etree.tostring(root)


def _rename_fencing_option(root: etree._Element, known_name: str) -> None:
    """`fencing-enabled` counts before `stonith-enabled`, but older tools would ignore it."""
    pairs = root.findall("configuration/crm_config/cluster_property_set/nvpair")
    if any(pair.get("name") == "fencing-enabled" for pair in pairs):
        names = {"stonith-enabled": "overridden", "fencing-enabled": known_name}
        for pair in pairs:
            if (name := pair.get("name")) in names:
                pair.set("name", names[name])
