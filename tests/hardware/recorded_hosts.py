"""The doctor on the hosts that libvirt's sources have recorded, with the libvirt of each release.

`make test-lab SUITE=hardware INPUTS=DIR` runs this file, where DIR is `tests` of those sources. It
is no part of the other tests.
"""

from __future__ import annotations

import os
import re
from itertools import combinations, permutations, product
from pathlib import Path

import pytest
from lxml import etree

from backends.doctor.checks.guest import amd_features
from backends.model.findings import ProbeResult, State
from backends.model.impact import Effect
from backends.model.replace import replace
from hardware.nodes import Hypervisor, Libvirt, Recording, read_host_model, start_guest
from lab import releases
from support.doctor.cpu_nodes import Host, examine

pytestmark = pytest.mark.lab
FOLDER = Path(os.environ["VMFERRY_HARDWARE_INPUTS"])
RECORDINGS = list(Recording.read_all(FOLDER))
WITH_KVM = [each for each in RECORDINGS if each.properties]
HYPERVISORS = [
    path
    for path in sorted(FOLDER.glob("domaincapsdata/qemu_*.xml"))
    if etree.parse(path).findtext("domain") == "kvm"
    if etree.parse(path).find("cpu/mode[@name='host-model']/model") is not None
]
UPDATES = [
    (old, new)
    for old, new in combinations(sorted(Hypervisor.read_all(FOLDER), key=lambda h: h.version), 2)
    if old.brand == new.brand and old.version < new.version
]
TOPOLOGIES = sorted({path.parent for path in FOLDER.glob("virhostcpudata/*/node")})
assert WITH_KVM and UPDATES and TOPOLOGIES, f"{FOLDER} is not `tests` of libvirt's sources"

PASSTHROUGH = "<cpu mode='host-passthrough' check='none' migratable='on'/>"
OLDEST_FIRST = (releases.HOST, "trixie", "sid")
INSTRUCTIONS = {
    (1, "ecx"): {"ssse3": 9, "fma": 12, "sse4.2": 20, "aes": 25, "avx": 28, "f16c": 29},
    (7, "ebx"): {"bmi1": 3, "avx2": 5, "avx512f": 16, "adx": 19, "sha-ni": 29},
}
"""Their bits in CPUID, so that libvirt's names do not decide what is expected."""
LOST_WITH_THE_KERNEL = {"xsaves": ("Ryzen 9 3900X", (8, 1))}
"""What a machine has really lost between two recordings, so that libvirt refuses the guest too.
Linux turns XSAVES off on Zen 2 because of an erratum."""


@pytest.fixture(scope="module")
def libvirts():
    roots = releases.prepare(OLDEST_FIRST)
    started = [Libvirt(roots[name].directory) for name in OLDEST_FIRST]
    yield started
    for each in started:
        each.close()


def is_understood(libvirt, cpu):
    """Whether the release knows all that a migration sends. Otherwise it refuses the guest."""
    sent = "model/text() | feature[@policy='require' or not(starts-with(@name, 'vmx-'))]/@name"
    return all(name in libvirt.names for name in etree.fromstring(cpu).xpath(sent))


@pytest.mark.parametrize("recording", RECORDINGS, ids=lambda each: each.name)
def test_a_guest_migrates_between_identical_nodes(recording, libvirts):
    modes = ["host-passthrough", "maximum"]
    if recording.properties:
        modes += ["host-model", "custom"]
    hosts = {libvirt: recording.boot(libvirt) for libvirt in libvirts}
    for mode, ours, theirs in product(modes, libvirts, libvirts):
        source, target = hosts[ours], hosts[theirs]
        guest = start_guest(ours, source, mode)
        findings = examine(guest, source, target)
        case = mode, libvirts.index(ours), libvirts.index(theirs)
        if is_understood(theirs, guest):
            assert not findings, case
        else:
            assert libvirts.index(theirs) < libvirts.index(ours), case
            assert ["Unknown CPU" in each.seen for each in findings] == [True], case


def lacks_instructions(source, target):
    for (leaf, register), bits in INSTRUCTIONS.items():
        (used, _), (_, there) = (each.read_register(leaf, register) for each in (source, target))
        if any(used >> bit & 1 and not there >> bit & 1 for bit in bits.values()):
            return True
    return False


@pytest.mark.parametrize(("ours", "theirs"), [(0, 0), (2, 2), (0, 2), (2, 0)])
def test_an_older_cpu_of_the_same_vendor_is_no_target(ours, theirs, libvirts):
    sources = {each: each.boot(libvirts[ours]) for each in WITH_KVM}
    targets = {each: each.boot(libvirts[theirs]) for each in WITH_KVM}
    vendors = {
        each: etree.fromstring(sources[each].processor).findtext("vendor") for each in sources
    }
    pairs = [
        (newer, older)
        for newer, older in permutations(WITH_KVM, 2)
        if vendors[newer] == vendors[older] and lacks_instructions(newer, older)
    ]
    assert len(pairs) > 100
    for newer, older in pairs:
        source, target, case = sources[newer], targets[older], (newer.name, older.name)
        assert [f.effect for f in examine(PASSTHROUGH, source, target)] == [Effect.HARMS], case
        guest = start_guest(libvirts[ours], source, "host-model")
        (finding,) = examine(guest, source, target)
        if is_understood(libvirts[theirs], guest):
            assert finding.effect is Effect.SENDING_FAILS, case
            assert "topoext" not in finding.seen, case
        else:
            assert finding.state is State.UNKNOWN, case


def compare_elsewhere(arch):
    """Answer as libvirt does where its own driver for x86 is not used."""
    if arch == "s390x":
        return lambda _host, _cpu: ProbeResult(0, "CPU described in /dev/stdin is identical")
    error = f"error: comparing with the hypervisor CPU is not supported for arch {arch}\n"
    return lambda _host, _cpu: ProbeResult(1, "", error)


@pytest.mark.parametrize("path", HYPERVISORS, ids=lambda path: path.stem)
def test_a_guest_migrates_between_identical_hypervisors(path, libvirts):
    libvirt, arch, model = libvirts[-1], etree.parse(path).findtext("arch"), read_host_model(path)
    offer = etree.tostring(model, encoding="unicode", with_tail=False)
    name = "" if arch == "s390x" else f"<model>{model.findtext('model')}</model>"
    compare = libvirt.compare if arch == "x86_64" else compare_elsewhere(arch)
    host = Host(f"<cpu><arch>{arch}</arch>{name}</cpu>", offer, compare, arch)
    guests = [PASSTHROUGH, offer]
    if arch == "x86_64":
        guests += [start_guest(libvirt, host, mode) for mode in ("host-model", "custom")]
    for guest in guests:
        assert not examine(guest, host, host), guest


def test_the_doctor_knows_each_bit_of_arch_capabilities(libvirts):
    assert set(libvirts[-1].get("list_register")) == amd_features.HIDDEN


def assert_refused_only_for(lacking, findings, case):
    if not lacking:
        assert not findings, case
        return
    (finding,) = findings
    named = set(re.split(", | and ", finding.seen.partition("that node lacks ")[2]))
    assert finding.effect is Effect.SENDING_FAILS, case
    assert {name for name in named if not name.endswith(" more")} <= lacking, case


@pytest.mark.parametrize(("old", "new"), UPDATES, ids=str)
def test_a_guest_migrates_to_a_later_recording_of_its_machine_and_back(old, new, libvirts):
    libvirt = libvirts[-1]
    before = old.boot(libvirt)
    after = replace(new.boot(libvirt), processor=before.processor)
    assert not examine(PASSTHROUGH, before, after)
    for mode in ("host-model", "custom"):
        guest = start_guest(libvirt, before, mode)
        lost = {
            name
            for name, (brand, since) in LOST_WITH_THE_KERNEL.items()
            if brand in new.brand and old.version < since <= new.version
        } & libvirt.list_features(guest)
        assert_refused_only_for(lost, examine(guest, before, after), mode)
        assert not examine(guest, after, before), mode
        assert not examine(guest, after, after), mode
    newer = start_guest(libvirt, after, "host-model")
    gained = libvirt.list_features(newer) - libvirt.list_features(before.offer) - {"topoext"}
    assert_refused_only_for(gained, examine(newer, after, before), "booted after the update")


@pytest.mark.parametrize("recording", WITH_KVM, ids=lambda each: each.name)
def test_a_guest_migrates_to_the_qemu_of_a_later_release_and_back(recording, libvirts):
    """These include Intel's CPUs, of which libvirt no longer records one with several QEMUs."""
    register = set(libvirts[-1].get("list_register"))
    hosts = {libvirt: recording.boot_with_qemu(libvirt, register) for libvirt in libvirts}
    for old, new in combinations(libvirts, 2):
        for mode in ("host-passthrough", "host-model", "custom"):
            guest = start_guest(old, hosts[old], mode)
            case = mode, libvirts.index(old), libvirts.index(new)
            for source, target in ((old, new), (new, new), (new, old)):
                assert not examine(guest, hosts[source], hosts[target]), case


@pytest.mark.parametrize("folder", TOPOLOGIES, ids=lambda path: path.name)
def test_a_pinned_guest_migrates_between_identical_nodes(folder, libvirts):
    """libvirt lists only the CPUs that are online, and a range may include the others."""
    cells, last = {}, 0
    for cpu in folder.glob("node/node[0-9]*/cpu[0-9]*"):
        number, state = int(cpu.name[3:]), folder / "cpu" / cpu.name / "online"
        last = max(last, number)
        if not state.exists() or state.read_text().strip() == "1":
            cells.setdefault(cpu.parent.name[4:], []).append(f"<cpu id='{number}'/>")
    listed = "".join(f"<cell id='{n}'><cpus>{''.join(c)}</cpus></cell>" for n, c in cells.items())
    booted = WITH_KVM[0].boot(libvirts[0])
    topology = f"<topology><cells>{listed}</cells></topology>"
    host = Host(booted.processor, booted.offer, booted.compare, topology=topology)
    pins = f"<cputune><emulatorpin cpuset='0-{last}'/></cputune>"
    pins += f"<numatune><memory mode='strict' nodeset='{','.join(cells)}'/></numatune>"
    assert not examine(PASSTHROUGH + pins, host, host)
