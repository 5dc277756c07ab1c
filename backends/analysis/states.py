"""The state of a node in words. Pure."""

from __future__ import annotations

from backends.model.cluster import NodeState

_WORDS = {
    NodeState.STANDBY: "in standby",
    NodeState.MAINTENANCE: "in maintenance mode",
    NodeState.PENDING: "joining the cluster",
}
_AS_A_REASON = {
    NodeState.PENDING: "still joining the cluster",
    NodeState.UNCLEAN: "unclean, and must be fenced first",
}


def node_state_text(state: NodeState) -> str:
    """What follows `it is`: `in standby`, or `offline`."""
    return _WORDS.get(state, state.value)


def why_no_vm_starts(state: NodeState) -> str | None:
    """Why Pacemaker starts no VM on a node in this state; `None` if it does."""
    if state is NodeState.ONLINE:
        return None
    return f"it is {_AS_A_REASON.get(state) or node_state_text(state)}"
