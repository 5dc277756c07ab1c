"""Each kind of storage, with the installed program and its default settings."""

import re

import pytest

from machines.faults import FAULTS, NO_LEASE
from machines.machine import PATIENCE_S
from machines.snapshots import PROFILES, start
from machines.workstation import command, environment, guest_survives, problems, vmferry
from support.terminal import Terminal

pytestmark = pytest.mark.root

REFUSED = 4
TRUE_WARNINGS = "auth_tcp|on-fail|migration-limit|no lock manager"
"""The profiles take these risks, as most guides do."""


def migrate(rack):
    assert vmferry(rack, "migrate", "web", "bravo", "--yes") == 0


def drag(rack):
    with Terminal(command(rack), environment(rack) | {"TERM": "xterm-256color"}) as board:

        def wait_for(text):
            board.until(lambda screen: text in screen, text, PATIENCE_S)

        wait_for("● web")
        (x, y), (target, _) = board.at("● web"), board.at("● bravo")
        board.type(f"\x1b[<0;{x};{y}M\x1b[<32;{x + 5};{y}M\x1b[<32;{target};{y}M")
        wait_for("LIVE")
        board.type(f"\x1b[<0;{target};{y}m")
        wait_for("Move web to bravo")
        wait_for("d Details")  # the title comes before the plan, which ignores an earlier Enter
        print(board.text, flush=True)
        board.type("\r")
        wait_for("web is now running on bravo: ")


@pytest.mark.parametrize("profile", PROFILES)
def test_a_guest_migrates_live_and_its_disk_keeps_what_it_wrote(profile):
    move = drag if profile == "ocfs2" else migrate
    with start(profile) as rack, guest_survives(rack, ends_on=rack.bravo):
        move(rack)


@pytest.mark.parametrize("profile", PROFILES)
def test_there_is_no_alarm_until_a_fault_which_stops_the_move(profile, capfd):
    with start(profile) as rack, guest_survives(rack, ends_on=rack.alpha):
        alarms = [each["seen"] for each in problems(rack) if not is_true_warning(each)]
        for fault in FAULTS[profile]:
            fault.cause(rack)
        assert vmferry(rack, "migrate", "web", "bravo", "--yes") == REFUSED
        assert "cli-prefer" not in rack.alpha.run("cibadmin --query --scope constraints")
    printed = "".join(capfd.readouterr())
    print(printed)
    assert alarms == []
    assert re.search(f"(would fail|would lose data|also:).*{fault.finding}", printed)


def test_a_guest_without_a_lease_on_gfs2_is_reported():
    with start("gfs2") as rack:
        NO_LEASE.cause(rack)
        assert any(NO_LEASE.finding in each["seen"] for each in problems(rack))


def is_true_warning(finding):
    text = f"{finding['check']} {finding['seen']}"
    return finding["state"] == "warning" and re.search(TRUE_WARNINGS, text)
