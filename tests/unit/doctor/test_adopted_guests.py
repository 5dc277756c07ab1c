"""What puts a guest at risk once Pacemaker runs it: its TPM, libvirt-guests, and no monitor."""

import pytest

from backends.doctor.checks.guest import resumption, stored, tpm
from backends.doctor.checks.resource import monitor
from backends.doctor.examine import judge
from backends.doctor.resources import parse_configuration
from backends.model.findings import State
from backends.model.impact import Now
from backends.model.replace import replace
from backends.pacemaker.cib.edits import edited
from support.doctor.cases import make, resource, vm

UUID = "11111111-2222-3333-4444-555555555555"
LISTED = f"{UUID} web1\n#autostart\n"
BIOS = (
    f"<domain><name>web1</name><uuid>{UUID}</uuid><os/>"
    "<devices><tpm><backend type='emulator'/></tpm></devices></domain>"
)
UEFI = BIOS.replace("<os/>", "<os firmware='efi'/>")
KEPT = BIOS.replace("'emulator'", "'emulator' persistent_state='yes'")


def examine(live, defined, file):
    """Judge the TPM of a VM that may run only on alpha."""
    vms = [(vm(node="alpha" if live else None), resource())]
    answers = {
        "domains": live,
        "defined domains": LISTED if defined else "",
        "contents of config files": f"\n#file /vm/web1.xml\n{file}",
    }
    dumps = stored.further_probes(make({"alpha": answers}, vms=vms), "alpha")
    context = make({"alpha": answers | {probe.name: defined for probe in dumps}}, vms=vms)
    pinned = replace(context.configuration, barred={"web1": frozenset({"bravo"})})
    return judge(replace(context, configuration=pinned), [tpm.CHECK])


@pytest.mark.parametrize(
    ("live", "defined", "file", "is_lost"),
    [
        (UEFI, "", UEFI, True),
        (BIOS, "", KEPT, True),
        (BIOS, BIOS, BIOS, True),
        (KEPT, BIOS, KEPT, True),
        ("", BIOS, KEPT, True),
        (UEFI, UEFI, UEFI, False),
        (BIOS, KEPT, KEPT, False),
        (KEPT, "", BIOS, False),
    ],
)
def test_a_volatile_tpm_is_a_risk_and_a_restart_says_if_it_is_lost(live, defined, file, is_lost):
    report = examine(live, defined, file)
    (finding,) = (each for each in report.findings if each.check == "TPM")
    assert finding.impact.now is Now.AT_RISK and finding.fixes
    assert bool(report.losses("web1", "alpha", "alpha")) == is_lost


def test_a_persistent_tpm_raises_no_warning():
    assert "TPM" not in {each.check for each in examine(KEPT, KEPT, KEPT).findings}


@pytest.mark.parametrize(
    ("defined", "service", "warns"),
    [
        (LISTED, 'enabled\nON_BOOT="start"\n#ON_BOOT=ignore\n', True),
        (LISTED, 'enabled\nON_BOOT="ignore"\nON_BOOT=start\n', True),
        (LISTED, "enabled\nON_BOOT=start\nON_BOOT='ignore'\n", False),
        (LISTED, 'disabled\nON_BOOT="start"\n', False),
        ("", 'enabled\nON_BOOT="start"\n', False),
    ],
)
def test_libvirt_guests_matters_only_if_it_starts_a_defined_vm(defined, service, warns):
    answers = {"defined domains": defined, "libvirt-guests": service, "managed save": ""}
    states = [each.state for each in resumption.judge(make({"alpha": answers}))]
    assert states == [State.WARNING] * warns


def with_operations(operations):
    return f"""<cib><configuration><resources>
      <primitive id="web1" class="ocf" provider="heartbeat" type="VirtualDomain">
        <operations>{operations}</operations>
      </primitive></resources></configuration></cib>""".encode()


def judge_monitor(cib):
    return list(monitor.judge(make(vms=[(vm(), parse_configuration(cib).resources["web1"])])))


@pytest.mark.parametrize(
    "options", ['interval="0"', 'interval="9" enabled="false"', 'interval="9" role="Stopped"']
)
def test_a_monitor_that_does_not_watch_the_running_guest_does_not_count(options):
    assert judge_monitor(with_operations(f'<op id="m" name="monitor" {options}/>'))


def test_the_fix_adds_a_missing_monitor():
    (finding,) = judge_monitor(cib := with_operations(""))
    assert not judge_monitor(edited(cib, [finding.fixes[0].command]))
