"""What real servers answer about their CPUs must not stop a migration that libvirt would carry out.

The CPUs are small examples of our own. `SUITE=hardware` has recorded ones, and libvirt's library.
"""

import pytest
from lxml import etree

from backends.model.findings import ProbeResult, State
from backends.model.impact import Effect
from backends.model.replace import replace
from support.doctor.cpu_nodes import KEEPING_QEMU, QEMU, Host, ask_doctor, cpu_of, examine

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


class TestUpdateOnAmd:
    """From 10.1 on, QEMU does not offer arch-capabilities and its bits on AMD."""

    FEATURES = "arch-capabilities mds-no gds-no"
    GUEST = cpu_of("New", require=FEATURES.split())

    @staticmethod
    def node(model="New", vendor="AMD", binary=KEEPING_QEMU, **features):
        plain = host(model, **features)
        processor = plain.processor.replace("</model>", f"</model><vendor>{vendor}</vendor>")
        return replace(plain, processor=processor, binary=binary)

    @pytest.fixture
    def old(self):
        return self.node(offers=self.FEATURES, binary=QEMU)

    @pytest.mark.parametrize(
        "machine", ["pc-i440fx-7.2", "pc-q35-10.0", "pc-q35-rhel10.0.0", "pc-q35-noble"]
    )
    def test_a_guest_goes_to_the_updated_node_and_on_and_back(self, old, machine):
        new = self.node()
        for source, target in ((old, new), (new, new), (new, old)):
            assert not examine(self.GUEST, source, target, machine)

    @pytest.mark.parametrize("bit", ["ssb-no", "taa-no", "rfds-no", "bhi-no", "its-no"])
    def test_each_bit_of_the_register_is_hidden_with_it(self, bit):
        features = f"arch-capabilities {bit}"
        guest = cpu_of("New", require=features.split())
        assert not examine(guest, self.node(offers=features), self.node())

    def test_what_else_the_target_lacks_is_named_alone(self, old):
        (finding,) = examine(self.GUEST, old, self.node("Old"))
        assert finding.effect is Effect.SENDING_FAILS and finding.seen.endswith("lacks avx2")

    @pytest.mark.parametrize("is_updated", [False, True])
    def test_a_node_that_offers_the_register_has_only_the_bits_that_it_names(self, old, is_updated):
        source = self.node() if is_updated else old
        (finding,) = examine(self.GUEST, source, self.node(offers="arch-capabilities mds-no"))
        assert finding.effect is Effect.SENDING_FAILS and finding.seen.endswith("lacks gds-no")

    @pytest.mark.parametrize("is_updated", [False, True])
    def test_a_qemu_without_the_fix_really_lacks_them(self, old, is_updated):
        (finding,) = examine(self.GUEST, self.node() if is_updated else old, self.node(binary=QEMU))
        assert finding.effect is Effect.SENDING_FAILS and "arch-capabilities" in finding.seen

    @pytest.mark.parametrize("machine", ["pc-q35-10.1", "pc-i440fx-10.2", "pc-q35-11.0"])
    def test_a_new_machine_type_does_not_get_them(self, old, machine):
        (finding,) = examine(self.GUEST, old, self.node(), machine)
        assert finding.effect is Effect.SENDING_FAILS

    @pytest.mark.parametrize(
        ("ours", "theirs"), [("Intel", "Intel"), ("Intel", "AMD"), ("AMD", "Intel")]
    )
    def test_on_intel_nothing_is_hidden(self, ours, theirs):
        source = self.node(vendor=ours, offers=self.FEATURES)
        (finding,) = examine(self.GUEST, source, self.node(vendor=theirs))
        assert finding.effect is Effect.SENDING_FAILS

    @pytest.mark.parametrize(
        ("model", "effect"), [("New", Effect.UNKNOWN), ("Old", Effect.SENDING_FAILS)]
    )
    def test_an_emulator_that_is_a_script_tells_nothing(self, old, model, effect):
        (finding,) = examine(self.GUEST, old, self.node(model, binary="#!/bin/sh"))
        assert finding.impact.migration is effect

    def test_a_config_file_that_requires_them_does_not_start_there(self, old):
        report = ask_doctor(self.GUEST, old, self.node(), file=self.GUEST)
        (finding,) = report.start_failures("web1", "alpha", "bravo")
        assert finding.impact.migration is Effect.NONE
        assert "arch-capabilities, mds-no and gds-no" in finding.seen
        assert not report.start_failures("web1", "alpha", "alpha")

    @pytest.mark.parametrize(
        ("file", "has"),
        [
            ("<cpu mode='host-model'/>", ""),
            (GUEST.replace("<cpu ", "<cpu check='none' "), ""),
            (GUEST.replace("<cpu ", "<cpu check='full' "), ""),
            (GUEST.replace("require", "optional"), ""),
            (cpu_of("New"), ""),
            (GUEST, "arch-capabilities"),
        ],
        ids=["host-model", "unchecked", "dumped", "optional", "as advised", "nested"],
    )
    def test_other_guests_can_fail_over_to_the_updated_node(self, old, file, has):
        report = ask_doctor(self.GUEST, old, self.node(has=has), file=file)
        assert not report.start_failures("web1", "alpha", "bravo")
        assert not report.restart_doubts("web1", "alpha", "bravo")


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
