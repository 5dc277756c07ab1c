"""A guest with its host's CPU is restarted, and not migrated, on its way to an older CPU."""

from __future__ import annotations

from pathlib import Path

import pytest

from support.engine.operator import DONE, REFUSED
from support.engine.tally import Cause
from support.waiting import PATIENCE_S

FILE = "/srv/lab/vm/web2.xml"
WRAPPER = "/usr/local/bin/virsh"
NEWER_CPU = r"""#!/bin/bash
set -o pipefail
/usr/bin/virsh "$@" | sed -u "s|^      <topology |      <feature name='lab-newer'/>&|"
"""
"""All nodes share this machine's CPU, so alpha's virsh claims a further feature."""


@pytest.fixture
def mixed(lab, aftermath):
    """web2 runs on alpha, and has every feature of its host."""
    definition = lab.run("alpha", "cat", FILE)
    lab.run("alpha", "tee", FILE, stdin=definition.replace("<vcpu>", "<cpu mode='maximum'/><vcpu>"))
    lab.run("alpha", "sh", "-c", f"cat >{WRAPPER} && chmod +x {WRAPPER}", stdin=NEWER_CPU)
    restart(lab)
    aftermath.begin()
    yield
    lab.run("alpha", "rm", WRAPPER)
    lab.run("alpha", "tee", FILE, stdin=definition)
    restart(lab)


def restart(lab):
    boots = lab.guest("web2").boots
    lab.run("alpha", "crm_resource", "--restart", "--resource", "web2")
    lab.wait_guest("web2", boots=boots + 1)
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "the cluster at rest")


def read_log(lab):
    """Return what libvirt has logged about web2 on its targets, and what the guest has printed."""
    log = "cat /var/log/libvirt/qemu/web2.log; true"
    started = "".join(lab.run(node, "sh", "-c", log) for node in ("bravo", "charlie"))
    return started.count("-incoming"), Path(lab.consoles.path("web2")).read_bytes().count(
        b"powering off"
    )


@pytest.mark.variant
def test_an_evacuation_restarts_it_with_consent(lab, mixed, operator, aftermath):
    migrations, shutdowns = read_log(lab)
    refused = operator.run("move", "web2", "bravo", "--yes").expect(REFUSED)
    assert "a live migration would harm web2" in refused.said and "lab-newer" in refused.said

    operator.run("evacuate", "alpha", "--yes", "--allow-reboot").expect(DONE)
    assert lab.where("web2") != "alpha"
    assert read_log(lab) == (migrations, shutdowns + 1)
    operator.run("unstandby", "alpha", "--yes").expect(DONE)
    aftermath.expect_reboot("web2", Cause.CONFIRMED)
    aftermath.check()


@pytest.mark.variant
@pytest.mark.parametrize(
    "command", [("move", "web2", "bravo"), ("evacuate", "alpha")], ids=["move", "evacuate"]
)
def test_clear_reverts_what_a_kill_has_left(lab, mixed, vmferry, colleague, aftermath, command):
    migrations, _ = read_log(lab)
    vmferry.kill(*command, "--yes", "--allow-reboot", at="after allow-migrate")
    colleague.wait_for_alarm()
    colleague.insist("clear", "web2", "--yes").expect(DONE)
    assert read_log(lab)[0] == migrations
    aftermath.check_harm(["web2"], Cause.CONFIRMED)
    aftermath.check_configuration()
