"""The advice for migrations over SSH needs no password, and trusts no key from the network."""

from backends.doctor.checks.network.ssh_keys import PUBLIC_KEYS, authorize, trust_host
from support.storage.cases import context

HOST_KEY = "/etc/ssh/ssh_host_ed25519_key.pub:ssh-ed25519 HOST root@$(comment)\n"
IDENTITY = "/root/.ssh/id_ed25519.pub:ssh-ed25519 ROOT root@$(comment)\n"


def advice(advise, on_alpha, *settings):
    answers = {"alpha": {PUBLIC_KEYS.name: on_alpha}, "bravo": {PUBLIC_KEYS.name: HOST_KEY}}
    return list(
        advise(context(answers), "alpha", "bravo", "qemu+ssh://bravo-mig/system", *settings)
    )


def test_a_stock_node_gets_the_targets_host_key_and_an_identity():
    trust, create = advice(trust_host, HOST_KEY)
    assert trust.lines[-1] == "echo 'bravo-mig ssh-ed25519 HOST' >> /root/.ssh/known_hosts"
    assert "ssh-keygen" in create.lines[0]


def test_the_identity_is_then_authorized_on_the_target():
    (fix,) = advice(authorize, IDENTITY + HOST_KEY, {})
    assert fix.node == "bravo"
    assert fix.lines[-1] == "echo 'ssh-ed25519 ROOT root@alpha' >> /root/.ssh/authorized_keys"


def test_a_key_that_is_authorized_is_not_added_again():
    (fix,) = advice(authorize, IDENTITY, {"authorized": ["ROOT"]})
    assert fix.lines[-1].startswith("journalctl")


def test_fips_mode_gets_no_ed25519_key():
    (fix,) = advice(authorize, IDENTITY + "/proc/sys/crypto/fips_enabled:1\n", {})
    assert "ssh-keygen -t ecdsa" in fix.lines[0]


def test_an_existing_key_of_a_kind_that_sshd_accepts_is_used():
    keys = IDENTITY + "/root/.ssh/id_rsa.pub:ssh-rsa OLD root\n"
    (fix,) = advice(authorize, keys, {"pubkeyacceptedalgorithms": ["rsa-sha2-512,rsa-sha2-256"]})
    assert "ssh-rsa OLD" in fix.lines[-1]
