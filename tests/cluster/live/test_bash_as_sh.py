"""Nodes whose `sh` is bash, as on RHEL and SLES. That of the lab is dash."""

from __future__ import annotations

import json
from contextlib import contextmanager

from cluster.live.test_command_line import vmferry


@contextmanager
def bash_as_sh(lab):
    def link(shell):
        for node in lab.nodes:
            lab.run(node, "ln", "--symbolic", "--force", shell, "/bin/sh")

    link("bash")
    try:
        yield
    finally:
        link("dash")


def test_the_doctor_finds_the_same(settled_lab, tmp_path):
    def examine():
        done = vmferry(settled_lab, "doctor", "--json", state=tmp_path)
        findings = json.loads(done.stdout)["findings"]
        return done.returncode, [(each["code"], each["node"], each["state"]) for each in findings]

    with_dash = examine()
    with bash_as_sh(settled_lab):
        assert examine() == with_dash


def test_a_node_is_emptied_live(settled_lab, tmp_path):
    before = {name: settled_lab.guest(name) for name in ("web1", "web2")}
    with bash_as_sh(settled_lab):
        done = vmferry(settled_lab, "evacuate", "alpha", "--yes", state=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    for name, guest in before.items():
        assert settled_lab.where(name) != "alpha"
        after = settled_lab.wait_guest(name, after_ticks=guest.ticks + 2)
        assert (after.boot_id, after.boots) == (guest.boot_id, guest.boots)
