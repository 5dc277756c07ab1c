"""Which commands Pacemaker's ACLs forbid a login, compared with the release's own tools."""

from __future__ import annotations

import subprocess

import pytest
from lxml import etree

from backends.model.commands import (
    constraint_commands,
    guest_commands,
    history_commands,
    node_commands,
    resource_commands,
)
from backends.model.plan import Command
from backends.pacemaker import acls
from support.options.recorded_cluster import Tools
from support.pacemaker.cibs import cib, vm
from system.options.test_small_clusters import node

ACLS = """<acls>
<acl_role id="watcher"><acl_permission id="all" kind="read" xpath="/cib"/></acl_role>
<acl_role id="mover">
<acl_permission id="rest" kind="read" xpath="/cib"/>
<acl_permission id="places" kind="write" xpath="/cib/configuration/constraints"/>
</acl_role>
<acl_role id="blind"><acl_permission id="one" kind="read" xpath="/cib/status"/></acl_role>
<acl_target id="games"><role id="watcher"/></acl_target>
<acl_target id="man"><role id="mover"/></acl_target>
</acls>"""
MOVE, CLEAR = constraint_commands.move("vm1", "bravo"), constraint_commands.clear("vm1")
HANDS_OFF, PROBE = resource_commands.set_maintenance("vm1"), history_commands.reprobe("vm1")
STANDBY, ABORT = node_commands.standby("alpha", on=True), guest_commands.abort_job("vm1", "alpha")
BAN, MAINTAIN = constraint_commands.ban("vm1", "bravo"), node_commands.set_node_maintenance("alpha")
ALL = (MOVE, CLEAR, BAN, HANDS_OFF, PROBE, STANDBY, MAINTAIN, ABORT)


@pytest.mark.parametrize(
    ("user", "forbidden"),
    [
        ("root", ()),
        ("games", (MOVE, CLEAR, BAN, HANDS_OFF, PROBE, STANDBY, MAINTAIN)),
        ("man", (HANDS_OFF, PROBE, STANDBY, MAINTAIN)),
        ("lp", None),
    ],
)
def test_what_acls_forbid_is_known_before_anything_is_sent(
    tools: Tools, user: str, forbidden: tuple[Command, ...] | None
) -> None:
    """Nobody has given lp any permission, so that this user does not see the ACLs either."""
    status = node(1, "alpha", "vm1") + node(2, "bravo", others=("vm1",))
    options = {"enable-acl": "true"}
    root = etree.fromstring(cib(vm("vm1"), status=status, options=options, schema=tools.schema))
    configuration = root.find("configuration")
    assert configuration is not None
    configuration.append(etree.fromstring(ACLS))
    data = etree.tostring(root)
    assert acls.in_use(data)
    login = ("setpriv", f"--reuid={user}", "--regid=nogroup", "--clear-groups")
    asked = subprocess.run(
        ("chroot", tools.root, *login, *acls.ASK), input=data, capture_output=True, check=True
    )
    found = acls.forbidden(asked.stdout, ALL)
    assert (None if found is None else tuple(each for each, _ in found)) == forbidden
