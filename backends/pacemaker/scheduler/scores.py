"""The scheduler's scores for a VM on each node.

Source: `crm_simulate --show-scores` of 2.1.5, 3.0.0 and 3.0.1, as XML. It has an element for each
node that was considered. If there are several for one node, the last one counts.
"""

from __future__ import annotations

import re

from lxml import etree

from backends.model.errors import BadAnswer
from backends.pacemaker.config.nvpairs import score_of
from backends.pacemaker.scheduler import moves
from backends.pacemaker.scheduler.excerpt import excerpt
from backends.pacemaker.xml import parse

_SCRIPT = moves.script(r"""
simulate -R -s | LC_ALL=C sed "/<node_weight /{/ id=\"$1/!d;}"
""")
"""Prints the scores of one resource only: those of all are megabytes in a large cluster. Its
argument is the beginning of the resource's name."""

_PLAIN = re.compile(r"[\w-]*", re.ASCII)


def request(cib: bytes, vm: str) -> tuple[tuple[str, ...], bytes]:
    """The command and its stdin. Raises `BadAnswer`."""
    part = excerpt(parse(cib, "cibadmin"), [vm], ())
    stdin = cib if part is None or part.uncertain_nodes else etree.tostring(part.root)
    plain = _PLAIN.match(vm)
    return ("sh", "-c", _SCRIPT, "vmferry", plain[0] if plain else ""), stdin


def parse_scores(answer: bytes, stderr: bytes, vm: str) -> dict[str, int]:
    """The scores by node. Raises `CommandFailed` or `BadAnswer`."""
    found: dict[str, int] = {}
    for root in moves.documents(answer, stderr):
        for weight in root.iterfind("allocations/node_weight"):
            score, node = score_of(weight.get("score", "")), weight.get("node")
            if score is not None and node is not None and weight.get("id") == vm:
                found[node] = score
        return found
    raise BadAnswer("crm_simulate gave no scores")
