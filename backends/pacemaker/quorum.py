"""Whether a part of the cluster would have quorum: the votes that corosync counts. Pure.

Source: `corosync-quorumtool -s` of corosync 3.1. Its list has the members only. A quorum device has
the node id 0; the survivors of a failure keep its votes.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping

from msgspec import Struct

from backends.model.findings import Probe

QUORUM = Probe("quorum", "corosync-quorumtool -s")
_NEEDED = re.compile(r"^Quorum: +(\d{1,6})\b", re.MULTILINE)
_MEMBER = re.compile(r"^ +(\d{1,10}) +(\d{1,6}) +\S", re.MULTILINE)


class Votes(Struct, frozen=True):
    """`needed`: how many votes make a quorum. `by_id`: the votes of each member, by node id."""

    needed: int
    by_id: Mapping[str, int]

    @property
    def has_device(self) -> bool:
        return "0" in self.by_id

    def suffice_without(self, lost: Collection[str]) -> bool:
        """Whether the others keep quorum if the nodes with these ids fail at the same moment."""
        left = {each: votes for each, votes in self.by_id.items() if each not in lost}
        return sum(left.values()) >= self.needed


def parse_votes(text: str) -> Votes | None:
    """`None` if corosync did not tell."""
    needed = _NEEDED.search(text)
    votes = {found[1]: int(found[2]) for found in _MEMBER.finditer(text)}
    return Votes(int(needed[1]), votes) if needed and votes else None


def majority(members: Collection[str]) -> Votes:
    """One vote for each node, as corosync has it unless it is configured otherwise. Of two nodes
    one is enough (`two_node`)."""
    needed = 1 if len(members) == 2 else len(members) // 2 + 1
    return Votes(needed, dict.fromkeys(members, 1))
