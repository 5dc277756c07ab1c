"""With real TLS, virtlockd and two corosync links, vmferry predicts what happens, and cures it."""

import pytest

from backends.doctor.checks.network import certificates, hosts, membership
from backends.doctor.checks.storage import locking
from lab import faults

pytestmark = pytest.mark.stacks("virtlockd", "links", "tls")
VM = "web2"


@pytest.fixture(autouse=True)
def guest_survives(site):
    with site.guests_survive():
        yield


def record_tls(site, state):
    site.record("tls", state, checks=(certificates.CHECK,), extra=[hosts.HOSTNAME])


def problems(site, check):
    return [each for each in site.problems() if each["check"] == check]


def expects_failure(site, node):
    return site.json("preview", VM, node)["expected_failures"] == [VM]


def other_nodes(site):
    return [node for node in site.lab.nodes if node != site.lab.where(VM)]


def reissue(site, node, seen):
    """Paste the advice, with the key of the CA where the advice expects it."""
    found = problems(site, "certificates")
    assert {each["node"] for each in found} == {node}
    assert any(seen in each["seen"] for each in found)
    site.sh(node, 'cp "$PKI/ca.key" cakey.pem')
    site.paste(found)


def force_move(site, node):
    """Return the error with which the move ends."""
    moved = site.vmferry("move", VM, node, "--yes", "--allow-reboot")
    assert moved.returncode == 1
    site.settle()
    return moved.stderr.rpartition("\nvmferry: ")[2]


def test_healthy_stacks_raise_no_alarm_and_the_guest_migrates(site):
    record_tls(site, "healthy")
    site.record("virtlockd", checks=(locking.CHECK,))
    site.record("links", checks=(membership.CHECK,))
    assert site.vmferry("check").returncode == 0
    assert site.vmferry("audit").returncode == 0
    target = other_nodes(site)[0]
    assert site.vmferry("move", VM, target, "--yes").returncode == 0
    assert site.lab.where(VM) == target


def test_qemu_needs_a_client_certificate_on_the_source(site):
    source, target = site.lab.where(VM), other_nodes(site)[-1]
    with site.fault(faults.no_qemu_client_certificate(source)):
        record_tls(site, "no-client-certificate")
        assert expects_failure(site, target)
        error = force_move(site, target)
        reissue(site, source, "client-cert.pem is missing")
        assert site.migrates(VM, target)
    assert "No certificate was found" in error or "Certificate is required" in error


def test_qemu_rejects_the_certificate_of_another_host(site):
    target = other_nodes(site)[-1]
    with site.fault(faults.qemu_certificate_of_other_host(target)):
        record_tls(site, "other-host")
        assert expects_failure(site, target)
        error = force_move(site, target)
        reissue(site, target, f", not {target}")
        assert site.migrates(VM, target)
    assert "does not match the hostname" in error


def test_an_expired_client_certificate_is_renewed(site):
    source, target = site.lab.where(VM), other_nodes(site)[-1]
    kept = "cd /etc/pki/libvirt; cat servercert.pem; certtool -i <clientcert.pem | grep Subject:"
    with site.fault(faults.certificate_expires(source, -1)):
        record_tls(site, "expired")
        before = site.sh(source, kept)
        assert expects_failure(site, target) and not site.migrates(VM, target)
        reissue(site, source, "clientcert.pem expired")
        assert site.migrates(VM, target) and site.sh(source, kept) == before


def test_check_warns_before_a_certificate_expires(site):
    with site.fault(faults.certificate_expires("charlie", 2)):
        record_tls(site, "expiring")
        checked = site.vmferry("check")
        assert checked.returncode == 1 and "expires on" in checked.stdout


def test_no_guest_starts_where_virtlockd_has_died(site):
    first, second = other_nodes(site)
    with site.fault(faults.virtlockd_dead(first)), site.fault(faults.virtlockd_dead(second)):
        # Any earlier, it would look like socket activation.
        site.sh(second, "retry sh -c '[ $(ps -o etimes= -C libvirtd) -gt 45 ]'")
        site.sh(second, "systemctl start virtlockd")
        site.record("virtlockd", "dead-and-restarted", checks=(locking.CHECK,))
        assert f"cannot afford to lose {site.lab.where(VM)}" in site.vmferry("audit").stdout
        for node in (first, second):
            assert expects_failure(site, node)
            assert not site.starts(VM, node) and not site.migrates(VM, node)
        site.paste(problems(site, "virtlockd"))
        assert site.starts(VM, first) and site.migrates(VM, second)
        assert not site.problems("locking")


def test_check_and_reboot_plan_name_a_link_that_is_down(site):
    with site.fault(faults.link_down("charlie")):
        for node in site.lab.nodes:
            site.sh(node, "retry sh -c 'corosync-cfgtool -s | grep -q disconnected'")
        site.record("links", "down", checks=(membership.CHECK,))
        checked = site.vmferry("check")
        assert checked.returncode == 1 and "link 1" in checked.stdout
        assert "link 1 to charlie is down" in site.vmferry("rolling-reboot", "--dry-run").stdout
        assert site.vmferry("audit").returncode == 0
