"""With any options: guests that a failed migration would stop are named in its plan."""

from __future__ import annotations

import re

import pytest

from backends.model.plan import Plan
from backends.model.replace import replace
from support.options.clusters import Options, cluster
from support.options.comparison import question, vms_of
from support.options.recorded_cluster import RecordedCluster, Tools
from support.options.scheduled import Restless, active, failed

STOPPING = re.compile(r"\b(stop|fence|reboot|restart|power)")


def named(plan: Plan, vm: str) -> bool:
    """Whether the plan says that this guest may be stopped, or will be."""
    said = (warning for warning in plan.warnings if STOPPING.search(warning))
    return vm in plan.verdict.reboots or any(re.search(rf"\b{vm}\b", text) for text in said)


@pytest.mark.lab
async def test_the_plan_names_who_is_stopped_by_a_failure(
    seeds: range, tools: Tools, options: Options
) -> None:
    for seed in seeds:
        asked = question(tools, cluster(seed, options, tools.schema))
        if asked is None:
            continue
        cib, vm, target = asked
        async with RecordedCluster(tools, cib) as backend:
            plan, moved = await backend.plan([vm], target), backend.cluster.vm(vm)
            stopped_too = await backend.stopped_by_failures(plan)
            plan = replace(plan, warnings=(*plan.warnings, *stopped_too))
        if not plan.verdict.kind.is_live or moved is None:
            continue
        running = [name for name in vms_of(cib) if active(cib, name)]
        ends = (("migrate_to", moved.node), ("migrate_from", target), ("stop", moved.node))
        for operation, node in ends:
            fails = f"{vm}_{operation}_0@{node}"
            try:
                stopped = failed(tools, cib, vm, target, fails, running)
            except Restless:
                continue
            unsaid = {name for name in stopped if not named(plan, name)}
            assert not unsaid, f"cluster {seed}: {fails} stops {unsaid}; said: {plan.warnings}"
