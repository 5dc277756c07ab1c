"""With each of libvirt's modular daemons stopped in turn, no command gets a node fenced."""

from contextlib import contextmanager

import pytest

from lab.virt_install import NETWORK, define_network
from support.waiting import PATIENCE_S

pytestmark = [pytest.mark.stacks("enterprise"), pytest.mark.variant]

DONE, REFUSED = 0, 4
DRIVERS = ("virtstoraged", "virtnetworkd", "virtsecretd")
SECRET = "0a81f5b2-8403-7b23-c8d6-21ccc2f80d6f"
CREATE_VOLUME = """
mkdir -p /srv/lab/vault
qemu-img create -f luks --object secret,id=key,data=lab -o key-secret=key,iter-time=10 \
  /srv/lab/vault/data 1M
"""
DEFINE_POOL_AND_SECRET = f"""
virsh 'pool-define-as vault dir --target /srv/lab/vault; pool-autostart vault; pool-start vault'
echo '<secret><uuid>{SECRET}</uuid></secret>' | virsh secret-define /dev/stdin
printf lab | virsh secret-set-value {SECRET} --plain --file /dev/stdin
"""
PLUG_DEVICES = f"""
virsh attach-interface web2 network {NETWORK} --model virtio --live
echo "<disk type='volume'><driver name='qemu' type='raw' cache='none'/><target dev='vdb'/>
  <source pool='vault' volume='data'/>
  <encryption format='luks'><secret type='passphrase' uuid='{SECRET}'/></encryption>
</disk>" | virsh attach-device web2 /dev/stdin --live
virsh dumpxml --inactive web2 >"$(crm_resource --resource web2 --get-parameter config)"
"""


@pytest.fixture(scope="module")
def needy_guest(site):
    """Give web2 an encrypted volume of a pool, and an interface on a libvirt network."""
    site.sh("alpha", CREATE_VOLUME)
    for node in site.lab.nodes:
        define_network(site.lab, node)
        site.sh(node, DEFINE_POOL_AND_SECRET)
    site.sh("alpha", PLUG_DEVICES)


@contextmanager
def stopped(site, node, *daemons, rebooted=()):
    """Stop daemons for a while. Nothing may fail meanwhile, and no other guest may reboot."""
    lab = site.lab
    boot_ids = {vm.name: lab.guest(vm.name).boot_id for vm in lab.vms if vm.name not in rebooted}
    for daemon in daemons:
        lab.stop_daemon(node, daemon)
    try:
        yield
        site.settle()
    finally:
        for daemon in daemons:
            lab.start_daemon(node, daemon)
    assert lab.crm_mon().find(".//fence_event") is None
    assert not lab.cluster.failures()
    guests = lab.wait_guests()
    assert {vm: guests[vm].boot_id for vm in boot_ids} == boot_ids


def expect(site, line, code, text=""):
    done = site.vmferry(*line.split())
    assert done.returncode == code
    assert text in " ".join((done.stdout + done.stderr).split())


def wait_for_status(site, text):
    """Repeat `status`, which gives a busy node only two seconds."""
    site.lab.wait(lambda: text in site.vmferry("status").stdout, PATIENCE_S, text)


def test_without_virtqemud_only_harmless_commands_run(site):
    with stopped(site, "alpha", "virtqemud"):
        # The agent finds QEMU's process, so Pacemaker's own monitor is no cause for a fencing.
        site.sh("alpha", "crm_resource --force-check --resource web2")
        wait_for_status(site, "start virtqemud")
        for line in (
            "stop web2 --allow-reboot",
            "restart web2 --allow-reboot",
            "move web2 bravo --allow-reboot",
            "move db1 alpha --allow-reboot",
            "ban web2 alpha --allow-reboot --allow-unchecked",
            "prefer app1 alpha --allow-reboot --allow-unchecked",
            "evacuate alpha --standby --allow-reboot",
            "rolling-reboot alpha --allow-reboot",
            "release web2",
        ):
            expect(site, f"{line} --yes", REFUSED, "virtqemud")
        expect(site, "shutdown-cluster --dry-run", DONE, "libvirt is down on alpha")
        expect(site, "refresh web2 --yes", DONE)


def test_without_virtproxyd_guests_can_leave_but_not_arrive(site):
    with stopped(site, "charlie", "virtproxyd"):
        wait_for_status(site, "up, virtproxyd stopped")
        expect(site, "move web1 charlie --yes", REFUSED, "virtproxyd")
        expect(site, "move app1 bravo --yes", DONE)


def test_no_guest_is_started_on_an_empty_node_without_virtqemud(site):
    expect(site, "move app1 bravo --yes", DONE)
    with stopped(site, "charlie", "virtqemud"):
        line = "prefer db1 charlie --allow-reboot --allow-unchecked --yes"
        expect(site, line, REFUSED, "charlie would be fenced")


def test_daemons_that_no_guest_needs_are_no_obstacle(site):
    with stopped(site, "bravo", *DRIVERS, rebooted=["db1"]):
        checked = site.vmferry("check")
        assert checked.returncode in (0, 1) and "is stopped" not in checked.stdout
        expect(site, "move web1 bravo --yes", DONE)
        expect(site, "restart db1 --allow-reboot --yes", DONE)


@pytest.mark.usefixtures("needy_guest")
@pytest.mark.parametrize("daemon", DRIVERS)
def test_guest_is_not_sent_where_its_daemon_is_stopped(site, daemon):
    with stopped(site, "bravo", daemon):
        wait_for_status(site, f"up, {daemon} stopped")
        expect(site, "move web2 bravo --yes", REFUSED, f"{daemon} is stopped")
        assert not site.migrates("web2", "bravo")


@pytest.mark.usefixtures("needy_guest")
def test_guest_can_stop_without_its_daemons_but_not_restart(site):
    with stopped(site, "alpha", *DRIVERS, rebooted=["web2"]):
        expect(site, "restart web2 --allow-reboot --yes", REFUSED, "is stopped on alpha")
        expect(site, "stop web2 --allow-reboot --yes", DONE)
        for daemon in DRIVERS:
            site.lab.start_daemon("alpha", daemon)
        expect(site, "start web2 --yes", DONE)
