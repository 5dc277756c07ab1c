"""What keeps a node in the cluster: corosync's links, the quorum device, and the disks of SBD.

Each of them can fail unnoticed, since the cluster runs on until the next fault.
Source: `corosync-cfgtool -s` of corosync 2.4, 3.0 and 3.1.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator

from backends.doctor.check import Check
from backends.doctor.context import CheckContext
from backends.model.cluster import NodeKind
from backends.model.findings import Doubt, Finding, Fix, Probe, State, Topic
from backends.model.impact import AT_RISK, NOW_UNKNOWN
from backends.model.text import all_of
from backends.pacemaker.quorum import QUORUM, Votes, majority, parse_votes
from backends.pacemaker.sbd import SBD, parse_sbd, uses_sbd

_LINKS, _DEVICE, _SBD = "corosync links", "quorum device", "sbd"
_LINK_STATES = Probe.of(_LINKS, "corosync-cfgtool", "-s")
_LINK = re.compile(r"^(?:LINK|RING) ID (\d+)", re.MULTILINE)
_DISCONNECTED = re.compile(r"nodeid:? +(\d+):\s+(?:disconnected|link enabled:1\s+link connected:0)")


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    if node in _members(context).values():
        yield from (QUORUM, _LINK_STATES)
        if uses_sbd(context.configuration.options, _agents(context)):
            yield SBD


def judge(context: CheckContext) -> Iterator[Finding]:
    ids = [node.id for node in context.cluster.nodes if node.kind is NodeKind.MEMBER]
    has_sbd = uses_sbd(context.configuration.options, _agents(context))
    for node_id, node in _members(context).items():
        if not context.answered(node):
            continue
        votes = parse_votes(context.output(node, QUORUM.name).stdout, ids) or majority(ids)
        yield from _judge_links(context, node)
        if votes.has_device:
            yield _judge_device(node, has_vote=node_id not in votes.without_device)
        if has_sbd:
            yield _judge_sbd(context, node, votes)


def _members(context: CheckContext) -> dict[str, str]:
    """The names of those that are online, by id."""
    members = (node for node in context.cluster.nodes if node.kind is NodeKind.MEMBER)
    return {node.id: node.name for node in members if node.name in context.nodes}


def _agents(context: CheckContext) -> set[str]:
    return {each.agent for each in context.configuration.resources.values()}


def _fault(check: str, state: State, node: str, seen: str, why: str, *fix: str) -> Finding:
    fixes = (Fix(fix),)
    return Finding(Topic.RESOURCE, check, state, seen, why, node, fixes=fixes, impact=AT_RISK)


def _judge_links(context: CheckContext, node: str) -> Iterator[Finding]:
    members, parts = _members(context), _LINK.split(context.output(node, _LINKS).stdout)
    for link, text in zip(parts[1::2], parts[2::2], strict=True):
        peers = [members[each] for each in _DISCONNECTED.findall(text) if each in members]
        peers = [peer for peer in peers if peer != node]
        if peers or "FAULTY" in text:
            seen = f"link {link}{f' to {all_of(peers)}' if peers else ''} is down"
            why = "when the last link fails, a node is fenced with all its guests"
            yield _fault(_LINKS, State.WARNING, node, seen, why, "corosync-cfgtool -n")
        else:
            yield Finding(Topic.RESOURCE, _LINKS, State.OK, f"link {link} is up", node=node)


def _judge_device(node: str, *, has_vote: bool) -> Finding:
    if has_vote:
        return Finding(Topic.RESOURCE, _DEVICE, State.OK, "it has the device's vote", node=node)
    return _fault(
        _DEVICE,
        State.WRONG,
        node,
        "the quorum device gives this node no vote",
        "when another node leaves, this one may lose quorum and stop its guests",
        "systemctl start corosync-qdevice",
        "corosync-qdevice-tool -s    # shows whether it reaches corosync-qnetd",
    )


def _judge_sbd(context: CheckContext, node: str, votes: Votes) -> Finding:
    sbd = parse_sbd(context.output(node, SBD.name), _agents(context))
    if sbd is None or sbd.unchecked:
        seen = "the disks of SBD could not be checked"
        return Finding(
            Topic.RESOURCE,
            _SBD,
            State.UNKNOWN,
            seen,
            node=node,
            doubt=Doubt.CANNOT_JUDGE,
            impact=NOW_UNKNOWN,
        )
    dumps = [f"sbd -d {shlex.quote(disk)} dump" for disk in sbd.dead]
    if votes.two_node and sbd.why_reset_alone:
        why = "if the other node left, the watchdog would reset this one with all its guests"
        fix = dumps or ["# add a quorum device or a disk for SBD, with the whole cluster stopped"]
        return _fault(_SBD, State.WRONG, node, sbd.why_reset_alone, why, *fix)
    if sbd.dead:
        state = State.WARNING if sbd.has_disk_majority else State.WRONG
        why = "without a majority of its disks, SBD on this node can fence no other"
        return _fault(_SBD, state, node, f"SBD cannot read {all_of(sbd.dead)}", why, *dumps)
    seen = f"SBD reads {all_of(sbd.disks)}" if sbd.disks else "SBD uses only the watchdog"
    return Finding(Topic.RESOURCE, _SBD, State.OK, seen, node=node)


CHECK = Check(
    Topic.RESOURCE,
    _LINKS,
    judge,
    probes,
    on_every_node=(_LINKS, _DEVICE, _SBD),
    unanswered=NOW_UNKNOWN,
)
