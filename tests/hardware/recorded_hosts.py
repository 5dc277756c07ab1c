"""The doctor on the hosts that libvirt's sources have recorded, with the libvirt of each release.

`make test-lab SUITE=hardware INPUTS=DIR` runs this file, where DIR is `tests` of those sources. It
is no part of the other tests.
"""

from __future__ import annotations

import os
from itertools import permutations, product
from pathlib import Path

import pytest
from lxml import etree

from backends.model.findings import ProbeResult, State
from backends.model.impact import Effect
from hardware.nodes import Libvirt, Recording, start_guest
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
TOPOLOGIES = sorted({path.parent for path in FOLDER.glob("virhostcpudata/*/node")})
assert WITH_KVM and HYPERVISORS and TOPOLOGIES, f"{FOLDER} is not `tests` of libvirt's sources"

PASSTHROUGH = "<cpu mode='host-passthrough' check='none' migratable='on'/>"
OLDEST_FIRST = (releases.HOST, "trixie", "sid")
INSTRUCTIONS = {
    (1, "ecx"): {"ssse3": 9, "fma": 12, "sse4.2": 20, "aes": 25, "avx": 28, "f16c": 29},
    (7, "ebx"): {"bmi1": 3, "avx2": 5, "avx512f": 16, "adx": 19, "sha-ni": 29},
}
"""Their bits in CPUID, so that libvirt's names do not decide what is expected."""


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
    root, libvirt = etree.parse(path), libvirts[-1]
    arch, model = root.findtext("arch"), root.find("cpu/mode[@name='host-model']")
    model.tag = "cpu"
    model.attrib.clear()
    offer = etree.tostring(model, encoding="unicode", with_tail=False)
    name = "" if arch == "s390x" else f"<model>{model.findtext('model')}</model>"
    compare = libvirt.compare if arch == "x86_64" else compare_elsewhere(arch)
    host = Host(f"<cpu><arch>{arch}</arch>{name}</cpu>", offer, compare, arch)
    guests = [PASSTHROUGH, offer]
    if arch == "x86_64":
        guests += [start_guest(libvirt, host, mode) for mode in ("host-model", "custom")]
    for guest in guests:
        assert not examine(guest, host, host), guest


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
