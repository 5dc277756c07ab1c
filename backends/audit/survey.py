"""Asks corosync, the fencer and SBD what the scheduler does not know about the loss of a node."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.analysis.fencing import members
from backends.backend import Backend
from backends.model.audit import FenceDevice, FenceSetup, Loss
from backends.model.cluster import LOST, Cluster, NodeKind
from backends.model.findings import NO_ANSWER, Facts, Probe
from backends.model.replace import replace
from backends.model.text import all_of, with_reason
from backends.pacemaker.cib.fencing import fence_devices, fence_levels, is_sbd
from backends.pacemaker.cib.shared import read_shared
from backends.pacemaker.quorum import QUORUM, Votes, majority, parse_votes
from backends.pacemaker.sbd import SBD, Sbd, parse_sbd, uses_sbd

_DEVICE_COUNT = re.compile(r"^(\d+|No) (fence )?devices? found", re.MULTILINE)


class Survey(Struct, frozen=True):
    ids: Mapping[str, str]
    """Of corosync's members, by name."""
    votes: Votes
    fencing: FenceSetup
    sbd: Mapping[str, Sbd]
    doubts: tuple[str, ...]
    late: tuple[str, ...]
    """The answers about quorum and SBD that are missing for now."""
    remote: tuple[str, ...] = ()
    """The remote nodes that are online. They have no vote."""

    @property
    def nodes(self) -> tuple[str, ...]:
        return (*self.ids, *self.remote)

    def lose(self, *nodes: str) -> Loss:
        voters = [self.ids[name] for name in nodes if name in self.ids]
        remote = tuple(name for name in nodes if name in self.remote)
        return Loss(nodes, self.votes.suffice_without(voters), remote)

    def why_others_stop(self, loss: Loss) -> str | None:
        """Why the guests of the other nodes end too, even if these leave in good order."""
        survivors = [name for name in self.ids if name not in loss.nodes]
        if not loss.quorum:
            voteless = [name for name in survivors if self.ids[name] in self.votes.without_device]
            why = f", as the quorum device gives {all_of(voteless)} no vote" if voteless else ""
            return f"the cluster would have no quorum without {loss}{why}"
        for name in survivors if self.votes.two_node and len(survivors) < len(self.ids) else ():
            if name in self.sbd and (reason := self.sbd[name].why_reset_alone):
                return with_reason(f"the watchdog would reset {name} if {loss} failed", reason)
        return None


async def survey_nodes(backend: Backend, cluster: Cluster) -> Survey:
    """One round of probes. Most clusters need only that for corosync on one node."""
    setup, has_sbd = await run_in_thread(_read_fencing, await backend.general_configuration())
    names = members(cluster)
    probes: dict[str, set[Probe]] = defaultdict(set)
    if cluster.queried_node is not None:
        probes[cluster.queried_node].add(QUORUM)
    for name in names if has_sbd else ():
        probes[name].add(SBD)
    for device in setup.devices:
        for target, user in _questions(device, cluster):
            probes[user].add(_list_devices(target))
    facts = await backend.examine({name: tuple(each) for name, each in probes.items()})
    late = tuple(
        text
        for name, each in probes.items()
        for text in find_late(facts[name], each & {QUORUM, SBD})
    )
    return _read_survey(cluster, setup, facts, late, has_sbd=has_sbd)


def find_late(facts: Facts, probes: Iterable[Probe]) -> Iterator[str]:
    """A login that can never ask is not late."""
    names = sorted(p.name for p in probes if not facts.outputs.get(p.name, NO_ANSWER).answered)
    if names and not facts.denied:
        yield f"{facts.node} did not respond in time to these checks: {', '.join(names)}"


def _read_fencing(cib: bytes) -> tuple[FenceSetup, bool]:
    config = read_shared(cib).resolve()
    setup = FenceSetup(fence_devices(config), fence_levels(config))
    return setup, uses_sbd(config.options, (device.agent for device in setup.devices))


def _list_devices(target: str) -> Probe:
    return Probe.of(f"fencers of {target}", "stonith_admin", "--list", target)


def _list_remote(cluster: Cluster) -> tuple[str, ...]:
    return tuple(n.name for n in cluster.nodes if n.kind is NodeKind.REMOTE and n.state not in LOST)


def _questions(device: FenceDevice, cluster: Cluster) -> Iterator[tuple[str, str]]:
    """Each target, and a node whose fencer knows whether this device reaches it."""
    names = members(cluster)
    for target in (*names, *_list_remote(cluster)) if device.targets is None else ():
        if users := [name for name in names if name != target and name in device.users]:
            yield target, users[0]


def _read_survey(
    cluster: Cluster,
    setup: FenceSetup,
    facts: Mapping[str, Facts],
    late: tuple[str, ...],
    *,
    has_sbd: bool,
) -> Survey:
    names, doubts = members(cluster), []
    ids = {node.name: node.id for node in cluster.nodes if node.name in names}
    configured = [node.id for node in cluster.nodes if node.kind is NodeKind.MEMBER]
    answer = facts.get(cluster.queried_node or "", Facts("")).outputs.get(QUORUM.name, NO_ANSWER)
    votes = parse_votes(answer.stdout, configured)
    if votes is None:
        votes = replace(majority(configured), by_id=dict.fromkeys(ids.values(), 1))
        doubts.append("how corosync counts votes; assuming one per node")
    agents = [device.agent for device in setup.devices]
    answers = {name: facts[name].outputs.get(SBD.name, NO_ANSWER) for name in names if has_sbd}
    sbd = {name: state for name, each in answers.items() if (state := parse_sbd(each, agents))}
    if unchecked := [name for name in answers if name not in sbd or sbd[name].unchecked]:
        doubts.append(f"whether SBD can read its disks on {all_of(unchecked)}")
    devices = tuple(_with_answers(device, cluster, facts, sbd) for device in setup.devices)
    fencing = replace(setup, devices=devices)
    return Survey(ids, votes, fencing, sbd, tuple(doubts), late, _list_remote(cluster))


def _with_answers(
    device: FenceDevice, cluster: Cluster, facts: Mapping[str, Facts], sbd: Mapping[str, Sbd]
) -> FenceDevice:
    """The device with the targets that the fencer names, and only the users that reach it."""
    confirmed, denied = set(), set()
    for target, user in _questions(device, cluster):
        answer = facts[user].outputs.get(_list_devices(target).name, NO_ANSWER)
        if answer.ok and device.id in {line.strip().partition(":")[0] for line in answer.lines}:
            confirmed.add(target)
        elif answer.ok and _DEVICE_COUNT.search(f"{answer.stdout}\n{answer.stderr}"):
            denied.add(target)
    if device.targets is None:
        targets = frozenset((*members(cluster), *_list_remote(cluster))) - denied
        device = replace(device, targets=targets, unconfirmed=targets - confirmed)
    if is_sbd(device.agent):
        cut_off = {name for name, each in sbd.items() if each.dead and not each.has_disk_majority}
        device = replace(device, users=device.users - cut_off)
    return device
