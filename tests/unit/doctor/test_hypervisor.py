"""The target's libvirt and QEMU have to support what a guest uses."""

import re

import pytest

from backends.doctor.checks.guest import hypervisor
from backends.model.findings import ProbeResult, State
from backends.model.impact import CANNOT_RUN
from support.doctor.cases import make
from support.doctor.domain_schema import SAMPLES
from support.storage.cases import QEMU

OFFERED = (SAMPLES / "domcapabilities.xml").read_text()
TPM = "<tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm>"
NO_COMMAND = ProbeResult(1, "", "error: unknown command: 'domcapabilities'")


def without(value):
    assert f"<value>{value}</value>" in OFFERED
    return OFFERED.replace(f"<value>{value}</value>", "")


def findings(device, there, here=OFFERED, vcpus=1, qemu=QEMU):
    xml = f"<domain><name>web1</name><vcpu>{vcpus}</vcpu><devices>{device}</devices></domain>"
    alpha, bravo = {"domains": xml, "storage qemu": QEMU}, {"storage qemu": qemu}
    for probe in hypervisor.further_probes(make({"alpha": alpha}), "bravo"):
        alpha[probe.name], bravo[probe.name] = here, there
    return list(hypervisor.judge(make({"alpha": alpha, "bravo": bravo})))


@pytest.mark.parametrize(
    ("device", "value"), [(TPM, "emulator"), ("<video><model type='cirrus'/></video>", "cirrus")]
)
def test_a_guest_cannot_run_where_its_device_is_not_supported(device, value):
    assert not findings(device, OFFERED)
    (finding,) = findings(device, without(value))
    assert finding.impact == CANNOT_RUN and value in finding.seen
    assert finding.affects("web1", "alpha", "bravo")
    assert not finding.affects("web1", "alpha", "charlie")


def test_an_incomplete_list_refuses_nothing():
    assert not findings(TPM, without("emulator"), here=without("emulator"))
    assert not findings(TPM, "<domainCapabilities/>")


def test_a_plain_guest_needs_no_answer():
    assert not findings("<graphics type='vnc'/>", ProbeResult())


@pytest.mark.parametrize("answer", [ProbeResult(), NO_COMMAND, "", "<other/>"])
def test_no_usable_answer_is_not_checked(answer):
    assert [each.state for each in findings(TPM, answer)] == [State.UNKNOWN]


@pytest.mark.parametrize(("qemu", "state"), [("7.2", State.NOT_USED), ("8.2", State.UNKNOWN)])
def test_without_the_command_only_the_releases_are_compared(qemu, state):
    found = findings(TPM, NO_COMMAND, NO_COMMAND, qemu=QEMU.replace("7.2", qemu))
    assert [each.state for each in found] == [state]


def test_the_vcpus_have_to_be_within_the_limit():
    assert not findings("", OFFERED, vcpus=128)
    larger = re.sub(r"<vcpu max='\d+'", "<vcpu max='1024'", OFFERED)
    assert [each.impact for each in findings("", OFFERED, larger, vcpus=1024)] == [CANNOT_RUN]


def test_a_network_filter_has_to_be_defined():
    device = "<interface type='bridge'><filterref filter='no-spam'/></interface>"
    listed = " 11111111-2222-3333-4444-555555555555   {}\n"
    assert not findings(device, listed.format("no-spam"))
    (finding,) = findings(device, listed.format("no-spam-2"), listed.format("no-spam"))
    assert finding.impact == CANNOT_RUN
