"""A power cut with nobody there: real NUT, systemd, GFS2, and the .deb of `make dist`."""

import shlex
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from lab import cache, network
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
CONFINE_NUT = r"""mkdir -p /etc/systemd/system/nut-monitor.service.d
printf '[Service]\nProtectHome=yes\n' >/etc/systemd/system/nut-monitor.service.d/home.conf"""
"""As on openSUSE. It hides root's SSH key from the hook. The guide's `enable` loads it."""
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
    node.run(CONFINE_NUT)
    node.run(SERVE_UPS if node is rack.alpha else WATCH_UPS)


def follow_guide(rack, node):
    if node is rack.alpha:
        role, names = "the primary", ("upsmon.conf", "upssched.conf")
    else:
        role, names = "each secondary", ("upsmon.conf",)
    for name in names:
        lines = find_block(GUIDE, f"# /etc/nut/{name} on {role}")
        node.run(f"echo {shlex.quote(lines)} >>/etc/nut/{name}")
    print(node.run(find_block(GUIDE, "systemctl enable vmferry-start")), flush=True)


def assert_nut_is_confined(node):
    show = "systemctl show nut-monitor --value --property"
    assert node.run(f"{show} ProtectHome").strip() == "yes"
    assert node.run(f"ls -A /proc/$({show} MainPID)/root/root").split() == []


def read_boot_id(node):
    return node.run("tr -d - </proc/sys/kernel/random/boot_id").strip()


def count_logins_from_alpha(node, boot_id):
    log = node.run(f"journalctl --output cat _BOOT_ID={boot_id} -t sshd -t sshd-session")
    return log.count(f"Accepted publickey for root from {network.address('alpha')} ")


def test_gfs2_cluster_goes_down_on_battery_and_comes_back_by_itself():
    with start("gfs2") as rack:
        nodes = rack.machines.values()
        with ThreadPoolExecutor() as pool:
            list(pool.map(partial(install, rack), nodes))
        for node in nodes:  # Two rehearsals at once are too much for emulated nodes.
            follow_guide(rack, node)
        rack.alpha.wait_until("[ $(upsc -c rack@alpha | wc -l) = 2 ]")
        for node in nodes:
            assert_nut_is_confined(node)
        first_boot = read_boot_id(rack.bravo)
        rehearsed = count_logins_from_alpha(rack.bravo, first_boot)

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
        # Without a login, each node's own hook would still have powered it off.
        logins = count_logins_from_alpha(rack.bravo, first_boot)
        assert logins > rehearsed, "the shutdown on alpha did not log in to bravo"
