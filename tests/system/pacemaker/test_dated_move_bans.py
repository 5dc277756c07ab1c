"""What the real scheduler does when the end date of a move's ban passes."""

import os
import re
import subprocess
from datetime import UTC, datetime

import pytest
from lxml import etree

from backends.model.commands import constraint_commands
from backends.model.replace import replace
from backends.pacemaker.cib.edits import apply_commands
from backends.pacemaker.cib.move_bans import update_move_bans
from support.pacemaker.cibs import cib, history, op, vm

END = datetime(2090, 1, 1, 12, tzinfo=UTC)
BEFORE, AFTER = "2090-01-01 11:59:59Z", "2090-01-01 12:00:01Z"
HOME = '<rsc_location id="home" rsc="web" node="alpha" score="INFINITY"/>'
TWO, THREE = ("alpha", "bravo"), ("alpha", "bravo", "charlie")
MOVE = constraint_commands.moves({"web": "bravo"})


def write_move(path, place, nodes, *, live, standby=()):
    """Write the CIB that a move to bravo has left, with web on `place`."""
    states = (
        history(
            n,
            name,
            web=[
                op("web", "start", 2)
                if name == place
                else op("web", "monitor", 1, rc=7, key="1:1:7:x")
            ],
        )
        for n, name in enumerate(nodes, start=1)
    )
    web = vm("web", {"allow-migrate": str(live).lower()})
    site = {"constraints": HOME, "status": "".join(states), "nodes": nodes}
    root = etree.fromstring(cib(web, **site))
    update_move_bans(root, MOVE, END)
    apply_commands(root, [replace(MOVE, edit=None)])
    later = etree.fromstring(cib(web, standby=standby, **site))
    root[0].replace(root[0].find("nodes"), later[0].find("nodes"))
    path.write_bytes(etree.tostring(root))


def decide(path, at):
    argv = ["crm_simulate", "--run", "--xml-file", path, "--set-datetime", at]
    said = subprocess.run(argv, capture_output=True, text=True, check=True).stdout
    actions = said.partition("Transition Summary:")[2]
    return [" ".join(each.split()) for each in re.findall(r"\* (\w+ +web +\(.*?\))", actions)]


@pytest.mark.parametrize("live", [True, False])
@pytest.mark.parametrize("nodes", [TWO, THREE], ids=len)
def test_a_vm_stays_on_its_target(tmp_path, nodes, live):
    write_move(path := tmp_path / "cib.xml", "bravo", nodes, live=live)
    assert decide(path, BEFORE) == decide(path, AFTER) == []


@pytest.mark.parametrize(
    ("place", "nodes", "live", "before", "after"),
    [
        ("alpha", TWO, True, ["Stop web ( alpha )"], []),
        (None, TWO, True, [], ["Start web ( alpha )"]),
        (None, TWO, False, [], ["Start web ( alpha )"]),
        ("charlie", THREE, True, [], ["Migrate web ( charlie -> alpha )"]),
        ("charlie", THREE, False, [], []),
    ],
)
def test_without_its_target_a_vm_goes_home_unless_that_restarts_it(
    tmp_path, place, nodes, live, before, after
):
    write_move(path := tmp_path / "cib.xml", place, nodes, live=live, standby=["bravo"])
    assert (decide(path, BEFORE), decide(path, AFTER)) == (before, after)


def test_crm_resource_clears_the_ban(tmp_path):
    write_move(path := tmp_path / "cib.xml", "bravo", TWO, live=True)
    argv = ["crm_resource", "--clear", "--resource", "web"]
    subprocess.run(argv, env=os.environ | {"CIB_file": path}, check=True)
    assert [each.get("id") for each in etree.parse(path).iter("rsc_location")] == ["home"]
