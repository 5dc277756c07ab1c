"""What holds for every check: no fault and no silence drops out of a verdict."""

import pytest

from backends.doctor.check import Check
from backends.doctor.checks.network import transport
from backends.doctor.examine import judge
from backends.doctor.registry import CHECKS
from backends.model.errors import BadAnswer
from backends.model.findings import Finding, MigrationPath, ProbeResult, State, Topic
from backends.model.impact import Effect, Impact
from support.doctor.cases import make


@pytest.mark.parametrize("state", [State.WRONG, State.WARNING, State.UNKNOWN])
def test_a_problem_cannot_be_built_without_its_impact(state):
    with pytest.raises(TypeError, match="does not state its impact"):
        Finding(Topic.STORAGE, "new", state, "broken")


@pytest.mark.parametrize(
    "scope",
    [
        {"node": "bravo.example"},
        {"paths": (MigrationPath("alpha", "peer"),)},
        {"concerns": ("r0",)},
    ],
)
def test_a_name_that_is_not_resolved_means_all(scope):
    fault = Finding(
        Topic.STORAGE, "new", State.WRONG, "broken", impact=Impact(Effect.HARMS), **scope
    )
    (finding,) = judge(make(), [Check(Topic.STORAGE, "new", lambda _: [fault])]).findings
    assert finding.affects("web1", "alpha", "bravo")


def test_an_answer_that_cannot_be_parsed_is_not_checked():
    def parse(_):
        raise BadAnswer("a new format")

    (finding,) = judge(make(), [Check(Topic.STORAGE, "new", parse)]).unchecked.findings
    assert finding.affects("web1", "alpha", "bravo")


@pytest.mark.parametrize(
    "check",
    [each for each in CHECKS if list(each.probes(make(), "bravo"))],
    ids=lambda each: each.name,
)
def test_a_node_whose_probes_are_all_late_is_neither_fine_nor_faulty(check):
    late = {probe.name: ProbeResult() for each in CHECKS for probe in each.probes(make(), "bravo")}
    states = {f.state for f in judge(make({"bravo": late}), [check]).findings if f.node == "bravo"}
    assert State.UNKNOWN in states and State.WRONG not in states


@pytest.mark.parametrize(("local", "state"), [("", State.WRONG), (ProbeResult(), State.UNKNOWN)])
def test_a_silent_port_is_a_firewall_only_if_the_node_is_quick(local, state):
    context = make({"alpha": {"migration port bravo": ProbeResult(), "capabilities": local}})
    ports = (each for each in transport.judge(context) if each.check == "migration ports")
    assert [each.state for each in ports if each.node == "alpha"] == [state]
