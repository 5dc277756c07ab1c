"""Whatever stops a guest names what it loses, and needs a separate consent."""

import asyncio
import json
import time

import pytest

from backends.clusters.simulated import SimulatedBackend, probes
from backends.journal.store import Journal
from backends.model.change import ChangeKind
from backends.model.errors import Refused
from backends.model.replace import replace
from backends.operations.planning.completion import complete
from backends.operations.planning.proposal import Context
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.proposal import propose_change
from support.storage.guest_state import add_local_nvram, add_transient_tpm
from support.workflow_helpers import confirm_and_run, written

DONE, REFUSED = 0, 4


class Hanging(SimulatedBackend):
    """No node describes its guests."""

    async def collect(self, node, probes):
        if any(probe.name == "domains" for probe in probes):
            await asyncio.Event().wait()
        return await super().collect(node, probes)


@pytest.fixture
def world():
    """web1 runs on alpha, and cannot migrate live."""
    world = SimulatedBackend(3, 3, scenario="calm").world
    world.guest("web1").allow_migrate = False
    world.state.touch(world.guest("web1"))
    return world


def connect(world, kind=SimulatedBackend):
    backend = kind(1, 0, speed=100, scenario="calm")
    backend.world = world
    return backend


@pytest.fixture
def run(vmferry, world):
    def run(line, code=DONE, kind=SimulatedBackend):
        ended = vmferry(*line.split(), on=(backend := connect(world, kind)))
        assert ended.code == code, ended.out + ended.err
        assert code != REFUSED or not written(backend)
        return ended

    return run


@pytest.mark.parametrize(
    "line",
    [
        "stop web1",
        "restart web1",
        "migrate web1 bravo",
        "ban web1 alpha",
        "evacuate alpha",
        "rolling-reboot alpha",
        "rolling-reboot alpha --shut-down web1",
    ],
)
def test_no_other_option_covers_a_loss(run, monkeypatch, line):
    add_transient_tpm(monkeypatch, "web1")
    line += " --yes --allow-reboot --allow-unchecked"
    ended = run(f"{line} --json", REFUSED)
    plan = json.loads(ended.out.splitlines()[0])
    assert plan["needs_allow_state_loss"] and "TPM" in plan["state_losses"][0]["what"]
    assert "STATE LOSS: web1 loses" in ended.err and "--allow-state-loss" in ended.err
    run(f"{line} --allow-state-loss")


@pytest.mark.parametrize(("word", "code"), [("LOSE", DONE), ("web1", REFUSED)])
def test_a_terminal_asks_for_a_second_word(run, monkeypatch, word, code):
    async def ask(question):
        return word if "TPM" in question else "web1"

    add_transient_tpm(monkeypatch, "web1")
    monkeypatch.setattr("tui.cli.runner.consent.can_ask", lambda: True)
    monkeypatch.setattr("tui.cli.runner.consent.ask", ask)
    run("stop web1", code)


@pytest.mark.parametrize(
    ("line", "loses"),
    [
        ("migrate web1 bravo", True),
        ("stop web1", False),
        ("rolling-reboot alpha --shut-down web1", False),
    ],
)
def test_local_state_is_lost_only_on_another_node(run, world, monkeypatch, line, loses):
    add_local_nvram(monkeypatch, world, "web1")
    assert ("STATE LOSS" in run(f"{line} --dry-run").out) == loses


def test_a_stopped_guest_needs_consent_to_start_without_its_state(run, world, monkeypatch):
    add_local_nvram(monkeypatch, world, "web1")
    run("stop web1 --yes")
    run("ban web1 alpha --yes")
    world.state.hosts["alpha"].tells["domains"] = probes._domain(world.guest("web1"))
    assert "loses its UEFI variables" in run("start web1 --yes", REFUSED).err


def test_a_rolling_reboot_remembers_the_consent_after_a_pause(run, world, monkeypatch):
    add_local_nvram(monkeypatch, world, "web1")
    run("rolling-reboot alpha --restart web1 --pause after --yes --allow-state-loss")
    run("rolling-reboot --continue --yes")
    assert world.guest("web1").host == "alpha"


def test_a_paused_guest_migrates_only_once_without_consent(run, world):
    guest = world.guest("web1")
    guest.allow_migrate = guest.paused = True
    world.state.touch(guest)
    assert "QEMU crashes" in run("rolling-reboot alpha --yes", REFUSED).err
    run("migrate web1 bravo --yes")
    assert "QEMU crashes" in run("migrate web1 alpha --yes", REFUSED).err


def test_silence_holds_up_a_restart_but_no_stop(run):
    assert "--allow-unchecked" in run("restart web1 --yes", REFUSED, Hanging).err
    assert "NOT CHECKED: what web1 loses" in run("stop web1 --yes", DONE, Hanging).err


async def propose_stop(backend, folder):
    change = plan_change(backend.cluster, ChangeKind.STOP, "web1")
    return await propose_change(Context(backend, Journal(folder)), change)


async def test_an_urgent_plan_does_not_wait_for_a_silent_node(world, tmp_path):
    async with connect(world, Hanging) as backend:
        draft = await propose_stop(backend, tmp_path)
        draft = replace(draft, traits=replace(draft.traits, is_urgent=True))
        began = time.monotonic()  # the virtual clock
        assert not (await complete(draft)).stakes.needs_unchecked
        assert time.monotonic() - began < backend.limit_s(3)


async def test_a_loss_that_arises_after_the_plan_prevents_the_stop(world, tmp_path, monkeypatch):
    async with connect(world) as backend:
        proposal = await propose_stop(backend, tmp_path)
        add_transient_tpm(monkeypatch, "web1")
        await asyncio.sleep(31)
        with pytest.raises(Refused, match=r"not confirmed: web1 loses .*TPM"):
            await confirm_and_run(proposal)
        assert written(backend) == []
