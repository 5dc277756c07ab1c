"""The manual's command removes the ban of a move, and no other constraint."""

import os
import re
import subprocess
from datetime import UTC, datetime

import pytest
from lxml import etree

from backends.pacemaker.cib.move_bans import make_ban
from support.pacemaker.cibs import cib, vm
from support.paths import ROOT

OTHERS = (
    '<rsc_location id="home" rsc="web" node="alpha" score="INFINITY"/>'
    '<rsc_location id="cli-ban-web-on-bravo" rsc="web" role="Started" node="bravo"'
    ' score="-INFINITY"/>'
)


@pytest.mark.parametrize("until", [None, datetime(2090, 1, 1, tzinfo=UTC)])
def test_the_manual_removes_only_the_ban_of_the_move(tmp_path, until):
    bans = [make_ban(f"cli-ban-{name}-on-alpha", name, "alpha", until) for name in ("web", "db")]
    constraints = OTHERS + "".join(etree.tostring(ban, encoding="unicode") for ban in bans)
    path = tmp_path / "cib.xml"
    path.write_bytes(cib(vm("web") + vm("db"), constraints=constraints))
    (command,) = re.findall(r"^cibadmin .*cli-ban-.*", (ROOT / "docs/records.md").read_text(), re.M)

    subprocess.run(
        ["sh", "-c", command], env=os.environ | {"VM": "web", "CIB_file": path}, check=True
    )

    left = [each.get("id") for each in etree.parse(path).iter("rsc_location")]
    assert left == ["home", "cli-ban-web-on-bravo", "cli-ban-db-on-alpha"]
