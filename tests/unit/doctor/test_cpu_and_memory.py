"""CPU, machine type, emulator and memory."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.doctor.checks.guest import cpu, memory
from backends.doctor.context import CheckContext
from backends.doctor.probes import domain
from backends.doctor.probes import probes as shared_probes
from backends.model.cluster import Node, NodeState
from backends.model.findings import Facts, MigrationPath, Probe, ProbeResult, State
from backends.model.impact import Effect
from backends.model.replace import replace
from support.doctor.cases import GiB, Text, found, make, only, resource, vm

# `virsh dumpxml` and `virsh capabilities` of libvirt 9.0, cut down to what is read.
DOMAIN = """\
<domain type='kvm' id='3'>
  <name>web1</name>
  <os><type arch='x86_64' machine='pc-q35-7.2'>hvm</type></os>
  <cpu mode='custom' match='exact' check='full'>
    <model fallback='forbid'>EPYC-Rome</model>
    <feature policy='require' name='x2apic'/>
  </cpu>
  <devices><emulator>/usr/bin/qemu-system-x86_64</emulator></devices>
</domain>

"""
PASSTHROUGH = DOMAIN.replace("mode='custom' match='exact'", "mode='host-passthrough'").replace(
    "<model fallback='forbid'>EPYC-Rome</model>", ""
)
CAPABILITIES = """\
<capabilities><host><uuid>1</uuid><cpu><arch>x86_64</arch><model>EPYC-Rome</model>
<vendor>AMD</vendor><feature name='vaes'/></cpu></host>
<guest><os_type>hvm</os_type><arch name='x86_64'>
<emulator>/usr/bin/qemu-system-x86_64</emulator>
<machine canonical='pc-q35-7.2' maxCpus='288'>q35</machine><machine>pc-i440fx-7.2</machine>
<domain type='qemu'/><domain type='kvm'/></arch></guest></capabilities>
"""
INCOMPATIBLE = ProbeResult(
    1,
    "",
    "error: Failed to compare hypervisor CPU with /dev/stdin\n"
    "error: the CPU is incompatible with host CPU: Host CPU does not provide required features: "
    "avx512f, hle\n",
)
SUPERSET = "The CPU provided by hypervisor on the host is a superset of CPU described in /dev/stdin"


def compared(context: CheckContext, node: str) -> Probe:
    asked = (*cpu.further_probes(context, node), *cpu.last_probes(context, node))
    (probe,) = [each for each in asked if each.name.startswith("cpu")]
    return probe


def machines(
    bravo: Text = SUPERSET, domain: str = DOMAIN, **changed: Text
) -> tuple[CheckContext, list[tuple[State, str | None, str | None]]]:
    """web1 runs on alpha and would go to bravo, of which `changed` is told."""
    first: dict[str, dict[str, Text]] = {
        "alpha": {"domains": domain, "capabilities": CAPABILITIES},
        "bravo": {"domains": "", "capabilities": CAPABILITIES},
    }
    asked = list(cpu.further_probes(make(first), "bravo"))
    first["bravo"].update({p.name: bravo for p in asked if p.name.startswith("cpu ")})
    first["bravo"]["emulators"] = "/usr/bin/qemu-system-x86_64\n"
    first["bravo"].update(changed)
    context = make(first)
    return context, found(cpu.judge, context)


class TestCpu:
    def test_one_that_can_run_there(self) -> None:
        assert machines()[1] == [(State.OK, None, "web1")]

    def test_the_cpu_that_it_has_is_compared_where_it_would_go(self) -> None:
        context = make({"alpha": {"domains": DOMAIN}, "bravo": {}})
        script = compared(context, "bravo").script
        assert "EPYC-Rome" in script and "x2apic" in script
        assert "--virttype kvm" in script and "--machine pc-q35-7.2" in script
        assert [each.name for each in cpu.further_probes(context, "alpha")] == ["emulators"]

    def test_guests_of_one_kind_are_compared_once(self) -> None:
        other = DOMAIN.replace("web1", "web2")
        pairs = [(vm(), resource()), (vm("web2"), resource("web2"))]
        context = make({"alpha": {"domains": DOMAIN + other}}, vms=pairs)
        assert compared(context, "bravo").name

    def test_one_that_cannot_run_there_says_what_is_lacking(self) -> None:
        context, findings = machines(INCOMPATIBLE)
        assert findings == [(State.WRONG, "bravo", "web1")]
        assert "lacks avx512f and hle" in only(cpu.judge, context, "cpu").seen

    @pytest.mark.parametrize(
        "output", [ProbeResult(), ProbeResult(1, "", "error: unknown command")]
    )
    def test_a_comparison_that_fails_is_unknown(self, output: ProbeResult) -> None:
        assert machines(output)[1] == [(State.UNKNOWN, "bravo", "web1")]

    def test_of_a_machine_type_that_is_not_there_the_cpu_is_not_compared(self) -> None:
        older = CAPABILITIES.replace("pc-q35-7.2", "pc-q35-6.0")
        refused = ProbeResult(
            1, "", "error: invalid argument: the machine 'pc-q35-7.2' is not supported"
        )
        _, told = machines(refused, capabilities=older)
        assert told == [(State.WRONG, "bravo", "web1")]

    def test_a_machine_type_that_is_not_there(self) -> None:
        context, _ = machines(capabilities=CAPABILITIES.replace("7.2", "6.2"))
        assert only(cpu.judge, context, "machine type").node == "bravo"

    @pytest.mark.parametrize(
        ("there", "why"), [("6.2.0", "is older"), ("10.0.2", "is newer"), ("7.2.9", "not know")]
    )
    def test_newer_releases_drop_machine_types(self, there: str, why: str) -> None:
        version = "Running hypervisor: QEMU {}\n"
        context, _ = machines(
            capabilities=CAPABILITIES.replace("7.2", "6.2"),
            **{"storage qemu": version.format(there)},
        )
        home = Facts("alpha", {"storage qemu": ProbeResult(0, version.format("7.2.1"))})
        finding = only(cpu.judge, context.with_facts({"alpha": home}), "machine type")
        assert why in finding.why

    def test_no_kvm_there(self) -> None:
        context, _ = machines(capabilities=CAPABILITIES.replace("<domain type='kvm'/>", ""))
        assert only(cpu.judge, context, "virtualisation").state is State.WRONG

    def test_another_emulator(self) -> None:
        assert machines(emulators="")[1] == [(State.WRONG, "bravo", "web1")]

    @pytest.mark.parametrize(
        ("context", "effect"),
        [
            (machines(INCOMPATIBLE)[0], Effect.SENDING_FAILS),
            (machines(capabilities=CAPABILITIES.replace("7.2", "6.2"))[0], Effect.SENDING_FAILS),
            (machines(emulators="")[0], Effect.SENDING_FAILS),
            (
                machines(
                    domain=PASSTHROUGH,
                    capabilities=CAPABILITIES.replace("<feature name='vaes'/>", ""),
                )[0],
                Effect.HARMS,
            ),
            (machines()[0], None),
        ],
    )
    def test_what_becomes_of_a_migration_there(
        self, context: CheckContext, effect: Effect | None
    ) -> None:
        (finding,) = cpu.judge(context)
        assert finding.effect is effect
        assert finding.affects("web1", "alpha", "bravo")
        assert finding.affects("web1", "alpha", "charlie") is (effect is None)

    def test_the_host_s_own_cpu_on_equal_hosts(self) -> None:
        assert machines(domain=PASSTHROUGH)[1] == [(State.OK, None, "web1")]

    def test_the_host_s_own_cpu_on_one_that_lacks_something(self) -> None:
        less = CAPABILITIES.replace("<feature name='vaes'/>", "")
        context, findings = machines(domain=PASSTHROUGH, capabilities=less)
        assert findings == [(State.WRONG, "bravo", "web1")]
        assert "lacks vaes" in only(cpu.judge, context, "cpu").seen

    def test_no_answer_from_where_it_runs_is_unknown(self) -> None:
        context = make({"alpha": {"domains": ProbeResult()}, "bravo": {}})
        assert found(cpu.judge, context) == [(State.UNKNOWN, "alpha", "web1")]

    def test_a_domain_with_another_name_than_its_vm_is_found_by_its_config_file(self) -> None:
        pairs = [(replace(vm("shop"), domain=None), resource("shop"))]
        asked = [p.name for p in shared_probes(make(vms=pairs), "alpha")]
        assert "domain names" in asked
        outputs: dict[str, dict[str, Text]] = {
            "alpha": {"domains": DOMAIN, "domain names": "/vm/shop.xml:<name>web1</name>\n"}
        }
        assert domain(make(outputs, vms=pairs), "shop") is not None
        assert "domain names" not in [p.name for p in shared_probes(make(), "alpha")]

    @given(st.text(max_size=200))
    def test_whatever_virsh_prints(self, text: str) -> None:
        context = make({"alpha": {"domains": DOMAIN + text}})
        assert domain(context, "web1") is not None
        list(cpu.judge(context))


def host(model="EPYC-Rome", features="vaes", vendor="AMD", family=None) -> str:
    signature = f"<signature family='{family}' model='1' stepping='0'/>" if family else ""
    listed = "".join(f"<feature name='{name}'/>" for name in features.split())
    described = CAPABILITIES.replace("EPYC-Rome", model).replace("AMD", vendor)
    return described.replace("<feature name='vaes'/>", signature + listed)


# `virsh cpu-compare --error` of libvirt 9.0.
HAS_ALL = "Host CPU is a superset of CPU described in /dev/stdin\n"
FAILED = "error: Failed to compare host CPU with /dev/stdin\nerror: "
LACKS = ProbeResult(
    1,
    "",
    f"{FAILED}the CPU is incompatible with host CPU: Host CPU does not provide required features: "
    "pku, erms\n",
)
UNKNOWN_MODEL = ProbeResult(1, "", f"{FAILED}internal error: Unknown CPU model EPYC-Milan\n")
ROME, MILAN = host(family=23), host("EPYC-Milan", "", family=25)


def between_hosts(alpha, bravo, on_bravo=HAS_ALL, on_alpha=LACKS, domain=PASSTHROUGH):
    """Return the findings for web1's move from alpha to bravo, and for its way back."""
    outputs: dict[str, dict[str, Text]] = {
        "alpha": {"domains": domain, "capabilities": alpha},
        "bravo": {"capabilities": bravo, "emulators": "/usr/bin/qemu-system-x86_64\n"},
    }
    for node, answer in (("alpha", on_alpha), ("bravo", on_bravo)):
        asked = cpu.last_probes(make(outputs), node)
        outputs[node] |= {each.name: answer for each in asked if "cpu-compare" in each.script}
    findings = list(cpu.judge(make(outputs)))
    (there,) = [each for each in findings if each.affects("web1", "alpha", "bravo")]
    return there, [each for each in findings if each.affects("web1", "bravo", "alpha")]


class TestTwoHostCpus:
    @pytest.mark.parametrize("mode", ["host-passthrough", "maximum"])
    @pytest.mark.parametrize("newer", [MILAN, host(features="vaes avx512f", family=23)])
    def test_a_superset_is_a_warning_and_the_way_back_is_harmful(self, mode, newer) -> None:
        domain = PASSTHROUGH.replace("host-passthrough", mode)
        there, (back,) = between_hosts(ROME, newer, domain=domain)
        assert (there.state, there.impact.migration) == (State.WARNING, Effect.RISKY)
        assert "lack" not in there.seen + there.why
        assert "hang or crash" in there.why and "cannot return to alpha live" in there.why
        assert (back.state, back.effect) == (State.WARNING, Effect.HARMS)

    @pytest.mark.parametrize(
        ("target", "answer", "said"),
        [
            (ROME, LACKS, "which lacks erms and pku"),
            (ROME, UNKNOWN_MODEL, "has not confirmed"),
            (ROME, ProbeResult(), "has not confirmed"),
            (host("Icelake-Server", vendor="Intel"), HAS_ALL, "another vendor"),
        ],
    )
    def test_any_other_cpu_harms_the_guest(self, target, answer, said) -> None:
        there, _ = between_hosts(MILAN, target, on_bravo=answer)
        assert (there.state, there.effect) == (State.WRONG, Effect.HARMS)
        assert said in there.seen

    def test_if_each_lacks_something_both_directions_are_harmful(self) -> None:
        there, (back,) = between_hosts(ROME, MILAN, on_bravo=LACKS)
        assert there.effect is back.effect is Effect.HARMS

    def test_a_feature_that_is_hidden_from_the_guest_is_not_missed(self) -> None:
        hidden = PASSTHROUGH.replace("'require' name='x2apic'", "'disable' name='vaes'")
        less = replace(LACKS, stderr=LACKS.stderr.replace("pku, erms", "vaes"))
        there, _ = between_hosts(host(), host(features=""), less, HAS_ALL, hidden)
        assert there.state is State.OK

    @pytest.mark.parametrize(("answer", "state"), [(UNKNOWN_MODEL, State.OK), (LACKS, State.WRONG)])
    def test_one_cpu_under_two_names_is_fine_unless_a_feature_is_off(self, answer, state):
        """A newer libvirt knows a model by its own name that was another one's with features."""
        there, _ = between_hosts(host("EPYC-Rome-v4", "", family=23), ROME, answer, HAS_ALL)
        assert there.state is state and "lacks vaes" not in there.seen

    def test_two_cpus_under_one_name_are_a_warning(self) -> None:
        assert between_hosts(ROME, host(family=25))[0].state is State.WARNING

    def test_cpus_that_libvirt_does_not_recognize_are_unknown(self) -> None:
        assert between_hosts(host(""), host(""))[0].state is State.UNKNOWN

    def test_the_target_is_asked_about_the_cpu_of_the_source(self) -> None:
        alpha = {"domains": PASSTHROUGH, "capabilities": ROME}
        script = compared(make({"alpha": alpha, "bravo": {"capabilities": MILAN}}), "bravo").script
        assert "<model>EPYC-Rome</model>" in script and '<feature name="vaes"/>' in script


def meminfo(gib: float) -> str:
    kib = int(gib * GiB) >> 10
    return f"MemTotal:       {kib * 2} kB\nMemFree:  17 kB\nMemAvailable:   {kib} kB\n"


class TestMemory:
    def room(self, needs_gib: float | None, **free: float) -> CheckContext:
        size = int(needs_gib * GiB) if needs_gib is not None else None
        outputs = {node: {"memory": meminfo(gib)} for node, gib in free.items()}
        return make(outputs, nodes=list(free), vms=[(vm(memory_bytes=size), resource())])

    def test_it_fits_everywhere(self) -> None:
        context = self.room(4, alpha=0, bravo=5, charlie=5)
        assert only(memory.judge, context, "room").state is State.OK

    def test_it_fits_not_everywhere(self) -> None:
        finding = only(memory.judge, self.room(4, alpha=9, bravo=5, charlie=3), "room")
        assert finding.state is State.WARNING
        assert "charlie has 3.0 GiB" in finding.seen and "bravo" not in finding.seen
        assert finding.paths == (MigrationPath(target="charlie"),)

    def test_it_fits_nowhere(self) -> None:
        finding = only(memory.judge, self.room(4, alpha=9, bravo=1), "room")
        assert finding.state is State.WRONG

    def test_unknown_sizes(self) -> None:
        assert only(memory.judge, self.room(None, alpha=9, bravo=1), "room").state is State.UNKNOWN
        context = make({"alpha": {"memory": "nonsense"}, "bravo": {"memory": meminfo(4)}})
        assert (State.UNKNOWN, "alpha", None) in found(memory.judge, context, "room")

    def test_a_size_that_only_the_domain_says(self) -> None:
        xml = DOMAIN.replace("<os>", f"<memory unit='KiB'>{4 * GiB >> 10}</memory><os>")
        outputs: dict[str, dict[str, Text]] = {
            "alpha": {"memory": meminfo(9), "domains": xml},
            "bravo": {"memory": meminfo(1)},
        }
        context = make(outputs, vms=[(vm(memory_bytes=None), resource())])
        assert "4.0 GiB needed" in only(memory.judge, context, "room").seen
        assert only(memory.judge, context, "loss of the node").concerns == ("web1",)

    def test_the_loss_of_a_node_with_room_for_all(self) -> None:
        pairs = [(vm(f"vm{n}", memory_bytes=3 * GiB), resource(f"vm{n}")) for n in range(2)]
        outputs = {"*": {"memory": meminfo(4)}}
        context = make(outputs, nodes=["alpha", "bravo", "charlie"], vms=pairs)
        assert found(memory.judge, context, "loss of the node") == [(State.OK, "alpha", None)]

    def test_vms_fit_although_the_largest_must_not_take_the_roomiest_node(self) -> None:
        sizes = {"db": 24, "web1": 16, "web2": 16}
        pairs = [(vm(name, memory_bytes=gib * GiB), resource(name)) for name, gib in sizes.items()]
        outputs = {"bravo": {"memory": meminfo(36)}, "charlie": {"memory": meminfo(28)}}
        context = make(outputs, nodes=["alpha", "bravo", "charlie"], vms=pairs)
        assert found(memory.judge, context, "loss of the node") == [(State.OK, "alpha", None)]

    def test_ballooned_guest_can_migrate_to_a_node_where_it_could_not_start(self) -> None:
        pairs = [(replace(vm("db", memory_bytes=8 * GiB), resident_bytes=GiB), resource("db"))]
        context = make({"*": {"memory": meminfo(4)}}, vms=pairs)
        assert only(memory.judge, context, "room").state is State.OK
        assert only(memory.judge, context, "loss of the node").state is State.WARNING

    def test_the_loss_of_a_node_without(self) -> None:
        pairs = [(vm(f"vm{n}", memory_bytes=3 * GiB), resource(f"vm{n}")) for n in range(2)]
        context = make({"*": {"memory": meminfo(4)}}, vms=pairs)
        finding = only(memory.judge, context, "loss of the node")
        assert (finding.state, finding.node) == (State.WARNING, "alpha")
        assert len(finding.concerns) == 1

    @pytest.mark.parametrize(
        ("page", "free", "state"),
        [
            ("<page size='2048' unit='KiB'/>", {2048: 4096}, State.OK),
            ("<page size='2' unit='MiB'/>", {2048: 1024}, State.WRONG),
            ("<page size='1048576' unit='KiB'/>", {2048: 4096, 1048576: 1}, State.WRONG),
            ("", {2048: 4096}, State.OK),
        ],
        ids=["enough", "too few", "of another size", "of the default size"],
    )
    def test_huge_pages_are_room_for_who_asks_for_them(
        self, page: str, free: dict[int, int], state: State
    ) -> None:
        """Set aside, they are not available; what is available is not theirs."""
        backing = f"<memoryBacking><hugepages>{page}</hugepages></memoryBacking><os>"
        backing = f"<memory unit='KiB'>{4 << 20}</memory>{backing}"
        huge = "".join(
            f"/sys/kernel/mm/hugepages/hugepages-{size}kB/free_hugepages:{count}\n"
            for size, count in free.items()
        )
        room = meminfo(1) + "HugePages_Free: 7\nHugepagesize:       2048 kB\n" + huge
        outputs: dict[str, dict[str, Text]] = {
            "alpha": {"memory": room, "domains": DOMAIN.replace("<os>", backing)},
            "bravo": {"memory": room},
        }
        context = make(outputs, vms=[(vm(memory_bytes=4 * GiB), resource())])
        finding = only(memory.judge, context, "room")
        assert finding.state is state
        assert finding.effect is (None if state is State.OK else Effect.SENDING_FAILS)
        lost = found(memory.judge, context, "loss of the node")
        assert lost == [(State.OK if state is State.OK else State.WARNING, "alpha", None)]

    def test_a_node_in_standby_is_no_room(self) -> None:
        standby = replace(Node("bravo", "2", NodeState.STANDBY))
        context = make(
            {"*": {"memory": meminfo(64)}},
            nodes=["alpha", standby, "charlie"],
        )
        assert "bravo" not in only(memory.judge, context, "room").seen
