"""On a node, without root and without a key to the other nodes."""

import json
import subprocess
import sys

import pytest

from lab.node import Node
from support.install.main_job import migrate_with_progress

pytestmark = pytest.mark.long
SOCKET = "/run/libvirt/libvirt-sock"


@pytest.fixture
def vmferry(settled_lab):
    settled_lab.run("alpha", "useradd", "--create-home", "--groups", "haclient,libvirt", "member")
    settled_lab.run("alpha", "chgrp", "libvirt", SOCKET)
    config = "mkdir ~/.ssh; echo StrictHostKeyChecking accept-new >~/.ssh/config"
    login = ("setpriv", "--reuid=member", "--regid=member", "--init-groups", "--reset-env")
    settled_lab.run("alpha", *login, "sh", "-c", config)
    yield [*login, sys.executable, "-m", "vmferry"]
    settled_lab.run("alpha", "chgrp", "root", SOCKET)
    settled_lab.run("alpha", "userdel", "--force", "--remove", "member")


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
    assert "has to run on charlie, which is out of reach" in reboot.stdout + reboot.stderr
