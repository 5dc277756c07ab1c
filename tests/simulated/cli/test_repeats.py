"""Every command that changes a cluster can be repeated, after success or an interruption."""

from __future__ import annotations

import asyncio
import json

import pytest

from backends.backend import Writer
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import FenceDevice, MiB
from backends.model.commands import constraint_commands, resource_commands
from support.sizes import sized
from tui.cli.group import SECTIONS


def copy_for_ever(world):
    guest = world.guest("web1")
    guest.memory_bytes, guest.dirty_rate_bytes_per_s = 4096 * MiB, 64e9
    guest.migrate_to_timeout_s = 3600.0
    world.execute(constraint_commands.move("web1", "bravo").argv)
    world.advance(5)


def crash_guest(world):
    world.execute(("virsh", "destroy", world.guest("web1").domain))
    world.advance(90)


def forbid_migration(world):
    world.execute(resource_commands.delete_meta("web1", "allow-migrate").argv)


def crowd_alpha(world):
    world.state.hosts["alpha"].memory_bytes = 8192 * MiB
    world.guest("web1").memory_bytes = 4096 * MiB


def lose_node(world):
    world.state.hosts["charlie"].fence_device = FenceDevice.REFUSES
    world.kill("charlie")
    world.advance(90)


PAUSED = "rolling-reboot charlie --pause before"
STATES = {
    "move web1 web2 charlie": (),
    "move web1 web2 bravo": (),
    "migrate web1 bravo": (),
    "migrate web1 bravo --keep --protect": (),
    "migrate web1 alpha --keep --protect": (),
    "abort web1": (copy_for_ever,),
    "start web1": ("stop web1",),
    "start web1,web2": ("stop web1",),
    "stop web1": (),
    "stop web1,web2": (),
    "ban web1 alpha": (),
    "ban web1,web2 charlie --for 2h": (),
    "ban web1 bravo --lift": ("ban web1 bravo",),
    "prefer web1 bravo": (),
    "prefer web1 alpha --lift": ("prefer web1 alpha",),
    "clear web1": ("migrate web1 bravo --keep",),
    "cleanup web1": (crash_guest,),
    "manage web1": ("unmanage web1",),
    "unmanage web1": (),
    "fix web1": (forbid_migration,),
    "adopt web1": ("release web1",),
    "release web1": (),
    "evacuate charlie": (),
    "evacuate charlie --standby": (),
    "unstandby charlie": ("evacuate charlie",),
    "failback charlie": ("evacuate charlie", "unstandby charlie"),
    "confirm-fencing charlie --powered-off --allow-reboot": (lose_node,),
    "balance": (crowd_alpha,),
    "rolling-reboot --end": (PAUSED,),
    "shutdown-cluster --allow-reboot": (),
    "start-cluster": ("shutdown-cluster --allow-reboot",),
    "maintenance web1": (),
    "maintenance web1 --end": ("maintenance web1",),
    "maintenance alpha": (),
    "maintenance alpha --end": ("maintenance alpha",),
    "maintenance cluster": (),
    "maintenance cluster --end": ("maintenance cluster",),
}
"""The commands that ask for a state, each with what has happened before."""
ACTS = {
    "restart web1": (),
    "refresh web1": (),
    "fence-test charlie": ("evacuate charlie",),
    "undo": ("unmanage web1", "unmanage web2"),
}
"""The commands that do their work again each time."""
ALL = STATES | ACTS


class InterruptedWriter(Writer):
    """Records the commands, and acts like Ctrl-C after the first `limit` of them."""

    def __init__(self, writer, limit):
        self._writer, self._limit = writer, limit
        self.sent = []

    async def send(self, command):
        result = await self._writer.send(command)
        if "attrd_updater" not in command.argv:  # a heartbeat changes nothing
            self.sent.append(str(command))
            if len(self.sent) == self._limit:
                raise asyncio.CancelledError
        return result


class Site:
    """One simulated cluster, to which each command line connects anew."""

    def __init__(self, vmferry, earlier=()):
        self._vmferry = vmferry
        self.world = SimulatedBackend(3, 4, 1, 0, "calm").world
        for guest in self.world.state.guests.values():
            guest.dirty_rate_bytes_per_s, guest.memory_bytes = 0.0, 64 * MiB
        for step in earlier:
            if callable(step):
                step(self.world)
            else:
                self.succeed(step)

    def type(self, line, interrupted_after=None):
        backend = SimulatedBackend(3, 4, 1, 10, "calm")
        backend.world = self.world
        backend.writer = self.writer = InterruptedWriter(backend.writer, interrupted_after)
        return self._vmferry(*line.split(), "--yes", "--json", on=backend)

    def succeed(self, line):
        ended = self.type(line)
        assert ended.code == 0, ended.err
        return json.loads(ended.out.splitlines()[-1])


def test_the_table_has_every_command_that_changes_a_cluster():
    titles = [title for title in SECTIONS if " change " in title and "nothing" not in title]
    assert {line.split()[0] for line in ALL} == {name for t in titles for name in SECTIONS[t]}


@pytest.mark.parametrize("line", ALL)
def test_a_command_can_be_repeated_after_its_success(vmferry, line):
    site = Site(vmferry, ALL[line])
    first, second = site.succeed(line), site.succeed(line)
    assert second["event"] == "done" and second.keys() == first.keys()
    assert bool(site.writer.sent) == (line in ACTS)


@pytest.mark.parametrize("line", ALL)
@pytest.mark.parametrize("sent", sized([1, 2, 3], quick=[1]))
def test_a_command_can_be_repeated_after_an_interruption(vmferry, line, sent):
    site = Site(vmferry, ALL[line])
    site.type(line, interrupted_after=sent)
    if line.startswith("fence-test"):
        site.world.advance(300)  # A node that is still booting cannot be tested.
    assert site.succeed(line)["event"] == "done"


def test_a_loop_over_the_pauses_of_a_rolling_reboot_ends(vmferry):
    site = Site(vmferry, ["rolling-reboot charlie --pause each"])
    assert [site.type("rolling-reboot --continue").code for _ in range(3)] == [0, 0, 4]
    assert not site.writer.sent


@pytest.mark.parametrize("sent", sized([1, 2, 3], quick=[1]))
def test_a_rolling_reboot_can_be_continued_again_after_an_interruption(vmferry, sent):
    site = Site(vmferry, [PAUSED])
    assert site.type("rolling-reboot --continue", interrupted_after=sent).code != 0
    assert site.succeed("rolling-reboot --continue")["finished"]


def test_a_ban_that_expires_does_not_count_as_a_permanent_one(vmferry):
    site = Site(vmferry, ["ban web1 bravo --for 2h"])
    assert "nothing to do" not in site.type("ban web1 bravo").err


@pytest.mark.parametrize(("option", "after"), [("--dry-run", []), ("--yes", ["done"])])
def test_a_move_with_nothing_to_do_still_prints_the_plan_of_its_preview(vmferry, option, after):
    def run(*words):
        return vmferry(*words, "web1", "alpha", "--json", on=SimulatedBackend(3, 4, 1, 10, "calm"))

    ended = run("migrate", option)
    plan, *rest = map(json.loads, ended.out.splitlines())
    assert plan == {"event": "plan", **json.loads(run("preview").out)}
    assert (ended.code, [each["event"] for each in rest]) == (0, after)


@pytest.mark.parametrize("vms", ["web1", "web1 web2"])
def test_a_vm_that_is_already_there_gets_its_preference_and_protection(vmferry, vms):
    world = Site(vmferry, [f"move {vms} alpha --keep --protect"]).world
    for guest in map(world.guest, vms.split()):
        assert (guest.host, guest.on_fail, guest.boots) == ("alpha", "block", 1)
        assert [each.node for each in world.state.constraints if each.vm == guest.id] == ["alpha"]


@pytest.mark.parametrize(("obstacle", "code"), [(forbid_migration, 0), ("maintenance web1", 4)])
def test_a_failback_has_nothing_to_do_if_the_rest_is_meant_to_stay(vmferry, obstacle, code):
    site = Site(vmferry, ["evacuate alpha", "unstandby alpha", obstacle])
    site.type("failback alpha")
    again = site.type("failback alpha")
    assert again.code == code and "web1 stays" in again.err and not site.writer.sent
