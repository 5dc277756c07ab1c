"""Plans for several VMs on the command line: their length, and the consent to overfill a node."""

from __future__ import annotations

import pytest

from support.cli.scene import calm, on
from support.workflow_helpers import leave_room, written


def crowded():
    """Return a cluster that has room for only one of the VMs on charlie."""
    backend = calm()
    smallest = min(backend.world.guest(vm).memory_bytes for vm in on(backend, "charlie"))
    leave_room(backend, alpha=0, bravo=smallest)
    return backend


@pytest.mark.parametrize("command", ["evacuate", "rolling-reboot"])
def test_a_dry_run_has_xml_only_if_it_is_verbose(vmferry, command):
    short = vmferry(command, "charlie", "--dry-run", on=calm()).out
    assert "<" not in short and len(short.splitlines()) < 24
    assert "<diff" in vmferry(command, "charlie", "--dry-run", "--verbose", on=calm()).out


@pytest.mark.parametrize("options", [[], ["--allow-reboot"]])
def test_yes_moves_only_the_vms_that_fit(vmferry, options):
    backend = crowded()
    before = on(backend, "charlie")
    ended = vmferry("evacuate", "charlie", "--yes", *options, on=backend)
    assert ended.code == 1 and "not fit" in ended.err and "--allow-overfill" in ended.err
    assert len(on(backend, "charlie")) == len(before) - 1


def test_allow_overfill_moves_all_vms(vmferry):
    ended = vmferry("evacuate", "charlie", "--yes", "--allow-overfill", on=crowded())
    assert ended.code == 0 and "OVERFILLS" in ended.err, ended.err


def test_yes_does_not_cover_a_standby_that_overfills(vmferry):
    backend = crowded()
    ended = vmferry("evacuate", "charlie", "--standby", "--yes", on=backend)
    assert (ended.code, written(backend)) == (4, []) and "--allow-overfill" in ended.err


@pytest.mark.parametrize(("word", "code"), [("OVERFILL", 0), ("y", 1)])
def test_a_terminal_asks_for_the_word(vmferry, monkeypatch, word, code):
    answers = ["y", word]

    async def ask(_question):
        return answers.pop(0)

    monkeypatch.setattr("tui.cli.runner.consent.can_ask", lambda: True)
    monkeypatch.setattr("tui.cli.runner.consent.ask", ask)
    assert vmferry("evacuate", "charlie", on=crowded()).code == code


def stopped_and_full(vmferry):
    """Return a cluster on which web1 and web2 are stopped, and fit on no node."""
    backend = calm()
    assert vmferry("stop", "web1,web2", "--yes", on=backend).code == 0
    leave_room(backend, alpha=1 << 20, bravo=1 << 20, charlie=1 << 20)
    return backend


def test_starts_of_several_vms_overfill_a_node_only_with_consent(vmferry):
    backend = stopped_and_full(vmferry)
    sent = written(backend)
    ended = vmferry("start", "web1,web2", "--yes", on=backend)
    assert (ended.code, written(backend)) == (4, sent)
    assert all(text in ended.err for text in ("OVERFILLS", "2 VMs do not fit", "--allow-overfill"))
    assert vmferry("start", "web1,web2", "--yes", "--allow-overfill", on=backend).code == 0


def test_the_start_of_one_vm_only_warns_of_overfilling(vmferry):
    ended = vmferry("start", "web1", "--yes", on=stopped_and_full(vmferry))
    assert ended.code == 0 and "warning: starting it overfills" in ended.err


def test_a_rolling_reboot_has_one_warning_for_all_vms_without_failover(vmferry):
    short = vmferry("rolling-reboot", "bravo", "--allow-reboot", "--dry-run", on=crowded()).out
    assert short.count("warning: if ") == 1 and "`vmferry audit`" in short
