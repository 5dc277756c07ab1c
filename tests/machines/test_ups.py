"""A power cut with nobody there: real NUT, systemd, GFS2, and the .deb of `make dist`."""

import shlex
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from lab import cache
from lab.guest import TICK
from lab.system import call, wait
from machines.machine import PATIENCE_S
from machines.snapshots import start
from machines.workstation import CONSOLE
from support.guides import find_block, read_guide
from support.install.builds import built

pytestmark = pytest.mark.root

GUIDE = read_guide("power-cut")
ENABLE_CLUSTER = """SYSTEMCTL_SKIP_SYSV=1 systemctl enable corosync pacemaker
for unit in corosync pacemaker; do ln -s ../init.d/$unit /etc/rc2.d/S01$unit; done"""
"""Debian's `systemctl disable` needs such links, and the image has removed them."""
SERVE_UPS = r"""cd /etc/nut
echo MODE=netserver >nut.conf
echo 'ups.status: OL' >rack.dev
printf '[rack]\ndriver = dummy-ups\nport = rack.dev\n' >>ups.conf
echo 'LISTEN 0.0.0.0' >>upsd.conf
printf '[node]\npassword = test\nupsmon primary\nactions = SET\n' >>upsd.users
echo 'MONITOR rack@alpha 1 node test primary' >>upsmon.conf
systemctl restart nut-driver-enumerator nut-server"""
WATCH_UPS = """cd /etc/nut
echo MODE=netclient >nut.conf
echo 'MONITOR rack@alpha 1 node test secondary' >>upsmon.conf"""
FAIL_MAINS = "upsrw -s ups.status=OB -u node -p test rack@alpha"
"""The driver forgets this when its node goes off, so the mains are back at the next boot."""
LOG = "journalctl --no-hostname -t vmferry -t nut-monitor -t upssched"


def install(rack, node):
    scp = ("scp", "-F", rack.ssh_config)
    call(*scp, built("*.deb"), f"{node.name}:vmferry.deb")
    call(*scp, cache.key("operator"), f"{node.name}:.ssh/id_ed25519")
    node.run(f"echo 'alpha,bravo {cache.public('host-alpha')}' >.ssh/known_hosts")
    node.run("dpkg --install vmferry.deb")
    node.run(ENABLE_CLUSTER)
    node.run(SERVE_UPS if node is rack.alpha else WATCH_UPS)


def follow_guide(node):
    for path in ("/etc/nut/upsmon.conf", "/etc/nut/upssched.conf"):
        node.run(f"echo {shlex.quote(find_block(GUIDE, f'# {path}'))} >>{path}")
    print(node.run(find_block(GUIDE, "systemctl enable vmferry-start")), flush=True)


def test_gfs2_cluster_goes_down_on_battery_and_comes_back_by_itself():
    with start("gfs2") as rack:
        nodes = rack.machines.values()
        with ThreadPoolExecutor() as pool:
            list(pool.map(partial(install, rack), nodes))
            list(pool.map(follow_guide, nodes))
        rack.alpha.wait_until("[ $(upsc -c rack@alpha | wc -l) = 2 ]")

        rack.alpha.run(FAIL_MAINS)
        rack.log_out()
        wait(lambda: not rack.powered, PATIENCE_S, "both nodes have powered off")
        last_words = (rack.directory / "alpha.console").read_text(errors="replace")

        for node in nodes:
            node.switch_on()
        try:
            rack.alpha.wait_until(f"sed '1,/powering off/d' {CONSOLE} | grep DISK")
            for node in nodes:
                node.wait_until("systemctl is-active vmferry-start | grep -x inactive")
        finally:
            for node in nodes:
                print(node.name, node.run(LOG, check=False), flush=True)

        assert "Commanding UPSes" in last_words, "NUT did not ask for the outlets to cycle"
        assert [node.run("virsh list --name").split() for node in nodes] == [["web"], []]
        console = rack.alpha.run(f"cat {CONSOLE}")
        assert "DISK lost" not in console
        assert len({tick["boot_id"] for tick in TICK.finditer(console.encode())}) == 2
        assert "vmferry-" not in rack.alpha.run("cibadmin --query --scope resources")
        assert rack.fenced == []
        for node in nodes:
            node.run("mountpoint /srv/vms; systemctl is-enabled pacemaker")
            assert len(node.run("journalctl --quiet --list-boots").splitlines()) == 2
