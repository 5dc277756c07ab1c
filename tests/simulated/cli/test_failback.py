"""Any operator brings a node's VMs home, or learns that they are not known."""

import asyncio
import shlex
import signal
from itertools import count

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.history import SimulatedHistory
from backends.history import displaced
from backends.model.commands import node_commands
from backends.model.errors import Unreachable
from backends.operations.workflows.evacuation import run as evacuation
from support.cli.scene import on

NODE = "alpha"


class Site:
    """A cluster on which each command is typed by another operator, without a journal."""

    def __init__(self, vmferry, monkeypatch, folder):
        self.backend = SimulatedBackend(3, 6, 1, 100.0, "calm")
        self.world = self.backend.world
        for guest in self.world.state.guests.values():
            guest.dirty_rate_bytes_per_s, guest.memory_bytes = 0.0, 256 << 20
            guest.allow_migrate, guest.apart_from = True, None
            guest.companions = ()
        self._vmferry, self._monkeypatch = vmferry, monkeypatch
        self._folders = (folder / f"operator{number}" for number in count())
        self.before = self.places
        self.former = sorted(vm for vm, node in self.before.items() if node == NODE)
        assert len(self.former) > 1

    @property
    def places(self):
        return {name: guest.host for name, guest in self.world.state.guests.items()}

    def type(self, line, code=0):
        self._monkeypatch.setenv("XDG_STATE_HOME", str(next(self._folders)))
        ended = self._vmferry(*shlex.split(line), "--yes", on=self.backend)
        assert ended.code == code, ended.err
        return ended.err

    def by_hand(self, command):
        self.world.execute(command.argv)
        self.world.advance(120)


@pytest.fixture
def site(vmferry, monkeypatch, tmp_path):
    return Site(vmferry, monkeypatch, tmp_path)


def fail_over(site):
    for event in (site.world.kill, site.world.boot):
        event(NODE)
        site.world.advance(120)


def fail_twice(site):
    fail_over(site)
    fail_over(site)


def fail_after_rolling_reboot(site):
    site.type("rolling-reboot")
    fail_over(site)


def standby_by_hand(site):
    site.by_hand(node_commands.standby(NODE, on=True))
    assert f"`vmferry failback {NODE}`" in site.type(f"unstandby {NODE}")


def evacuate(site, node=NODE):
    site.type(f"evacuate {node}")
    assert f"`vmferry failback {node}`" in site.type(f"unstandby {node}")


def evacuate_partly(site):
    site.world.guest(site.former[0]).allow_migrate = False
    site.type(f"evacuate {NODE}", code=1)


def empty_vm_by_vm(site):
    for vm in site.former:
        site.type(f"move {vm} bravo")
    standby_by_hand(site)


def start_without(site):
    site.type("shutdown-cluster")
    site.world.kill(NODE)
    site.world.advance(120)
    site.type(f"start-cluster --without {NODE}")
    site.world.boot(NODE)
    site.world.advance(120)


@pytest.mark.parametrize(
    "displace",
    [
        fail_twice,
        fail_after_rolling_reboot,
        standby_by_hand,
        evacuate,
        evacuate_partly,
        empty_vm_by_vm,
        start_without,
    ],
)
def test_any_operator_brings_the_vms_home(site, displace):
    displace(site)
    assert site.places != site.before
    assert "not known" not in site.type(f"failback {NODE}")
    assert site.places == site.before
    for node in site.world.state.hosts:
        assert "nothing to do" in site.type(f"failback {node}")


@pytest.mark.parametrize("order", [(NODE, "bravo"), ("bravo", NODE)])
def test_a_vm_that_was_evacuated_twice_ends_on_its_first_node(site, order):
    empty_vm_by_vm(site)
    evacuate(site, "bravo")
    for node in order:
        site.type(f"failback {node}")
    assert site.places == site.before


@pytest.mark.parametrize("displace", [fail_over, standby_by_hand, evacuate])
def test_a_vm_that_was_moved_away_before_stays_away(site, displace):
    site.type(f"move {site.former[0]} bravo")
    before = site.places
    displace(site)
    site.type(f"failback {NODE}")
    assert site.places == before


def test_a_visitor_that_was_sent_home_before_a_standby_stays_there(site):
    visitor = next(vm for vm, node in site.before.items() if node == "charlie")
    site.type(f"move {visitor} {NODE}")
    site.type(f"move {visitor} charlie")
    empty_vm_by_vm(site)
    site.type(f"failback {NODE}")
    assert site.places == site.before


def test_the_own_evacuees_return_also_from_a_node_that_they_once_had_to_leave(site, vmferry):
    empty_vm_by_vm(site)
    before = site.places
    assert vmferry("evacuate", "bravo", "--yes", on=site.backend).code == 0
    assert on(site.backend, NODE) & {*site.former}
    for command in ("unstandby", "failback"):
        assert vmferry(command, "bravo", "--yes", on=site.backend).code == 0
    assert site.places == before


def test_after_two_evacuations_in_a_row_each_vm_ends_on_its_first_node(site, vmferry):
    away = [(command, node) for node in (NODE, "bravo") for command in ("evacuate", "unstandby")]
    for words in (*away, ("failback", NODE), ("failback", "bravo")):
        assert vmferry(*words, "--yes", on=site.backend).code == 0
    assert site.places == site.before


def test_a_failback_lifts_no_ban(site):
    evacuate(site)
    banned, *others = site.former
    site.type(f"ban {banned} {NODE} --for 1h")
    site.type(f"failback {NODE}")
    assert f"cli-ban-{banned}-on-{NODE} bans it" in site.type(f"failback {NODE}")
    assert on(site.backend, NODE) == {*others}
    site.world.advance(3600)
    site.type(f"failback {NODE}")
    assert site.places == site.before


def test_the_own_journal_does_not_fetch_a_vm_that_has_been_home(site, vmferry):
    for line in ("evacuate alpha", "unstandby alpha", "failback alpha", "move web1 bravo"):
        assert vmferry(*line.split(), "--yes", on=site.backend).code == 0
    assert "nothing to do" in vmferry("failback", NODE, "--yes", on=site.backend).err


@pytest.mark.parametrize("kept", [0, 1])
def test_without_the_records_of_that_time_the_vms_are_not_known(site, kept):
    evacuate(site)
    while len(site.world.decisions.kept) > kept:
        site.world.decisions.kept.popitem(last=False)
    assert f"it is not known which VMs ran on {NODE}" in site.type(f"failback {NODE}")


def test_a_node_that_never_left_has_nothing_to_do_without_records(site):
    site.world.decisions.kept.clear()
    last = site.type(f"failback {NODE}").splitlines()[-1]
    assert "it is not known which VMs" in last and last.endswith("nothing to do")


def test_older_records_are_read_if_the_newest_do_not_tell(site, monkeypatch):
    evacuate(site)
    monkeypatch.setattr(displaced, "DEPTHS", (1, 2))
    assert "that vmferry reads only go back to" in site.type(f"failback {NODE}")
    monkeypatch.setattr(displaced, "DEPTHS", (1, 100))
    site.type(f"failback {NODE}")
    assert site.places == site.before


def hide_records_of_charlie(monkeypatch):
    list_files = SimulatedHistory.list_files

    async def list_without_charlie(history, node):
        if node == "charlie":
            raise Unreachable("no route to host", where=node)
        return await list_files(history, node)

    monkeypatch.setattr(SimulatedHistory, "list_files", list_without_charlie)


def test_it_is_refused_if_vms_stay_away_and_there_may_be_others(site, monkeypatch):
    evacuate(site)
    hide_records_of_charlie(monkeypatch)
    for vm in site.former:
        site.world.guest(vm).allow_migrate = False
    assert "not known whether other VMs" in site.type(f"failback {NODE}", code=4)


def test_the_last_line_says_if_the_list_may_be_incomplete(site, monkeypatch):
    evacuate(site)
    hide_records_of_charlie(monkeypatch)
    assert "not known whether other VMs" in site.type(f"failback {NODE}").splitlines()[-1]
    assert site.places == site.before


def test_an_evacuation_that_was_abandoned_after_its_standby_is_finished(site, monkeypatch):
    async def interrupt(*_):
        signal.raise_signal(signal.SIGINT)
        signal.raise_signal(signal.SIGINT)
        await asyncio.Event().wait()

    with monkeypatch.context() as patch:
        patch.setattr(evacuation, "clear_constraints", interrupt)
        site.type(f"evacuate {NODE}", code=130)
    site.world.advance(60)
    assert site.world.state.constraints
    assert "reverts the settings that" in site.type(f"evacuate {NODE}")
    assert not site.world.state.constraints and not site.backend.cluster.records
    assert "nothing to do" in site.type(f"evacuate {NODE}")
