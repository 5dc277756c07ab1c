"""Which bans of a move get an end date, and how it is postponed."""

from datetime import UTC, datetime, timedelta

import pytest
from lxml import etree

from backends.model.commands import constraint_commands
from backends.pacemaker.cib import patches
from backends.pacemaker.cib.locations import expiry_of
from backends.pacemaker.cib.move_bans import list_move_bans, renew_move_bans, update_move_bans
from support.pacemaker.cibs import cib, history, vm

END, HOUR = datetime(2090, 1, 1, tzinfo=UTC), timedelta(hours=1)
HOME = '<rsc_location id="home" rsc="web" node="alpha" score="INFINITY"/>'
WITH_DISK = '<rsc_colocation id="with" rsc="web" with-rsc="disks" score="INFINITY"/>'
FOLLOWER = '<rsc_colocation id="with" rsc="cold" with-rsc="web" score="INFINITY"/>'


def keep_off_charlie(name):
    return f'<rsc_location id="off" rsc="{name}" node="charlie" score="-INFINITY"/>'


def move(until=END, live="true", others="", online=3, standby=()):
    resources = vm("web", {"allow-migrate": live}) + vm("cold")
    resources += f'<clone id="disks">{vm("disk")}</clone>'
    nodes = enumerate(("alpha", "bravo", "charlie")[:online], start=1)
    status = "".join(history(*node) for node in nodes)
    root = etree.fromstring(
        cib(resources, constraints=HOME + others, status=status, standby=standby)
    )
    update_move_bans(root, constraint_commands.moves({"web": "bravo"}), until)
    return root


@pytest.mark.parametrize(
    ("site", "is_dated"),
    [
        ({}, True),
        ({"until": None}, False),
        ({"live": "false"}, False),
        ({"others": FOLLOWER}, False),
        ({"live": "false", "online": 2}, True),
        ({"live": "false", "standby": ["charlie"]}, True),
        ({"live": "false", "others": keep_off_charlie("web")}, True),
        ({"live": "false", "others": WITH_DISK + keep_off_charlie("disks")}, True),
    ],
)
def test_a_ban_has_a_date_unless_its_end_could_restart_a_guest(site, is_dated):
    (ban,) = list_move_bans(move(**site))
    assert expiry_of(ban) == ("2090-01-01T00:00:00Z" if is_dated else None)


@pytest.mark.parametrize(
    ("until", "vms", "new", "end"),
    [
        (END, ["web"], END + HOUR, "2090-01-01T01:00:00Z"),
        (END, ["web"], END - HOUR, "2090-01-01T00:00:00Z"),
        (END, ["cold"], END + HOUR, "2090-01-01T00:00:00Z"),
        (None, ["web"], END + HOUR, None),
    ],
)
def test_a_renewal_only_postpones_a_date_and_shows_in_a_patch(until, vms, new, end):
    root = move(until)
    constraints = root.find("configuration/constraints")
    old = [*constraints]
    purposes = renew_move_bans(root, vms, new)
    changes = [*patches.compare_children(old, constraints, "/")]
    assert [*map(expiry_of, list_move_bans(root))] == [end]
    assert len(changes) == len(purposes) == (end == "2090-01-01T01:00:00Z")
