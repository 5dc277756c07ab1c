"""Distinguish the inputs of the cluster from those of a node that was cut off from it. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from backends.history.inputs.transition import TransitionInput
from backends.model.cluster import NodeState

GONE = frozenset({NodeState.OFFLINE, NodeState.UNCLEAN})
NEAR_S = 60.0
"""The other nodes notice within this time that a node is missing."""
_CLOCKS_DIFFER_S = 5.0
WENT_ON_ALONE = "it continued alone, without quorum"


def of_the_cluster(inputs: Sequence[TransitionInput]) -> list[TransitionInput]:
    """Leave out the inputs of nodes that were cut off. Such a node is its own DC and considers the
    others lost, while the nodes with quorum knew that it was gone."""
    return [each for each in inputs if each.quorum is not False or not is_cut_off(each, inputs)]


def went_on_alone(node: str, at: float, fenced: float, inputs: Sequence[TransitionInput]) -> bool:
    """Whether a node that the others had lost made decisions of its own at about that time. Then it
    was alive, but cut off. If none of its inputs is left, this cannot be known.

    A node that boots is alone too, so an input proves nothing if it was written after the node was
    `fenced`, or by a Pacemaker that had never seen the others. Nor does one from before the node
    last had quorum.
    """
    quorate = (each for each in inputs if each.quorum and each.nodes.get(node) not in (None, *GONE))
    joined = max((each.at for each in quorate if each.at < at), default=0.0)
    alone = (each for each in inputs if each.dc == node and each.quorum is False)
    alone = (each for each in alone if each.at > joined - _CLOCKS_DIFFER_S)
    near = (each for each in alone if abs(each.at - at) <= NEAR_S and each.at < fenced)
    return any(each.nodes.keys() - each.node_states.unseen - {node} for each in near)


def is_cut_off(each: TransitionInput, inputs: Sequence[TransitionInput]) -> bool:
    """Whether the nodes with quorum considered the DC of this input gone."""
    return any(other.nodes.get(each.dc or "") in GONE for other in _others(each, inputs))


def _others(each: TransitionInput, inputs: Sequence[TransitionInput]) -> Iterator[TransitionInput]:
    """The last input of another DC with quorum before this one, and the next one soon after it."""
    with_quorum = [i for i in inputs if i.quorum and i.dc != each.dc]
    yield from [other for other in with_quorum if other.at <= each.at][-1:]
    yield from [other for other in with_quorum if each.at < other.at <= each.at + NEAR_S][:1]
