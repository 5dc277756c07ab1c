"""How long a guest has to shut down before its power is cut."""

from __future__ import annotations

import pytest

from backends.doctor.checks.resource import shutdown
from backends.model.findings import Finding, State
from support.doctor.cases import found, lines, make, only, resource, vm


def judged(parameters: dict[str, str], timeout: str | None = "180s") -> list[Finding]:
    operations = {"stop": {"id": "web1-stop", "timeout": timeout}} if timeout else {}
    own = resource(parameters=parameters, operations=operations)
    return list(shutdown.judge(make(vms=[(vm(), own)])))


@pytest.mark.parametrize(
    ("timeout", "state", "seconds"),
    [
        (None, State.WARNING, 15),
        ("20s", State.WARNING, 15),
        ("59", State.WARNING, 54),
        ("60", State.OK, 55),
        ("3s", State.WARNING, 0),
        ("90s", State.OK, 85),
        ("10min", State.OK, 595),
    ],
)
def test_the_guest_has_the_timeout_of_stop_less_5_s(
    timeout: str | None, state: State, seconds: int
) -> None:
    (finding,) = judged({}, timeout)
    assert (finding.check, finding.state, finding.vm) == ("timeout of stop", state, "web1")
    assert f"the guest has {seconds} s to shut down" in finding.seen
    assert bool(finding.fixes) is (state is State.WARNING)


def test_its_power_is_cut_at_once_where_force_stop_is_set() -> None:
    (finding,) = judged({"force_stop": "true"})
    assert (finding.check, finding.state) == ("force_stop", State.WARNING)


def test_a_guest_that_is_saved_needs_no_time() -> None:
    (finding,) = judged({"snapshot": "/var/lib/snapshots"}, None)
    assert finding.state is State.NOT_USED


def test_another_agent_has_rules_of_its_own() -> None:
    context = make(vms=[(vm(), resource(agent="ocf:alteeve:server"))])
    assert found(shutdown.judge, context) == []


@pytest.mark.parametrize(
    ("parameters", "seen"),
    [
        ({"shutdown_mode": "agent"}, "does nothing"),
        ({"shutdown_mode": "banana"}, "does nothing"),
        ({"CRM_shutdown_mode": "banana"}, "virsh knows"),
        ({"CRM_shutdown_mode": "agent, acpi"}, "virsh knows"),
        ({"CRM_shutdown_mode": "agent,acpi"}, None),
        ({"shutdown_mode": "agent", "CRM_shutdown_mode": "agent"}, None),
    ],
)
def test_the_agent_reads_shutdown_mode_by_another_name(
    parameters: dict[str, str], seen: str | None
) -> None:
    found = [each for each in judged(parameters) if each.check == "shutdown_mode"]
    assert [seen in each.seen for each in found if seen] == ([True] if seen else [])
    assert bool(found) is bool(seen)


def test_the_fix_sets_what_the_agent_reads() -> None:
    own = resource(parameters={"shutdown_mode": "agent"})
    finding = only(shutdown.judge, make(vms=[(vm(), own)]), "shutdown_mode")
    assert "CRM_shutdown_mode" in lines(finding)[0] and finding.fixes[0].restarts
