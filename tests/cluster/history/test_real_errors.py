"""Real failures of a migration or a start: `why` begins with what libvirt or QEMU said."""

import os
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest

from support.engine.acting import foreign_move
from support.waiting import PATIENCE_S

IMAGES, DOMAIN = "/srv/lab/images", "/srv/lab/vm/web2.xml"
NOBODY = "<seclabel type='static' model='dac' relabel='no'><label>+65534:+65534</label></seclabel>"
SECRET = "<secret type='passphrase' uuid='5ec2e700-0000-4000-8000-000000000001'/>"


def variant(*values):
    return pytest.param(*values, marks=pytest.mark.variant, id=values[-1])


def why_after_failure(lab, home):
    lab.wait(lab.cluster.failures, PATIENCE_S, "the failure")
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "the end of the recovery")
    program = Path(sys.executable).with_name("vmferry")
    words = [program, "why", "web2", "--host", "alpha", *lab.login_options]
    environment = os.environ | {"XDG_STATE_HOME": str(home), "XDG_CONFIG_HOME": str(home)}
    text = subprocess.check_output(words, text=True, env=environment, timeout=PATIENCE_S)
    sys.stdout.write(text)
    assert "\nfix: " in text or "  → " in text, "the remedy, as a step or as a fix"
    problems, _, past = text.rpartition("\n\n")
    return "\n".join((*problems.splitlines(), *past.splitlines()[:3]))


@contextmanager
def fault(lab, command, repair):
    lab.run("charlie", "sh", "-c", command)
    try:
        yield
    finally:
        lab.run("charlie", "sh", "-c", repair)


@pytest.mark.parametrize(
    ("command", "repair", "error"),
    [
        (f"mount -t tmpfs none {IMAGES}", f"umount {IMAGES}", "Cannot access storage file"),
        variant(
            "ip link set br-vm down; ip link set br-vm name br-gone",
            "ip link set br-gone name br-vm; ip link set br-vm up",
            "'br-vm': No such device",
        ),
        variant(
            f"mount --bind -o ro {IMAGES} {IMAGES}", f"umount {IMAGES}", "Read-only file system"
        ),
    ],
)
def test_the_target_lacks_something(settled_lab, tmp_path, command, repair, error):
    with fault(settled_lab, command, repair):
        foreign_move(settled_lab, "web2", "charlie")
        assert error in why_after_failure(settled_lab, tmp_path)


@pytest.mark.parametrize(
    ("name", "value", "error"),
    [
        variant("remoteuri", "qemu+tcp://%n:16599/system", "16599': Connection refused"),
        variant("migrate_options", "--verbose", "Unsafe migration"),
    ],
)
def test_the_migration_is_configured_wrongly(settled_lab, tmp_path, name, value, error):
    lab = settled_lab
    lab.run("alpha", "crm_resource", "-r", "web2", "--set-parameter", name, "-v", value)
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "the restart with the new parameter")
    lab.wait_guest("web2")
    foreign_move(lab, "web2", "charlie")
    assert error in why_after_failure(lab, tmp_path)


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        variant("machine='pc'", "machine='pc-i440fx-99.0'", "machine type"),
        variant("<os>", f"{NOBODY}<os>", "Permission denied"),
        variant("<os>", "<cpu><model fallback='forbid'>Z80</model></cpu><os>", "CPU model Z80"),
        variant(
            "</disk>", f"<encryption format='luks'>{SECRET}</encryption></disk>", "Secret not found"
        ),
    ],
)
def test_the_domain_cannot_start(settled_lab, tmp_path, old, new, error):
    lab = settled_lab
    with fault(lab, f'sed -i.good "s|{old}|{new}|" {DOMAIN}', f"mv {DOMAIN}.good {DOMAIN}"):
        lab.run("alpha", "crm_resource", "-r", "web2", "--set-parameter", "force_stop", "-v", "1")
        assert error in why_after_failure(lab, tmp_path)
