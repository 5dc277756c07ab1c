"""Copies of a CIB that Pacemaker's tools read as they would have at an earlier time. Pure.

crm_simulate takes the time from the CIB's `execution-date`. crm_mon always uses the machine's
clock, so its copy has no rules with dates, and its operations are as old as they were then.
"""

from __future__ import annotations

import re

from lxml import etree

from backends.pacemaker.config.rules import Situation, in_time
from backends.pacemaker.dates import Clock
from backends.pacemaker.releases import release_of
from backends.pacemaker.xml import number, parse

_DATE = re.compile(rb"""\sexecution-date=["'](\d{0,11})["']""")
_ON_TIME = re.compile(
    rb"<date_expression|failure-timeout|reconnect_interval|shutdown-lock-limit|node-pending-timeout"
)
_TIMES = {
    "lrm_rsc_op": ("last-rc-change",),
    "lrm_resource": ("shutdown-lock",),
    "node_state": ("in_ccm",),
}
"""By element of the status, the attributes that the scheduler compares with its clock."""
_LONG_AGO = "1970-01-02 00:00:00Z"


def date_of(cib: bytes) -> int | None:
    """Return the time at which crm_simulate evaluates this CIB, if it names one."""
    found = _DATE.search(cib)
    return number(found[1].decode()) if found else None


def dated(cib: bytes, at: float) -> bytes:
    """Return the copy for crm_simulate."""
    return _DATE.sub(b"", cib, 1).replace(b"<cib", b'<cib execution-date="%d"' % at, 1)


def depends_on_time(cib: bytes) -> bool:
    return _ON_TIME.search(cib) is not None


def shifted(cib: bytes, then: Clock, by_s: int) -> bytes:
    """Return the copy for a crm_mon that runs `by_s` seconds later. Raises `BadAnswer`."""
    root = parse(cib, "a recorded input")
    situation = Situation(release_of(root), then)
    for date in list(root.iter("date_expression")):
        if (holds := in_time(date, situation)) is not None:
            operation, limit = ("gt", "start") if holds else ("lt", "end")
            name = date.get("id", "")
            date.clear()
            date.attrib.update({"id": name, "operation": operation, limit: _LONG_AGO})
    for element in root.iterfind("status//*"):
        is_failure = element.get("name", "").startswith("last-failure-")
        for name in ("value",) if is_failure else _TIMES.get(element.tag, ()):
            if at := number(element.get(name)):
                element.set(name, str(at + by_s))
    return etree.tostring(root)


def depends_on_zone(cib: bytes, at: float) -> bool:
    """Return whether a rule's result at that time differs between time zones."""
    root = parse(cib, "a recorded input")
    situation = Situation(release_of(root), Clock(at))
    return any(in_time(date, situation) is None for date in root.iter("date_expression"))
