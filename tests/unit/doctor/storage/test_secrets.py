"""A guest cannot go to a node that lacks a secret which its domain names."""

import subprocess

import pytest

from backends.doctor.checks.storage import secrets
from backends.model.findings import ProbeResult, State
from backends.model.impact import Effect
from support.storage.cases import bad, context, disk

UUID = "5ec2e700-0000-4000-8000-000000000001"
LISTED = f" {UUID}   ceph client.libvirt secret\n"
READABLE = f"{LISTED}digest {UUID} 1a2b\n"
PRIVATE = "error: Invalid secret: secret is private\n"
NO_VALUE = f"error: Secret not found: secret '{UUID}' does not have a value\n"
DEVICES = {
    "luks": disk("/srv/a.img", more=f"<encryption><secret uuid='{UUID}'/></encryption>"),
    "usage": disk("/srv/a.img", more="<auth><secret usage='client.libvirt secret'/></auth>"),
    "tpm": f"<tpm><backend type='emulator'><encryption secret='{UUID}'/></backend></tpm>",
}


def problems(device, on_bravo, on_alpha=READABLE):
    outputs = {"alpha": {secrets.SECRETS: on_alpha}, "bravo": {secrets.SECRETS: on_bravo}}
    return bad(secrets.judge(context(outputs, DEVICES[device])))


@pytest.mark.parametrize("device", DEVICES)
@pytest.mark.parametrize("answer", ["\n", ProbeResult(0, LISTED, NO_VALUE)])
def test_a_secret_that_is_missing_or_empty_fails_migrations_to_that_node(device, answer):
    assert problems(device, LISTED) == []
    (finding,) = problems(device, answer)
    assert finding.effect is Effect.SENDING_FAILS
    assert finding.affects("web", "alpha", "bravo") and not finding.affects("web", "bravo", "alpha")
    assert all("ssh -n alpha" in line and UUID in line for line in finding.fixes[0].lines)


@pytest.mark.parametrize(
    ("error", "states"),
    [(f"Secret '{UUID}' hat keinen Wert", [State.WRONG]), ("Secret ist privat", [])],
)
def test_an_empty_secret_is_recognized_in_any_language(error, states):
    found = problems("luks", ProbeResult(0, LISTED, f"error: {error}\n"))
    assert [each.state for each in found] == states


@pytest.mark.parametrize(
    ("on_alpha", "asks_virsh", "reads_file"),
    [
        (READABLE, True, False),
        (ProbeResult(0, READABLE, PRIVATE), True, True),
        (ProbeResult(0, LISTED, PRIVATE), False, False),
    ],
    ids=["public, encrypted or not", "private", "private and encrypted"],
)
def test_a_value_is_copied_from_where_it_can_be_read(on_alpha, asks_virsh, reads_file):
    (finding,) = problems("luks", "\n", on_alpha)
    last = finding.fixes[0].lines[-1]
    assert ("secret-get-value" in last, ".base64" in last) == (asks_virsh, reads_file)
    assert last.endswith("--file /dev/stdin" if asks_virsh else "--file FILE")


def test_no_answer_is_not_a_missing_secret():
    assert [each.state for each in problems("luks", ProbeResult())] == [State.UNKNOWN]


def ask(value):
    """Run the probe against a virsh that has this value."""
    virsh = 'virsh() { case $4 in secret-list) echo "$LISTED" ;; *) echo "$VALUES" ;; esac; }\n'
    [probe] = secrets.further_probes(context({"alpha": {}}, DEVICES["luks"]), "alpha")
    env = {"PATH": "/usr/bin:/bin", "LISTED": LISTED, "VALUES": f"@{UUID}:{value}@"}
    done = subprocess.run(
        ["sh", "-c", virsh + probe.script], env=env, capture_output=True, text=True
    )
    assert value not in done.stdout + done.stderr
    return {probe.name: ProbeResult(done.returncode, done.stdout, done.stderr)}


@pytest.mark.parametrize("device", ["luks", "usage"])
def test_values_are_compared_without_leaving_their_nodes(device):
    def compare(one, other):
        return bad(
            secrets.judge(context({"alpha": ask(one), "bravo": ask(other)}, DEVICES[device]))
        )

    assert compare("b25l", "b25l") == []
    [finding] = compare("b25l", "dHdv")
    assert finding.node == "bravo" and "different value than on alpha" in finding.seen
    assert not finding.hinders and not finding.fixes
