"""The ban by which a move overcomes a site's preference of INFINITY, and what becomes of it."""

import asyncio
import json
from datetime import UTC, datetime

import pytest
from lxml import etree

from backends.backend import Writer
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import MiB
from backends.model.commands import cib_commands, constraint_commands
from backends.pacemaker.cib.move_bans import make_ban

BAN, PREFER = "cli-ban-web1-on-alpha", "cli-prefer-web1"
HOME = '<rsc_location id="home" rsc="web1" node="alpha" score="INFINITY"/>'


class DyingWriter(Writer):
    """Ends vmferry once the constraint of a move has been sent."""

    def __init__(self, writer):
        self._writer = writer

    async def send(self, command):
        result = await self._writer.send(command)
        if "tell Pacemaker to run" in command.purpose:
            raise asyncio.CancelledError
        return result


class Site:
    """web1 runs on alpha, which it prefers with INFINITY."""

    def __init__(self, vmferry):
        self._vmferry = vmferry
        self.world = SimulatedBackend(3, 5, 1, 0, "calm").world
        for guest in self.world.state.guests.values():
            guest.dirty_rate_bytes_per_s, guest.memory_bytes = 0.0, 64 * MiB
            guest.allow_migrate, guest.apart_from, guest.preferences = True, None, {}
            guest.group, guest.companions = None, ()
        self.web = self.world.guest("web1")
        self.world.execute(cib_commands.create_element("constraints", HOME, "").argv)

    @property
    def constraints(self):
        return {each.id: each for each in self.world.state.constraints}

    def run(self, line, code=0, *, interrupt=False):
        backend = SimulatedBackend(3, 5, 1, 100, "calm")
        backend.world = self.world
        if interrupt:
            backend.writer = DyingWriter(backend.writer)
        ended = self._vmferry(*line.split(), on=backend)
        assert interrupt or ended.code == code, ended.err
        return ended.out

    def list_shown(self):
        vms = json.loads(self.run("status --json"))["vms"]
        return {each["id"] for vm in vms for each in vm["constraints"]}

    def leave_ban(self, lasts_s):
        """Leave what a move to bravo does whose vmferry is killed."""
        until = lasts_s and datetime.fromtimestamp(self.world.state.now + lasts_s, UTC)
        ban = etree.tostring(make_ban(BAN, "web1", "alpha", until), encoding="unicode")
        self.world.execute(constraint_commands.move("web1", "bravo").argv)
        self.world.execute(cib_commands.create_element("constraints", ban, "").argv)
        self.world.advance(30)
        assert self.web.host == "bravo"


@pytest.fixture
def site(vmferry):
    site = Site(vmferry)
    boots = site.web.boots
    yield site
    assert site.web.boots == boots


def test_a_move_overcomes_the_preference_and_leaves_no_ban(site):
    site.run("move web1 bravo --yes")
    site.world.advance(30)
    assert (site.web.host, [*site.constraints]) == ("bravo", [PREFER])


@pytest.mark.parametrize("lasts_s", [None, 3000])
@pytest.mark.parametrize(
    ("line", "node", "left"),
    [
        ("move web1 alpha", "alpha", []),
        ("move web1 charlie", "charlie", [PREFER]),
        ("evacuate bravo", "alpha", [PREFER]),
        ("clear web1", "alpha", []),
        ("ban web1 alpha --lift", "bravo", [PREFER]),
    ],
)
def test_a_left_ban_is_shown_and_goes_with_the_next_command(site, lasts_s, line, node, left):
    site.leave_ban(lasts_s)
    assert site.list_shown() == {BAN, PREFER}
    site.run(f"{line} --yes")
    assert (site.web.host, [*site.constraints]) == (node, left)


def test_a_failed_move_leaves_nothing(site):
    site.web.memory_bytes = 2048 * MiB
    site.world.fail_next_migration("web1")
    site.run("move web1 bravo --yes", 1)
    assert (site.web.host, site.constraints) == ("alpha", {})


@pytest.mark.parametrize("line", ["clear web1", "move web1 alpha", "move web1 charlie"])
def test_a_colleague_lifts_the_ban_of_an_abandoned_move(site, monkeypatch, tmp_path, line):
    site.run("move web1 bravo --yes", interrupt=True)
    site.world.advance(30)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "colleague"))
    assert (site.web.host, site.list_shown()) == ("bravo", {BAN, PREFER})
    site.run(f"{line} --yes")
    assert BAN not in site.constraints and not site.world.state.records


def test_an_expired_ban_is_no_ban(site):
    site.leave_ban(60)
    site.world.advance(60)
    assert (site.web.host, site.list_shown()) == ("bravo", {PREFER})
    site.run("clear web1 --yes")
    assert (site.web.host, site.constraints) == ("alpha", {})


@pytest.mark.parametrize("lasts_s", [None, 40, 3000])
def test_the_operators_ban_takes_the_place_of_a_left_one(site, lasts_s):
    site.leave_ban(lasts_s)
    site.world.advance(30)
    site.run("ban web1 alpha --yes")
    ban = site.constraints[BAN]
    assert (ban.is_move_ban, ban.expires) == (False, None)
