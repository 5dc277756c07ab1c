"""The history of the simulated cluster, in the same form as that of a real one."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence

from backends.aio.threads import run_in_thread
from backends.clusters.simulated import cib
from backends.clusters.simulated.node_logs import printed
from backends.clusters.simulated.snapshot import SnapshotBuilder
from backends.clusters.simulated.state import State
from backends.clusters.simulated.world import World
from backends.history.inputs import fencings
from backends.history.inputs.pe_files import PeFile
from backends.history.record import ClusterHistory, Moment
from backends.model.cluster import Cluster, LibvirtStatus, Migration
from backends.model.errors import BadAnswer, Unreachable, VmferryError
from backends.model.logs import LogRequest
from backends.model.plan import Action, Command, Prediction
from backends.model.replace import replace
from backends.model.timeline import Entry
from backends.pacemaker.cib.parser import VMResource


class SimulatedHistory(ClusterHistory):
    """The transition inputs of a simulated cluster, except those of nodes without power."""

    def __init__(self, world: World) -> None:
        super().__init__()
        self._world = world

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(self._world.state.hosts)

    async def open(self) -> None:
        """There is nothing to connect to."""

    async def close(self) -> None:
        """There is nothing to close."""

    async def list_files(self, node: str) -> tuple[PeFile, ...]:
        self._reach(node)
        return tuple(file for file in self._world.decisions.kept if file.node == node)

    def _reach(self, node: str) -> None:
        if not self._world.state.hosts[node].alive:
            raise Unreachable("no route to host", where=node)

    async def texts(
        self, node: str, files: Sequence[PeFile]
    ) -> Mapping[PeFile, bytes | VmferryError]:
        kept = self._world.decisions.kept
        found: dict[PeFile, bytes | VmferryError] = {}
        for file in files:
            state = kept.get(file)
            gone = BadAnswer(f"{file.name} of {node} is gone")
            found[file] = await _text(state) if state is not None else gone
        return found

    async def current(self) -> tuple[bytes, float]:
        state = self._world.state
        return await _text(state.kept()), state.now

    async def fencings(self) -> tuple[Entry, ...]:
        return tuple(
            fencings.entry(f.at, f.node, "reboot", f.by, "pacemaker-controld", f.by)
            for f in self._world.state.fenced
        )

    async def domains(self, vms: Sequence[VMResource]) -> Mapping[str, str]:
        guests = self._world.state.guests
        return {vm.id: guests[vm.id].domain for vm in vms if vm.id in guests}

    async def read_log(self, node: str, request: LogRequest) -> Sequence[str]:
        self._reach(node)
        own = (each for each in self._world.state.logs.after(0) if each.node == node)
        return [line for each in own if (line := printed(each, 0.0, request))]

    async def cluster(self, moment: Moment) -> Cluster:
        return as_recorded(SnapshotBuilder().paint(self._then(moment).state))

    async def predict(
        self, moment: Moment, vms: Sequence[str], nodes: Sequence[str]
    ) -> Mapping[str, Prediction]:
        then = self._then(moment)
        return {node: then.predict(vms, node) for node in nodes}

    async def simulate(
        self, moment: Moment, commands: Sequence[Command], in_time: str | None = None
    ) -> tuple[Action, ...]:
        then = self._then(moment, decided=False)
        if in_time is not None:
            then.end_copy_well(in_time)
        return then.simulate([each.argv for each in commands])

    async def scores(self, moment: Moment, vm: str) -> Mapping[str, int]:
        return self._then(moment).scores(vm)

    def _then(self, moment: Moment, *, decided: bool = True) -> World:
        """The world at that moment. `decided`: whether its scheduler has already made its decision.

        Raises `BadAnswer` if the transition input is no longer kept.
        """
        file = moment.decision.file
        state = self._world.decisions.kept.get(file) if file is not None else self._world.state
        if state is None:
            raise BadAnswer(f"{moment.decision.name} is gone")
        return _world_of(state, moment.at, decided=decided)


async def _text(state: State) -> bytes:
    return await run_in_thread(cib.cib, state)


def _world_of(state: State, at: float, *, decided: bool) -> World:
    then = state.kept()
    then.random = random.Random(0)
    waited_s, then.now = at - then.now, at
    for guest in then.guests.values():
        if guest.activity is not None:
            guest.activity.left_s -= waited_s
    return World(then, decided=decided)


def as_recorded(cluster: Cluster) -> Cluster:
    """Remove what only libvirt reports, because no history records it."""
    nodes = tuple(
        replace(
            node,
            cpus=None,
            cpu_percent=None,
            memory_bytes=None,
            memory_used_bytes=None,
            hypervisor=LibvirtStatus(),
        )
        for node in cluster.nodes
    )
    vms = tuple(
        replace(vm, domain=None, vcpus=None, memory_bytes=None, cpu_percent=None)
        for vm in cluster.vms
    )
    migrations = tuple(
        Migration(m.vm, m.source, m.target, m.phase, elapsed_s=m.elapsed_s, deadline_s=m.deadline_s)
        for m in cluster.migrations
    )
    return replace(
        cluster, nodes=nodes, vms=vms, migrations=migrations, stale=(), queried_node=None
    )
