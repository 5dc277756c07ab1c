"""How often an operation waits for its cluster. Each of these is a round trip or more."""

from __future__ import annotations

from collections import Counter

import pytest

from backends.audit.impact import audit_moves
from backends.doctor import examine as doctor
from backends.model.audit import PlannedMoves
from backends.model.commands.constraint_commands import move
from backends.operations.checks import measurements
from backends.operations.planning.proposal import Context
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.move.proposal import propose_move
from backends.pacemaker.quorum import QUORUM
from support.workflow_helpers import confirm_and_run, written

QUESTIONS = ("refresh", "predict", "simulate_states", "examine")


@pytest.mark.parametrize(
    ("propose", "arguments", "most"),
    [
        (propose_move, (["web1"], "bravo"), (4, 1, 2, 3, 2)),
        (propose_evacuation, ("charlie",), (11, 4, 6, 7, 8)),
    ],
)
async def test_the_counts_after_enter_do_not_grow(backend, journal, propose, arguments, most):
    proposal = await propose(Context(backend, journal), *arguments)
    counts = Counter()

    def count(name, ask):
        def counted(*given):
            counts[name] += 1
            return ask(*given)

        setattr(backend, name, counted)

    backend.catch_up = backend.refresh  # not counted: a live cluster reads only after a change
    for name in QUESTIONS:
        count(name, getattr(backend, name))
    await confirm_and_run(proposal)
    counts["writes"] = len(written(backend))
    assert counts <= Counter(dict(zip((*QUESTIONS, "writes"), most, strict=True)))


async def test_an_evacuation_asks_the_scheduler_before_the_doctor_has_ended(
    backend, journal, monkeypatch
):
    steps = []
    simulate_states, examine = backend.simulate_states, doctor.examine

    def simulate_noted(*given):
        steps.append("scheduler")
        return simulate_states(*given)

    async def examine_noted(*given):
        report = await examine(*given)
        steps.append("report")
        return report

    backend.simulate_states = simulate_noted
    monkeypatch.setattr(doctor, "examine", examine_noted)
    await propose_evacuation(Context(backend, journal), "charlie")
    assert steps[:2] == ["scheduler", "report"]


async def test_the_audit_of_a_plan_asks_for_the_quorum_once(backend):
    asked, examine = [], backend.examine

    def counted(probes):
        asked.extend(probe for some in probes.values() for probe in some)
        return examine(probes)

    backend.examine = counted
    await audit_moves(backend, PlannedMoves({"web1": "bravo"}, (move("web1", "bravo"),)))
    assert asked.count(QUORUM) == 1


async def test_sampling_ahead_parses_nothing(backend, monkeypatch):
    """It covers each VM with each node, of which a plan needs only one."""
    parsed = []
    monkeypatch.setattr(measurements, "_parse_domstats", lambda text: parsed.append(text) or {})
    await measurements.sample_guests(backend, [vm for vm in backend.cluster.vms if vm.node])
    assert not parsed
