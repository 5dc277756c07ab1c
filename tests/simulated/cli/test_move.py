"""`move` takes several VMs, and every command takes an IP address for a VM's name."""

from __future__ import annotations

import asyncio
import json

import pytest

from backends import guest
from support.cli.fixtures import Vmferry
from support.cli.scene import calm, on
from support.workflow_helpers import written


def address_of(vm: str) -> str:
    async def read() -> str:
        async with calm() as backend:
            return (await guest.read_addresses(backend, backend.cluster.vms))[vm][0]

    return asyncio.run(read())


def test_a_move_during_a_backup_says_to_wait(vmferry):
    backend = calm()
    backend.world.guest("web1").job = "Backup"
    ended = vmferry("move", "web1", "bravo", "--yes", on=backend)
    assert ended.code == 4
    assert "wait for the job to finish" in ended.err and "--allow-reboot" not in ended.err


def test_several_vms_move_live_with_one_plan(vmferry: Vmferry) -> None:
    backend, vms = calm(), ("web1", "dns1")
    boots = [backend.world.guest(vm).boots for vm in vms]
    ended = vmferry("move", *vms, "web1", "bravo", "--yes", "--json", on=backend)
    plan, *_, done = map(json.loads, ended.out.splitlines())
    assert (ended.code, plan["vms"], done["event"]) == (0, [*vms], "done")
    assert [(each["vm"], each["node"]) for each in done["vms"]] == [(vm, "bravo") for vm in vms]
    assert on(backend, "bravo") >= {*vms}
    assert [backend.world.guest(vm).boots for vm in vms] == boots
    assert vmferry.target is not None and not vmferry.target.hosts


@pytest.mark.parametrize(
    ("line", "code", "said"),
    [
        ("move web1 legacy-erp bravo", 4, "legacy-erp"),
        ("move web1", 2, "the NODE to move it to"),
        ("move web1 wbe2 bravo", 2, "no VM 'wbe2'"),
        ("migrate web1 vpn bravo", 2, "separate several VMs with commas"),
        ("move 192.0.2.1 bravo", 2, "no running VM is known to have the address 192.0.2.1"),
    ],
)
def test_nothing_moves_unless_all_can(vmferry: Vmferry, line: str, code: int, said: str) -> None:
    backend = calm()
    ended = vmferry(*line.split(), "--yes", on=backend)
    assert (ended.code, written(backend)) == (code, [])
    assert said in ended.err


@pytest.mark.parametrize(
    "line",
    [
        *("why {}", "preview {} bravo", "doctor --vm {}", "move {} bravo --dry-run"),
        *("stop {} --dry-run", "restart {} --dry-run", "ban {} bravo --dry-run"),
        *("maintenance {} --dry-run", "clear {} --dry-run"),
    ],
)
def test_an_address_stands_for_its_vm(vmferry: Vmferry, line: str) -> None:
    ended = vmferry(*line.format(address_of("web1")).split(), on=calm())
    assert ended.code == 0, ended.err
    assert "web1" in ended.out + ended.err


def test_an_address_that_two_guests_have_names_neither(
    vmferry: Vmferry, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(guest, "parse_addresses", lambda _text: ["172.17.0.1"])
    backend = calm()
    ended = vmferry("stop", "172.17.0.1", "--yes", on=backend)
    assert (ended.code, written(backend)) == (2, [])
    assert "more than one VM has the address" in ended.err


def test_a_preview_has_no_word_of_bans_and_no_line_for_the_timeout(vmferry):
    shown = vmferry("preview", "web1", "bravo", on=calm()).out
    assert "remove the constraint that moved web1" in shown
    assert "bans" not in shown and "for this move only" not in shown
