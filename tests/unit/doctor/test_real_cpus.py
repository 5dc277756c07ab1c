"""What real servers answer about their CPUs must not stop a migration that libvirt would carry out.

The CPUs are small examples of our own. `SUITE=hardware` has recorded ones, and libvirt's library.
"""

import pytest
from lxml import etree

from backends.model.findings import ProbeResult, State
from backends.model.impact import Effect
from support.doctor.cpu_nodes import Host, cpu_of, examine

MODELS = {"Old": {"aes", "avx"}, "New": {"aes", "avx", "avx2", "vmx-ept"}}
PASSTHROUGH = "<cpu mode='host-passthrough'/>"


def list_features(xml):
    cpu = etree.fromstring(xml)
    disabled = set(cpu.xpath("feature[@policy='disable']/@name"))
    return (MODELS[cpu.findtext("model")] | set(cpu.xpath("feature/@name"))) - disabled


def host(model="New", has="", offers="", withholds="", number=1, unknown=None):
    """`unknown`: a feature for which its libvirt is too old."""

    def compare(own, cpu):
        if unknown and unknown in cpu:
            return ProbeResult(1, "", f"error: internal error: Unknown CPU feature {unknown}\n")
        if lacking := sorted(list_features(cpu) - list_features(own)):
            reason = f"Host CPU does not provide required features: {', '.join(lacking)}"
            return ProbeResult(1, "", f"error: the CPU is incompatible with host CPU: {reason}\n")
        return ProbeResult(0, "Host CPU is a superset of CPU described in /dev/stdin\n")

    features = "".join(f"<feature name='{name}'/>" for name in has.split())
    signature = f"<signature family='25' model='{number}' stepping='1'/>"
    processor = f"<cpu><arch>x86_64</arch><model>{model}</model>{signature}{features}</cpu>"
    return Host(processor, cpu_of(model, offers.split(), withholds.split()), compare)


class TestModels:
    GUEST = cpu_of("New", require=["topoext"])

    def test_a_feature_that_only_qemu_adds_is_not_missed(self):
        assert not examine(self.GUEST, host(has="topoext"), host(has="topoext"))

    def test_an_older_cpu_is_refused_for_what_it_really_lacks(self):
        (finding,) = examine(self.GUEST, host(), host("Old"))
        assert finding.effect is Effect.SENDING_FAILS and finding.seen.endswith("lacks avx2")

    def test_the_features_of_nesting_are_not_sent_to_an_older_libvirt(self):
        guest = cpu_of("New", disable=["vmx-ept"])
        assert not examine(guest, host(), host(withholds="vmx-ept", unknown="vmx-ept"))

    def test_a_feature_of_nesting_beyond_the_model_is_compared(self):
        guest = cpu_of("New", require=["vmx-pml"])
        (finding,) = examine(guest, host(offers="vmx-pml"), host())
        assert finding.seen.endswith("lacks vmx-pml")

    @pytest.mark.parametrize(("number", "states"), [(1, []), (2, [State.UNKNOWN])])
    def test_where_libvirt_compares_nothing_the_nodes_have_to_be_identical(self, number, states):
        error = ProbeResult(1, "", "error: comparing with … is not supported for arch ppc64le")
        source, target = (
            Host(host(number=n).processor, None, lambda *_: error) for n in (1, number)
        )
        assert [each.state for each in examine(self.GUEST, source, target)] == states


class TestPassthrough:
    @pytest.mark.parametrize(
        ("source", "target"),
        [
            (host(has="monitor"), host()),
            (host(), host(has="monitor")),
            (host(has="x2apic", offers="x2apic"), host(offers="x2apic")),
            (host(has="succor", offers="succor"), host(unknown="succor")),
            (host(offers="pku", has="pku"), host(has="pku")),
        ],
        ids=["hidden", "hidden there", "emulated", "older libvirt", "same processor"],
    )
    def test_nodes_that_a_guest_cannot_tell_apart_are_fine(self, source, target):
        assert not examine(PASSTHROUGH, source, target)

    def test_a_feature_that_the_firmware_takes_from_guests_is_harmful(self):
        (finding,) = examine(PASSTHROUGH, host(has="monitor pku", offers="pku"), host())
        assert finding.effect is Effect.HARMS and finding.seen.endswith("which lacks pku")

    def test_another_model_is_judged_by_what_guests_get(self):
        source = host(has="monitor", withholds="avx2 vmx-ept")
        (finding,) = examine(PASSTHROUGH, source, host("Old", number=2))
        assert finding.state is State.WARNING
        (finding,) = examine(PASSTHROUGH, host(), host("Old", number=2))
        assert finding.effect is Effect.HARMS
