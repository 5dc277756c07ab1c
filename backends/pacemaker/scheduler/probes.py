"""Leaves the probes that have found nothing out of a CIB. Pure.

Each node has probed each resource, so these are most of a large CIB, and two thirds of the
scheduler's work. Without them it would only want to probe again, which an option prevents.
"""

from __future__ import annotations

from collections.abc import Iterable

from lxml import etree

from backends.pacemaker.cib.activity import activities
from backends.pacemaker.xml import parse

_NO_PROBES = (
    '<cluster_property_set id="vmferry-probed" score="INFINITY">'
    '<nvpair id="vmferry-probed-all" name="enable-startup-probes" value="false"/>'
    "</cluster_property_set>"
)
_UNCERTAIN = (
    "configuration/resources//bundle"
    " | configuration//nvpair[@name='remote-node' or @name='enable-startup-probes']"
    " | configuration/resources//*[@provider='pacemaker' and @type='remote']"
    " | status//lrm_rsc_op[@op-status!='0']"
    " | status/node_state[not(@join='member' and @expected='member')]"
)
_HISTORIES = "lrm/lrm_resources/lrm_resource"
_FOUND_NOTHING = "lrm_rsc_op[@operation='monitor'][@interval='0'][@rc-code='7']"


def without_empty_probes(cib: bytes) -> bytes:
    """For questions about moves. The CIB stays whole if a probe may be due. Raises `BadAnswer`."""
    root = parse(cib, "cibadmin")
    options = root.find("configuration/crm_config")
    if options is None or root.xpath(_UNCERTAIN) or not _is_all_probed(root):
        return cib
    primitives = root.iterfind("configuration/resources/primitive[@class='ocf']")
    running = {name for name, each in activities(root).items() if each.is_clean and each.nodes}
    histories = root.findall(f"status/node_state/{_HISTORIES}")
    # A later probe tells the scheduler how an earlier migration has ended.
    migrated = (each for each in histories if each.find("*[@operation='migrate_to']") is not None)
    plain = (_ids(primitives) & running) - _ids(migrated)
    for each in histories:
        is_empty = len(each) == 1 and each.find(_FOUND_NOTHING) is not None
        if is_empty and each.get("id") in plain and (parent := each.getparent()) is not None:
            parent.remove(each)
    options.insert(0, etree.fromstring(_NO_PROBES))
    return etree.tostring(root)


def _is_all_probed(root: etree._Element) -> bool:
    resources = _ids(root.iterfind("configuration/resources//primitive"))
    known = {
        state.get("id"): _ids(state.iterfind(f"{_HISTORIES}[lrm_rsc_op]"))
        for state in root.iterfind("status/node_state")
    }
    nodes = root.iterfind("configuration/nodes/node")
    return all(resources <= known.get(node.get("id"), set()) for node in nodes)


def _ids(elements: Iterable[etree._Element]) -> set[str]:
    return {each.get("id", "") for each in elements}
