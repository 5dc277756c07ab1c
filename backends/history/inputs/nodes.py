"""The state of each node in a recorded input, as the scheduler itself determines it. Pure.

Sources: `handle_startup_fencing`, `determine_online_status` and `determine_remote_online_status` of
2.1.5; since 3.0 `in_ccm` and `crmd` are times instead of words.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from lxml import etree
from msgspec import Struct, field

from backends.model.cluster import NodeState
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.xml import number, truth

_OF_REMOTE = "ocf:pacemaker:remote"
_NOT_RUNNING = "7"


class NodeStates(Struct, frozen=True):
    """`states`: those of cluster nodes and remote nodes. Guest nodes are VMs, and not among them.

    `unfenced`: the lost nodes of a cluster without fencing. `unseen`: the nodes that the cluster
    has not seen since it was started. `leaving`: the nodes whose Pacemaker was told to stop.
    `remote`: the remote nodes. `guests`: the VMs of guest nodes, by the node's name.
    """

    states: Mapping[str, NodeState] = field(default_factory=dict)
    unfenced: frozenset[str] = frozenset()
    unseen: frozenset[str] = frozenset()
    leaving: frozenset[str] = frozenset()
    remote: frozenset[str] = frozenset()
    guests: Mapping[str, str] = field(default_factory=dict)


def node_states(configured: ResolvedConfig) -> NodeStates:
    told = {each.get("uname"): each for each in configured.root.iterfind("status/node_state")}
    guests, connections = dict(_guests(configured)), set(_connections(configured))
    states: dict[str, NodeState] = {}
    unfenced, unseen, leaving = set(), set(), set()
    for node in configured.root.iterfind("configuration/nodes/node"):
        name = node.get("uname", "")
        if node.get("type") in ("remote", "ping"):
            continue
        own = _Member(configured, name, told.get(name))
        states[name] = own.state
        unfenced |= {name} if own.is_lost_unfenced else set()
        unseen |= {name} if own.is_unseen else set()
        leaving |= {name} if own.is_leaving else set()
    for name in sorted(connections - guests.keys()):
        states[name] = _remote_state(configured, name, told.get(name))
    if not told:  # A configuration alone. In a running cluster, at least the DC has an entry.
        states, unseen = dict.fromkeys(states, NodeState.UNKNOWN), set()
    return NodeStates(
        states,
        frozenset(unfenced),
        frozenset(unseen),
        frozenset(leaving),
        frozenset(connections - guests.keys()),
        guests,
    )


class _Member(Struct, frozen=True):
    """A cluster node. `told`: its entry in the status section; `None` if there is none."""

    configured: ResolvedConfig
    name: str
    told: etree._Element | None

    @property
    def state(self) -> NodeState:
        """Without fencing, a lost node is simply offline (`determine_online_status_no_fencing`)."""
        fences = self.configured.fences is not False
        if self.is_unseen:
            return NodeState.UNCLEAN if fences else NodeState.OFFLINE
        if self.told is None:
            return NodeState.OFFLINE
        if not (self._is_member and self._is_controlled and self.told.get("join") == "member"):
            if self._is_member and self._is_controlled:
                return NodeState.PENDING
            lost = self._is_expected and not self.is_leaving
            return NodeState.UNCLEAN if lost and fences else NodeState.OFFLINE
        return _allowed(self.configured, self.name)

    @property
    def is_unseen(self) -> bool:
        """Pacemaker writes no entry for a node that it has not seen, and takes it for unclean
        unless `startup-fencing` is off."""
        if self.told is None:
            return truth(self.configured.options.get("startup-fencing")) is not False
        return False

    @property
    def is_leaving(self) -> bool:
        wanted = self.configured.nodes[self.name].attributes.get("shutdown")
        return (number(wanted) or 0) > 0

    @property
    def is_lost_unfenced(self) -> bool:
        away = not (self._is_member and self._is_controlled)
        unfenced = self.configured.fences is False
        return unfenced and away and self._is_expected and not self.is_leaving

    @property
    def _is_member(self) -> bool:
        return self.told is not None and _yes(self.told.get("in_ccm"))

    @property
    def _is_controlled(self) -> bool:
        return self.told is not None and _yes(self.told.get("crmd"))

    @property
    def _is_expected(self) -> bool:
        return self.told is not None and self.told.get("expected") == "member"


def _allowed(configured: ResolvedConfig, name: str) -> NodeState:
    """The state of a node that is online."""
    known = configured.nodes.get(name)
    attributes = known.attributes if known is not None else {}
    if truth(attributes.get("maintenance")):
        return NodeState.MAINTENANCE
    return NodeState.STANDBY if truth(attributes.get("standby")) else NodeState.ONLINE


def _yes(value: str | None) -> bool:
    """Older releases write `true` or `online`, newer ones a time, or 0 for no."""
    moment = number(value)
    return moment > 0 if moment is not None else value in ("true", "online")


def _guests(configured: ResolvedConfig) -> Iterator[tuple[str, str]]:
    for primitive in configured.primitives():
        if (name := primitive.meta().get("remote-node")) is not None:
            yield name, primitive.id


def _connections(configured: ResolvedConfig) -> Iterator[str]:
    for primitive in configured.primitives():
        if primitive.agent == _OF_REMOTE:
            yield primitive.id


def _remote_state(configured: ResolvedConfig, name: str, told: etree._Element | None) -> NodeState:
    """A remote node is online while its connection runs. If the connection has failed, the remote
    node is fenced."""
    last_results = list(_last_results(configured, name))
    newest = max(last_results, key=_in_order, default=None)
    if newest is None or newest.get("rc-code") == "0":
        # After the connection has moved, the newest operation is the stop on its former node.
        runs = any(e.get("rc-code") == "0" and e.get("operation") != "stop" for e in last_results)
        return _allowed(configured, name) if runs else NodeState.OFFLINE
    fenced = told is not None and _yes(told.get("node_fenced"))
    return NodeState.OFFLINE if fenced or configured.fences is False else NodeState.UNCLEAN


def _last_results(configured: ResolvedConfig, name: str) -> Iterator[etree._Element]:
    """The last operation of a connection on each cluster node."""
    for resource in configured.root.iterfind("status/node_state/lrm/lrm_resources/*"):
        if resource.get("id") == name:
            ended = (e for e in resource.iterfind("lrm_rsc_op") if e.get("op-status") != "-1")
            results = [each for each in ended if not _found_nothing(each)]
            yield from sorted(results, key=_in_order_of_calls)[-1:]


def _in_order(operation: etree._Element) -> tuple[int, bool]:
    """Times have whole seconds, and a connection leaves and fails to arrive within one."""
    return number(operation.get("last-rc-change")) or 0, operation.get("rc-code") != "0"


def _in_order_of_calls(operation: etree._Element) -> tuple[int, int, bool]:
    at, failed = _in_order(operation)
    return at, number(operation.get("call-id")) or 0, failed


def _found_nothing(operation: etree._Element) -> bool:
    """Whether a probe found, as it should, that the connection does not run there."""
    probe = operation.get("operation") == "monitor" and operation.get("interval", "0") == "0"
    return probe and operation.get("rc-code") == _NOT_RUNNING
