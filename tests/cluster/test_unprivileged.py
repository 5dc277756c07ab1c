"""Without root: on a node, without a key to the others, and over SSH."""

import json
import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest

from lab.node import Node
from lab.pace import held, hurried
from lab.system import call
from support.engine.acting import foreign_move, modify
from support.engine.aftermath import in_maintenance
from support.engine.copies import is_copying, order_after, without_trace
from support.engine.fixtures import aftermath, operator
from support.install.main_job import migrate_with_progress
from support.paths import ROOT
from support.waiting import PATIENCE_S

__all__ = ["aftermath", "operator"]
MAY_MOVE = """<configuration><acls>
<acl_role id="mover">
<acl_permission id="reads" kind="read" xpath="/cib"/>
<acl_permission id="places" kind="write" xpath="/cib/configuration/constraints"/>
</acl_role>
<acl_target id="guest"><role id="mover"/></acl_target>
</acls></configuration>"""


def open_libvirt(lab, node, group):
    """Let this group use the sockets of libvirtd, or of the modular daemons."""
    sockets = "find /run/libvirt -maxdepth 1 -name '*-sock' ! -name '*-admin-*' ! -name 'virtlo*'"
    lab.run(node, "sh", "-ec", f"set -- $({sockets}); chgrp {group} $@; chmod g+rw $@")


def bring_python(node):
    """The command for the Python of these tests. A node of another release has another one."""
    python = Path(sys.executable).resolve()
    for path in (python, Path(sysconfig.get_path("stdlib"))):
        if not (there := node.root / path.relative_to("/")).exists():
            call("cp", "--archive", path, there)
    return "env", f"PYTHONPATH={ROOT}:{sysconfig.get_path('purelib')}", str(python)


@pytest.fixture
def vmferry(settled_lab):
    settled_lab.run("alpha", "useradd", "--create-home", "--groups", "haclient,libvirt", "member")
    open_libvirt(settled_lab, "alpha", "libvirt")
    config = "mkdir ~/.ssh; echo StrictHostKeyChecking accept-new >~/.ssh/config"
    login = ("setpriv", "--reuid=member", "--regid=member", "--init-groups", "--reset-env")
    settled_lab.run("alpha", *login, "sh", "-c", config)
    yield [*login, *bring_python(settled_lab.members["alpha"]), "-m", "vmferry"]
    open_libvirt(settled_lab, "alpha", "root")
    settled_lab.run("alpha", "userdel", "--force", "--remove", "member")


@pytest.fixture
def member(settled_lab):
    """The options for a login that is in the groups haclient and libvirt."""
    for node in settled_lab.nodes:
        settled_lab.run(node, "usermod", "--groups", "haclient,libvirt", "guest")
        open_libvirt(settled_lab, node, "libvirt")
    yield "--user", "guest"
    for node in settled_lab.nodes:
        open_libvirt(settled_lab, node, "root")
        settled_lab.run(node, "usermod", "--groups", "", "guest")


def test_a_member_of_haclient_and_libvirt_moves_a_vm(settled_lab, vmferry):
    assert settled_lab.run("alpha", *vmferry, "status").count("authorized_keys") == 1
    command = Node("alpha", settled_lab.base).command(*vmferry)
    plan, *_ = migrate_with_progress(settled_lab, command, "charlie")
    assert "charlie" in json.dumps(plan["not_checked"])

    back = settled_lab.run("alpha", *vmferry, "migrate", "web1", "alpha", "--dry-run")
    assert "without a login to charlie, vmferry cannot show, tune or abort" in back
    assert back.count("was refused") == 1
    reboot = subprocess.run(
        [*command, "rolling-reboot", "charlie", "--dry-run"],
        input="",
        capture_output=True,
        text=True,
    )
    assert "has to run on charlie, which is unreachable" in reboot.stdout + reboot.stderr


def test_a_member_of_haclient_and_libvirt_aborts_a_copy(settled_lab, operator, member, aftermath):
    lab = settled_lab
    with without_trace(lab, aftermath), held(lab, "web1"):
        foreign_move(lab, "web1", "charlie")
        lab.wait(lambda: is_copying(lab, "web1"), PATIENCE_S, "the copy")
        operator.run("abort", "web1", "--yes", *member).expect(0)
    assert lab.where("web1") == "alpha"


@pytest.mark.variant
def test_a_hold_needs_no_permission_beyond_its_resource(settled_lab, operator, member, aftermath):
    lab = settled_lab
    vms = "".join(
        f'<acl_permission id="may-{vm}" kind="write" reference="{vm}"/>' for vm in ("web2", "app1")
    )
    modify(lab, MAY_MOVE.replace("</acl_role>", f"{vms}</acl_role>"))
    modify(lab, order_after("web2", "app1"))
    lab.cluster.ask("crm_attribute", "--name", "enable-acl", "--update", "true")
    with (
        without_trace(lab, aftermath),
        operator.running("migrate", "web2", "bravo", "--yes", *member) as move,
    ):
        with held(lab, "web2"):
            move.until(lambda: is_copying(lab, "web2"), "the copy")
            assert in_maintenance(lab) and lab.cib().find(".//nvpair[@id-ref]") is not None
        with hurried(lab):
            move.end().expect(0)


def test_a_login_that_may_only_write_constraints_moves_a_vm(
    settled_lab, operator, member, aftermath
):
    lab = settled_lab
    modify(lab, MAY_MOVE)
    lab.cluster.ask("crm_attribute", "--name", "enable-acl", "--update", "true")
    with without_trace(lab, aftermath), hurried(lab):
        operator.run("migrate", "web2", "charlie", "--yes", *member).expect(0)
    assert lab.where("web2") == "charlie"
