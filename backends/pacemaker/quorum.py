"""Whether a part of the cluster would have quorum: the votes that corosync counts. Pure.

Sources: votequorum(5) and `corosync-quorumtool -s` of corosync 3.1. Its list has the members only.
Each node counts the votes of a quorum device only if its own daemon casts them (`A,V`). The row
with the id 0 shows just the view of the node that was asked.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping

from msgspec import Struct

from backends.model.findings import Probe

QUORUM = Probe(
    "quorum",
    "corosync-quorumtool -s; corosync-cmapctl -g quorum.auto_tie_breaker_node 2>/dev/null; true",
)
_FIELD = re.compile(r"^(Quorum|Expected votes): +(\d{1,6})\b", re.MULTILINE)
_FLAGS = re.compile(r"^Flags: +(.*)", re.MULTILINE)
_MEMBER = re.compile(r"^ *([1-9]\d{0,9}) +(\d{1,6}) +(?:(NR|N?A,N?V),?\w* +)?\S", re.MULTILINE)
_DEVICE = re.compile(r"^ +0 +(\d{1,6}) +\S*(?: ?\(votes (\d{1,6})\))?", re.MULTILINE)
_TIE_BREAKER = re.compile(r"auto_tie_breaker_node \(str\) = *(.*)")


class Votes(Struct, frozen=True):
    """`needed`: how many votes make a quorum. `by_id`: the votes of each member, by node id."""

    needed: int
    by_id: Mapping[str, int]
    expected: int = 0
    device_votes: int = 0
    without_device: frozenset[str] = frozenset()
    """The ids of the nodes to which the quorum device gives no vote."""
    two_node: bool = False
    wait_for_all: bool = False
    tie_breaker: str | None = None
    """The id of the node with which exactly half of the votes suffice."""

    @property
    def has_device(self) -> bool:
        return self.device_votes > 0

    def suffice_without(self, lost: Collection[str]) -> bool:
        """Whether each other node keeps quorum if those with these ids fail at the same moment."""
        survivors = self.by_id.keys() - set(lost)
        total = sum(self.by_id[each] for each in survivors)
        if survivors.isdisjoint(self.without_device):
            total += self.device_votes
        wins_tie = 2 * total == self.expected and self.tie_breaker in survivors
        return total >= self.needed or wins_tie


def parse_votes(text: str, configured: Collection[str] = ()) -> Votes | None:
    """`None` if corosync did not tell. `configured`: the ids of all nodes, members or not."""
    fields, members = dict(_FIELD.findall(text)), _MEMBER.findall(text)
    if "Quorum" not in fields or not members:
        return None
    flags = "".join(_FLAGS.findall(text)).split()
    by_id = {node_id: int(votes) for node_id, votes, _ in members}
    expected, device = int(fields.get("Expected votes", 0)), _DEVICE.search(text)
    if device is not None:
        device_votes = int(device[2] or device[1]) or 1
    elif configured and by_id.keys() >= set(configured):
        device_votes = max(0, expected - sum(by_id.values()))  # its daemon runs on no node
    else:
        device_votes = 0
    return Votes(
        int(fields["Quorum"]),
        by_id,
        expected,
        device_votes,
        frozenset(node_id for node_id, _, state in members if device_votes and state != "A,V"),
        two_node="2Node" in flags,
        wait_for_all="WaitForAll" in flags,
        tie_breaker=_tie_breaker(text, by_id) if "AutoTieBreaker" in flags else None,
    )


def _tie_breaker(text: str, members: Collection[str]) -> str | None:
    """corosync chooses among the current members (`get_lowest_node_id`), also from a list."""
    listed = "".join(_TIE_BREAKER.findall(text)).split() or ["lowest"]
    ordered = sorted(members, key=int)
    named = {"lowest": ordered[:1], "highest": ordered[-1:]}.get(listed[0], listed)
    return next((each for each in named if each in members), None)


def majority(members: Collection[str]) -> Votes:
    """One vote for each node, as corosync has it unless it is configured otherwise. Of two nodes
    one is enough (`two_node`)."""
    two_node = len(members) == 2
    needed = 1 if two_node else len(members) // 2 + 1
    return Votes(needed, dict.fromkeys(members, 1), len(members), two_node=two_node)
