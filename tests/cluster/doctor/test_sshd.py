"""Migrations over SSH to a node with a banner and `PermitRootLogin no`."""

from contextlib import contextmanager

import pytest

from lab.network import address
from support.doctor.breaking import spare, wrong
from support.waiting import PATIENCE_S

CONFIG, BANNER = "/etc/ssh/sshd_config", "/run/banner"


def reload_sshd(lab, node):
    def count_starts():
        return lab.run(node, "grep", "-c", "Server listening", "/var/log/sshd.log")

    before = count_starts()
    lab.run(node, "kill", "-HUP", lab.run(node, "cat", "/run/sshd.pid").strip())
    lab.wait(lambda: count_starts() != before, PATIENCE_S, "sshd listens again")


@contextmanager
def hardened(lab, node, banner):
    before = lab.run(node, "cat", CONFIG)
    others = f"Match Address *,!{address('alpha')}\nPermitRootLogin yes\n"
    lab.run(node, "tee", BANNER, stdin=banner)
    lab.run(node, "tee", CONFIG, stdin=f"Banner {BANNER}\nPermitRootLogin no\n{before}{others}")
    try:
        reload_sshd(lab, node)
        yield
    finally:
        lab.run(node, "tee", CONFIG, stdin=before)
        reload_sshd(lab, node)


@pytest.mark.variant
@pytest.mark.parametrize("banner_lines", [2, 80])
async def test_the_setting_is_named_and_the_advice_works(seeded_lab, doctor, banner_lines):
    lab, banner = seeded_lab, "Nur befugte Benutzer.\n" * banner_lines
    with spare(lab, migration_transport="ssh"), hardened(lab, "bravo", banner):
        finding, *others = [each for each in wrong(await doctor()) if each.check == "ssh"]
        assert not others, "\n".join(f"{each.node}: {each.seen}" for each in (finding, *others))
        assert "sshd on bravo has `PermitRootLogin no`" in finding.seen
        assert "Permission denied" in finding.seen and "befugte" not in finding.seen
        lab.run("bravo", "sh", "-c", finding.fixes[0].lines[0])
        reload_sshd(lab, "bravo")
        assert "libvirt" in lab.run("alpha", "virsh", "-c", "qemu+ssh://bravo/system", "version")
