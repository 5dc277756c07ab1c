"""`vmferry rolling-reboot` and `fence-test`: the plan first, and what scripts read."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.domains import start_by_hand
from backends.clusters.simulated.state import MiB
from support.cli.fixtures import Vmferry
from support.workflow_helpers import crowd_bravo, leave_room, outline, written


def small() -> SimulatedBackend:
    backend = SimulatedBackend(3, 5, 1, 100.0, "calm")
    for guest in backend.world.state.guests.values():
        guest.dirty_rate_bytes_per_s, guest.memory_bytes = 0.0, 64 * MiB
    return backend


def again(backend: SimulatedBackend) -> SimulatedBackend:
    """Another connection to the same cluster."""
    other = small()
    other.world = backend.world
    return other


def test_it_stops_at_a_pause_and_goes_on_and_its_json_is_the_contract(vmferry: Vmferry) -> None:
    backend = small()
    words = ("rolling-reboot", "charlie", "--pause", "before", "--yes", "--json")
    ended = vmferry(*words, on=backend)
    assert ended.code == 0, ended.err
    lines = ended.documents
    first, last = lines[0], lines[-1]
    assert first.event == "plan" and last.event == "done"
    assert [each.node for each in last.nodes if each.due] == ["charlie"] and not last.finished
    ended = vmferry("rolling-reboot", "alpha", "--yes", on=backend)
    assert ended.code == 4 and "--continue" in ended.err
    rest = again(backend)
    ended = vmferry("rolling-reboot", "--continue", "--yes", "--json", on=rest)
    assert ended.code == 0, ended.err
    lines = ended.documents
    then, last = lines[0], lines[-1]
    assert then.event == "plan" and last.event == "done" and last.finished
    assert outline(command.command for command in then.commands) == outline(written(rest))
    # Those of a VM that made room are not known beforehand.
    assert {*outline(c.command for c in first.commands)} <= {
        *outline(written(backend) + written(rest))
    }
    assert backend.world.state.hosts["charlie"].boots == 2


@pytest.mark.parametrize(
    "way_on",
    [
        ["rolling-reboot --continue"],
        ["rolling-reboot --continue --reboot reboot"],
        ["rolling-reboot --end", "unstandby charlie", "rolling-reboot charlie"],
    ],
)
def test_it_never_continues_with_another_reboot_command_than_the_one_typed(vmferry, way_on):
    backend = small()
    assert vmferry("rolling-reboot", "charlie", "--pause", "before", "--yes", on=backend).code == 0
    ended = vmferry("rolling-reboot", "--continue", "--reboot", "kexec", "--yes", on=again(backend))
    assert ended.code == 4 and "leave out --reboot" in ended.err
    assert backend.world.state.hosts["charlie"].boots == 1
    for line in way_on:
        assert vmferry(*line.split(), "--yes", on=again(backend)).code == 0
    assert backend.world.state.hosts["charlie"].boots == 2


def test_no_failback_is_in_the_plan_and_holds_after_a_pause(vmferry: Vmferry) -> None:
    backend = small()
    words = ("rolling-reboot", "charlie", "--no-failback", "--pause", "after", "--yes")
    assert vmferry(*words, on=backend).code == 0
    assert vmferry("rolling-reboot", "--continue", "--no-failback", on=backend).code == 2
    shown = vmferry("rolling-reboot", "--continue", "--dry-run", "--json", on=again(backend))
    plan, rest = json.loads(shown.out), again(backend)
    ended = vmferry("rolling-reboot", "--continue", "--yes", on=rest)
    assert ended.code == 0 and "run `vmferry balance`" in ended.err.splitlines()[-1]
    assert plan["failback"] is False
    assert outline(each["command"] for each in plan["commands"]) == outline(written(rest))
    assert "charlie" not in {guest.host for guest in backend.world.state.guests.values()}


def on_fail(backend: SimulatedBackend) -> list[str | None]:
    return [guest.on_fail for guest in backend.world.state.guests.values()]


def test_what_protect_sets_is_taken_back_before_a_pause(
    vmferry: Vmferry,
) -> None:
    backend = small()
    backend.world.guest("db-primary").on_fail = None
    before = on_fail(backend)
    words = ("rolling-reboot", "charlie", "--protect", "--pause", "after")
    ended = vmferry(*words, "--dry-run", "--verbose", on=backend)
    assert ended.code == 0 and written(backend) == []
    assert "on-fail=block" in ended.out
    assert vmferry(*words, "--yes", on=(second := again(backend))).code == 0
    assert 'name="on-fail" value="block"' in "".join(written(second)) and on_fail(backend) == before
    rest = again(backend)
    ended = vmferry("rolling-reboot", "--end", "--yes", on=rest)
    assert ended.code == 0, ended.err
    assert [line.strip(" $") for line in ended.err.splitlines() if "$" in line] == written(rest)
    assert on_fail(backend) == before


def test_what_was_left_out_is_also_told_after_a_pause(vmferry: Vmferry) -> None:
    backend = small()
    ended = vmferry("rolling-reboot", "bravo", "charlie", "--pause", "after", "--yes", on=backend)
    assert ended.code == 0, ended.err
    ended = vmferry("rolling-reboot", "--continue", "--yes", on=again(backend))
    assert ended.code == 1 and "not rebooted, as planned: bravo" in ended.err, ended.err


def test_only_nodes_with_something_newer_are_rebooted_if_asked(vmferry: Vmferry) -> None:
    backend = small()
    ended = vmferry("rolling-reboot", "--outdated", "--yes", "--json", on=backend)
    (line,) = ended.documents
    assert ended.code == 0 and line.event == "done" and line.finished and written(backend) == []
    newer = "6.1.0-9\n1700000000\n1690000000 /boot/vmlinuz-6.1.0-18\n"
    backend.world.state.hosts["charlie"].tells["installed and running"] = newer
    ended = vmferry("rolling-reboot", "--outdated", "--dry-run", on=again(backend))
    assert (
        ended.code == 0
        and "charlie: kernel 6.1.0-18 is installed, but 6.1.0-9 is running" in ended.out
    )
    assert "Reboot charlie\n" in ended.out


def test_a_node_whose_vm_is_not_decided_about_is_left_out(vmferry: Vmferry) -> None:
    backend = small()
    ended = vmferry("rolling-reboot", "bravo", "--yes", on=backend)
    assert (ended.code, written(backend)) == (4, [])
    assert "--restart mail or --shut-down mail" in ended.err


@pytest.mark.parametrize(
    ("args", "code", "says"),
    [
        (["rolling-reboot", "nosuch", "--yes"], 2, "no node 'nosuch'"),
        (["rolling-reboot", "charlie"], 4, "no terminal to confirm on"),
        (["rolling-reboot", "--end", "charlie"], 2, "cannot be combined with a NODE"),
        (["rolling-reboot", "--reboot", "it's"], 2, "--reboot"),
        (["fence-test", "charlie", "--yes"], 4, "empty and in standby first"),
    ],
)
def test_what_is_refused_changes_nothing(
    vmferry: Vmferry, args: list[str], code: int, says: str
) -> None:
    backend = small()
    ended = vmferry(*args, on=backend)
    assert ended.code == code and says in ended.err, ended.err
    assert written(backend) == []


def test_fence_test_cuts_the_power_of_an_empty_node(vmferry: Vmferry, home: Path) -> None:
    backend = small()
    assert vmferry("evacuate", "charlie", "--yes", on=backend).code == 0
    ended = vmferry("fence-test", "charlie", "--yes", "--json", on=again(backend))
    assert ended.code == 0, ended.err
    last = json.loads(ended.out.splitlines()[-1])
    assert (last["event"], last["node"], last["state"]) == ("done", "charlie", "standby")
    assert backend.world.state.hosts["charlie"].boots == 2


def test_the_plan_names_a_guest_that_pacemaker_does_not_manage(vmferry: Vmferry) -> None:
    backend = SimulatedBackend(3, 3, 1, 0)
    start_by_hand(backend.world.state, "wiki", "alpha")
    ended = vmferry("rolling-reboot", "alpha", "--dry-run", on=backend)
    assert "wiki is running on alpha outside Pacemaker" in ended.out + ended.err


@pytest.mark.parametrize("start", [(), ("--start",)])
def test_a_guest_left_off_is_critical_and_giving_up_can_start_it(vmferry: Vmferry, start) -> None:
    backend = small()
    role = backend.world.guest("mail").target_role
    words = ("rolling-reboot", "bravo", "--shut-down", "mail", "--pause", "before", "--yes")
    paused = vmferry(*words, on=backend)
    assert paused.code == 0 and "mail is OFF" in paused.out + paused.err
    checked = vmferry("check", "--quick", on=again(backend))
    assert checked.code == 2 and "mail is OFF" in checked.out
    ended = vmferry("rolling-reboot", "--end", *start, "--yes", on=again(backend))
    said, mail = ended.out + ended.err, backend.world.guest("mail")
    assert ended.code == 0, said
    if start:
        assert mail.host is not None and mail.target_role == role and "OFF" not in said
    else:
        assert mail.host is None and "add --start" in said and "was abandoned; mail is OFF" in said


def test_the_plan_of_a_rolling_reboot_is_short(vmferry: Vmferry) -> None:
    backend = SimulatedBackend(4, 24, 1, 0, "calm")
    said = vmferry("rolling-reboot", "--allow-reboot", "--dry-run", on=backend).out
    assert len(said.splitlines()) < 24 and "<diff" not in said and len(said) < 10_000


def test_a_peak_that_overfills_is_refused_without_allow_overfill(vmferry: Vmferry) -> None:
    backend = SimulatedBackend(3, 6, 1, 100.0, "calm")
    crowd_bravo(backend)
    backend.world.guest("db-primary").preferences = {"bravo": -1_000_000}
    ended = vmferry("rolling-reboot", "charlie", "--yes", on=backend)
    assert (ended.code, written(backend)) == (4, []), ended.err
    assert "while charlie is empty" in ended.err and "--allow-overfill" in ended.err
    ended = vmferry("rolling-reboot", "charlie", "--yes", "--allow-overfill", on=again(backend))
    assert ended.code == 0, ended.err


def test_yes_is_enough_if_each_turn_just_fits(vmferry: Vmferry) -> None:
    backend = small()
    for guest in backend.world.state.guests.values():
        guest.memory_bytes, guest.apart_from = 8192 * MiB, None
    backend.world.advance(2)
    leave_room(backend, **dict.fromkeys(("alpha", "bravo", "charlie"), 8192 * MiB))
    ended = vmferry("rolling-reboot", "alpha", "charlie", "--yes", on=backend)
    assert ended.code == 0 and "OVERFILL" not in ended.err, ended.err


def test_yes_is_enough_if_only_a_bare_standby_would_overfill(vmferry: Vmferry) -> None:
    """It would send db-primary to alpha, and db-replica from there to bravo."""
    backend = SimulatedBackend(3, 6, 1, 100.0, "calm")
    crowd_bravo(backend, alpha=0, bravo=4)
    ended = vmferry("rolling-reboot", "charlie", "--yes", on=backend)
    assert ended.code == 0 and "OVERFILL" not in ended.err, ended.err


def test_the_short_plan_says_where_vmferry_has_to_start_pacemaker(vmferry: Vmferry) -> None:
    backend = SimulatedBackend(2, 3, 1, 100.0, "calm")
    backend.world.state.hosts["bravo"].cluster_enabled = False
    ended = vmferry("rolling-reboot", "--dry-run", on=backend)
    assert "Pacemaker does not start at boot on bravo, so" in ended.out + ended.err
