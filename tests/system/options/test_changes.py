"""With any options: guests that a change would stop are named before it."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from lxml import etree

from backends.analysis.states import immovable_text
from backends.analysis.stops import stopped_guests
from backends.model.cluster import Cluster
from backends.model.commands import constraint_commands, node_commands
from backends.model.errors import Refused
from backends.model.plan import Command
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.prediction import plan_evacuation
from backends.pacemaker.cib.edits import apply_commands
from support.options.clusters import Options, cluster
from support.options.comparison import question, vms_of
from support.options.recorded_cluster import RecordedCluster, Tools
from support.options.scheduled import Restless, active, changed, settled


def sent(cib: bytes, commands: Sequence[Command]) -> bytes:
    root = etree.fromstring(cib)
    apply_commands(root, commands)
    return etree.tostring(root)


async def unsaid(tools: Tools, cib: bytes, vm: str, target: str) -> str | None:
    """What differs between what is said of a change and what happens then. Raises `Restless`."""
    (home,) = active(cib, vm)
    away, back = (node_commands.standby(home, on=on) for on in (True, False))
    async with RecordedCluster(tools, cib) as backend:
        try:
            plan = await plan_evacuation(backend, home, way=EvacuationWay.STANDBY)
        except Refused:
            return None
    said = {*plan.interrupted(EvacuationWay.STANDBY)}
    happened = changed(tools, sent(cib, [away]), vms_of(cib))
    if _differ(plan.cluster, said, happened):
        return f"{away}: {said}, not {happened}"
    for before, after in (
        (away, back),
        (constraint_commands.move(vm, target), constraint_commands.clear(vm)),
    ):
        there = settled(tools, sent(cib, [before]))
        async with RecordedCluster(tools, there) as backend:
            predicted = await predict_side_effects(backend, [after])
            state = backend.cluster
        said = {*stopped_guests(state, predicted)}
        happened = changed(tools, sent(there, [after]), vms_of(cib))
        if _differ(state, said, happened):
            return f"{after}: {said}, not {happened}"
    return None


def _differ(state: Cluster, said: set[str], happened: set[str]) -> bool:
    """The scheduler does not list a guest that ends because a resource stops under it."""
    left_alone = {vm.id for vm in state.vms if immovable_text(vm)}
    return not happened <= said <= happened | left_alone


@pytest.mark.lab
async def test_whom_a_change_stops_is_said_before(
    seeds: range, tools: Tools, options: Options
) -> None:
    for seed in seeds[::2]:
        asked = question(tools, cluster(seed, options, tools.schema))
        if asked is None:
            continue
        try:
            difference = await unsaid(tools, *asked)
        except Restless:
            continue
        assert difference is None, f"cluster {seed}: {difference}"
