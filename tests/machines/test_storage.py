"""Each kind of storage, with the installed program and its default settings."""

import re

import pytest

from machines.faults import FAULTS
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
        wait_for("crm_resource --move --resource web --node bravo")
        print(board.text, flush=True)
        board.type("\r")
        wait_for("web is on bravo (live")


@pytest.mark.parametrize("profile", PROFILES)
def test_a_guest_migrates_live_and_its_disk_keeps_what_it_wrote(profile):
    move = drag if profile == "ocfs2" else migrate
    with start(profile) as rack, guest_survives(rack, ends_on=rack.bravo):
        move(rack)


@pytest.mark.parametrize("profile", PROFILES)
def test_a_healthy_cluster_raises_no_alarm(profile):
    with start(profile) as rack:
        findings = problems(rack)
    assert [
        each["seen"]
        for each in findings
        if each["state"] != "warning" or not re.search(TRUE_WARNINGS, each["check"] + each["seen"])
    ] == []


@pytest.mark.parametrize("profile", PROFILES)
def test_a_fault_of_the_storage_is_named_and_stops_the_move(profile, capfd):
    with start(profile) as rack, guest_survives(rack, ends_on=rack.alpha):
        for fault in FAULTS[profile]:
            fault.cause(rack)
        assert vmferry(rack, "migrate", "web", "bravo", "--yes") == REFUSED
        assert "cli-prefer" not in rack.alpha.run("cibadmin --query --scope constraints")
    refusal = "".join(capfd.readouterr())
    print(refusal)
    assert re.search(f"(would fail|would harm web|also):.*{fault.finding}", refusal)
