"""With any options: a loss that is written into the CIB has the effects of `--node-fail`."""

from __future__ import annotations

import pytest

from backends.model.audit import Loss, PlannedMoves
from backends.pacemaker.scheduler import losses
from support.options.clusters import Options, cluster
from support.options.comparison import question
from support.options.recorded_cluster import Tools
from support.options.scheduled import active
from support.pacemaker.actions import parse_actions

INJECTED = """
crm_simulate -p "$@" --save-input /tmp/lost >/dev/null &&
  crm_simulate -x /tmp/lost -R --output-as=xml
"""
"""In two runs: with `--node-fail`, the XML of Pacemaker 3.0.0 has no actions."""


@pytest.mark.short
@pytest.mark.lab
def test_the_scheduler_responds_as_to_its_own_option(
    tools: Tools, options: Options, seeds: range
) -> None:
    compared = 0
    for seed in seeds[::5]:
        if (asked := question(tools, cluster(seed, options, tools.schema))) is None:
            continue
        cib, vm, other = asked
        (home,) = active(cib, vm)
        loss = Loss((home, other)[: 1 + seed % 2], quorum=seed % 3 > 0)
        failing = (f"--node-fail={node}" for node in loss.nodes)
        words = ("sh", "-c", INJECTED, "sh", f"--quorum={int(loss.quorum)}")
        theirs = parse_actions(tools.ask((*words, *failing), cib).stdout)
        for planned in (False, True):
            stdin = losses.prepare(cib, PlannedMoves({}, ()) if planned else None)
            ran = tools.ask(losses.argv([loss], planned=planned), stdin)
            ours = losses.parse(ran.stdout, ran.stderr, [loss], planned=planned)
            assert ours[loss] == theirs, (seed, planned)
        compared += len(theirs)
    assert compared
