"""Names, host UUIDs and clocks."""

from __future__ import annotations

import subprocess

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.doctor.checks.network.hosts import further_probes, judge, probes, resolved
from backends.doctor.context import CheckContext
from backends.doctor.probes import HOSTNAME
from backends.model.findings import ProbeResult, State
from backends.model.impact import AT_RISK, HARMLESS, Effect
from backends.model.replace import replace
from support.doctor.cases import Text, found, lines, make, only, resource, vm

NAMES = "#alpha\n10.0.0.1  STREAM alpha\n10.0.0.1  DGRAM\n#bravo\n10.0.0.2  STREAM bravo\n"


def uuid(text: str) -> str:
    return f"<capabilities><host><uuid>{text}</uuid></host></capabilities>"


def answers(own: str, **changed: Text) -> dict[str, Text]:
    good: dict[str, Text] = {
        "names": NAMES,
        "hostname": f"{own}\n",
        "clock": "1000.5\n",
        "capabilities": uuid(own),
    }
    return {**good, **changed}


def pair(alpha: dict[str, Text], bravo: dict[str, Text]) -> CheckContext:
    return make({"alpha": alpha, "bravo": bravo}, answered_at=1000.5)


def test_healthy_names() -> None:
    context = pair(answers("alpha"), answers("bravo"))
    assert {state for state, _, _ in found(judge, context)} == {State.OK}


@pytest.mark.parametrize("loop", ["127.0.0.1", "127.0.1.1", "::1"])
def test_another_node_at_loopback_is_wrong(loop: str) -> None:
    context = pair(answers("alpha", names=NAMES.replace("10.0.0.2", loop)), answers("bravo"))
    assert found(judge, context, "node names") == [
        (State.WRONG, "alpha", None),
        (State.OK, "bravo", None),
    ]


def test_its_own_name_at_loopback_is_a_warning() -> None:
    context = pair(answers("alpha", names=NAMES.replace("10.0.0.1", "127.0.1.1")), answers("bravo"))
    assert (State.WARNING, "alpha", None) in found(judge, context, "node names")


def test_a_name_that_does_not_resolve_is_wrong() -> None:
    context = pair(answers("alpha", names="#alpha\n10.0.0.1 STREAM\n#bravo\n"), answers("bravo"))
    finding = next(each for each in judge(context) if each.state is State.WRONG)
    assert (finding.node, finding.seen) == ("alpha", "bravo does not resolve")
    assert lines(finding) == ["10.0.0.2 bravo"] and finding.fixes[0].file == "/etc/hosts"


def test_names_with_the_suffix_of_the_migration_network_are_asked_for() -> None:
    own = resource(parameters={"migration_transport": "tcp", "migration_network_suffix": "-mig"})
    context = make(vms=[(vm(), own)])
    script = next(each.script for each in probes(context, "alpha") if each.name == "names")
    assert "alpha-mig" in script and "bravo-mig" in script


def test_a_name_that_leads_no_vm_is_no_more_than_a_warning() -> None:
    own = resource(parameters={"migration_transport": "tcp", "migration_network_suffix": "-mig"})
    texts = "#alpha\n10.0.0.1 STREAM\n#bravo\n{}#alpha-mig\n10.1.0.1 STREAM\n#bravo-mig\n{}"
    good = texts.format("10.0.0.2 STREAM\n", "10.1.0.2 STREAM\n")
    for broken, state in (
        (texts.format("", "10.1.0.2 STREAM\n"), State.WARNING),
        (texts.format("127.0.0.1 STREAM\n", "10.1.0.2 STREAM\n"), State.WARNING),
        (texts.format("10.0.0.2 STREAM\n", ""), State.WRONG),
    ):
        context = make(
            {"alpha": answers("alpha", names=broken), "bravo": answers("bravo", names=good)},
            vms=[(vm(), own)],
            answered_at=1000.5,
        )
        assert found(judge, context, "node names") == [
            (state, "alpha", None),
            (State.OK, "bravo", None),
        ]


def test_a_host_name_that_is_another_than_the_node_s_must_resolve_on_the_others() -> None:
    context = pair(answers("alpha"), answers("bravo", hostname="bravo.example.com\n"))
    asked = list(further_probes(context, "alpha"))
    assert len(asked) == 1 and "bravo.example.com" in asked[0].script
    assert not list(further_probes(context, "bravo"))
    context = pair(
        answers("alpha", **{"host names": "#bravo.example.com\n"}),
        answers("bravo", hostname="bravo.example.com\n"),
    )
    finding = next(each for each in judge(context) if each.state is State.WRONG)
    assert (finding.node, finding.seen) == ("alpha", "bravo.example.com does not resolve")


def test_a_host_that_calls_itself_localhost_is_wrong() -> None:
    context = pair(answers("alpha", hostname="localhost.localdomain\n"), answers("bravo"))
    assert only(judge, context, "host name").node == "alpha"


def receiving(host: str) -> dict[str, Text]:
    return {"libvirt settings": f'/etc/libvirt/qemu.conf:migration_host = "{host}"\n'}


@pytest.mark.parametrize("hostname", ["vm\n", "localhost\n"])
def test_with_migration_host_the_host_name_does_not_count(hostname: str) -> None:
    bravo = answers("bravo", hostname=hostname, **receiving("bravo"))
    context = pair(answers("alpha", **{"host names": "#vm\n"}), bravo)
    assert not [each for each in judge(context) if each.state is State.WRONG]
    assert not list(further_probes(context, "alpha"))


def test_the_name_in_migration_host_must_resolve() -> None:
    bravo = answers("bravo", **receiving("bravo.mig"))
    (asked,) = further_probes(pair(answers("alpha"), bravo), "alpha")
    assert "bravo.mig" in asked.script
    context = pair(answers("alpha", **{"host names": "#bravo.mig\n"}), bravo)
    finding = next(each for each in judge(context) if each.state is State.WRONG)
    assert (finding.node, finding.seen) == ("alpha", "bravo.mig does not resolve")
    assert finding.effect is Effect.SENDING_FAILS


def test_equal_host_uuids_are_wrong_on_each_of_them() -> None:
    context = pair(
        answers("alpha", capabilities=uuid("x")), answers("bravo", capabilities=uuid("x"))
    )
    assert found(judge, context, "host UUID") == [
        (State.WRONG, "alpha", None),
        (State.WRONG, "bravo", None),
    ]


@pytest.mark.parametrize(
    "broken", [ProbeResult(), ProbeResult(1, "", "error: no"), ProbeResult(0, "<capab")]
)
def test_a_uuid_that_is_not_told_is_unknown(broken: ProbeResult) -> None:
    context = pair(answers("alpha", capabilities=broken), answers("bravo"))
    assert (State.UNKNOWN, "alpha", None) in found(judge, context, "host UUID")


def test_modular_daemons_have_their_host_uuid_in_the_file_of_the_one_that_runs_guests() -> None:
    equal = answers("x", processes="1 virtqemud /usr/sbin/virtqemud\n")
    finding = next(each for each in judge(pair(equal, equal)) if each.check == "host UUID")
    assert finding.fixes[0].file == "/etc/libvirt/virtqemud.conf"
    assert lines(finding)[-1].startswith("systemctl restart virtqemud ")


def test_clocks_that_differ_are_a_warning() -> None:
    context = pair(answers("alpha", clock="1060.1\n"), answers("bravo"))
    finding = only(judge, context, "clock")
    assert (finding.state, finding.node) == (State.WARNING, "alpha")
    assert "bravo is behind alpha by 60 s" in finding.seen


@pytest.mark.parametrize(("clock", "impact"), [("1060.1\n", HARMLESS), ("1200.1\n", AT_RISK)])
def test_a_difference_that_delays_an_end_date_by_minutes_is_a_risk(clock, impact) -> None:
    context = pair(answers("alpha", clock=clock), answers("bravo"))
    assert only(judge, context, "clock").impact == impact


def test_a_slow_answer_is_no_difference_of_clocks() -> None:
    context = pair(answers("alpha", clock="990.5\n"), answers("bravo"))
    slow = replace(context.facts["alpha"], asked_at=990.0, answered_at=1000.5)
    context = replace(context, facts={**context.facts, "alpha": slow})
    assert only(judge, context, "clock").state is State.OK


def test_a_clock_that_says_nothing_is_unknown() -> None:
    context = pair(answers("alpha", clock=ProbeResult(127)), answers("bravo"))
    assert found(judge, context, "clock") == [(State.UNKNOWN, "alpha", None)]


@given(st.text(max_size=300))
def test_any_answer_of_getent_can_be_read(text: str) -> None:
    for addresses in resolved(ProbeResult(0, text)).values():
        assert all(addresses)


@pytest.mark.parametrize(
    ("own", "canonical", "told"),
    [
        ("office", "office.example", "office.example"),
        ("office.example", "ring2", "office.example"),
        ("office", "localhost", "office"),
        ("office", "", "office"),
    ],
)
def test_host_name_is_the_one_that_libvirt_tells(own, canonical, told):
    hostname = f'hostname() {{ if [ "$1" = -f ]; then echo {canonical}; else echo {own}; fi; }}'
    assert (
        subprocess.check_output(["sh", "-c", hostname + HOSTNAME.script], text=True) == f"{told}\n"
    )
