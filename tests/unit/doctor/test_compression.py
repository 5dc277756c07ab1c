"""A site's own streams or compression harm the guest if QEMU then drops cleared pages."""

import pytest

from backends.doctor.checks.guest.compression import judge
from backends.doctor.probes import VERSION
from backends.model.findings import State
from backends.model.impact import Effect
from support.doctor.cases import make, resource, vm

ZSTD = "--unsafe --parallel --compressed --comp-methods zstd --comp-zstd-level 3 --verbose"
IN_A_FILE = "maps /var/lib/libvirt/qemu/ram/1-web1/pc.ram\nend of maps"


def find(
    running,
    installed="10.0.2",
    there="10.0.2",
    options=ZSTD,
    machine="pc-q35-9.0",
    maps="end of maps",
):
    xml = f"<domain><name>web1</name><os><type machine='{machine}'>hvm</type></os></domain>"
    alpha = {"domains": xml, VERSION.name: f"Running hypervisor: QEMU {installed}"}
    if running:
        alpha["running-qemu web1"] = f"QEMU emulator version {running}\n{maps}\n"
    outputs = {"alpha": alpha, "bravo": {VERSION.name: f"Running hypervisor: QEMU {there}"}}
    own = resource(parameters={"migrate_options": options}, operations={"migrate_to": {}})
    return [*judge(make(outputs, vms=[(vm(), own)]))]


@pytest.mark.parametrize("running", ["9.0.0", "9.0.4", "9.1.2", "9.2.0"])
@pytest.mark.parametrize("method", ["zstd", "zlib"])
def test_the_running_qemu_counts_even_after_an_update(running, method):
    [finding] = find(running, options=ZSTD.replace("methods zstd", f"methods={method}"))
    assert (finding.state, finding.effect) == (State.WRONG, Effect.HARMS)
    assert running in finding.seen and finding.affects("web1", "alpha", "bravo")


@pytest.mark.parametrize("running", ["8.2.2", "9.1.3", "9.2.1", "11.1.0"])
def test_other_releases_are_harmless(running):
    assert not find(running, installed="9.1.0")


def test_old_machine_types_and_other_options_are_spared():
    assert not find("9.1.0", machine="pc-i440fx-8.2")
    assert not find("9.1.0", options="--parallel")
    assert not find("9.1.0", options="--compressed --comp-methods xbzrle")
    assert find("9.1.0", machine="pc-q35-rhel9.6.0")


@pytest.mark.parametrize(
    ("installed", "states"), [("9.1.0", [State.WRONG]), ("10.0.2", [State.UNKNOWN]), ("8.2.2", [])]
)
def test_a_login_that_cannot_read_the_process_goes_by_the_installed_release(installed, states):
    assert [each.state for each in find(None, installed)] == states


def test_only_the_way_back_from_a_faulty_target_is_harmful():
    [finding] = find("10.0.2", there="9.2.0")
    assert finding.affects("web1", "bravo", "alpha")
    assert not finding.affects("web1", "alpha", "bravo")


def test_the_fix_keeps_the_other_options_and_restarts_nothing():
    [finding] = find("9.1.0")
    assert "--unsafe --parallel --verbose" in str(finding.fixes[0].command)
    assert not any(each.restarts for each in finding.fixes)


@pytest.mark.parametrize("running", ["9.1.0", "10.0.2", "11.1.0"])
@pytest.mark.parametrize(
    "options", [ZSTD, "--unsafe --parallel-connections=4 --parallel --zerocopy --verbose"]
)
def test_streams_harm_memory_in_a_file_on_every_path(running, options):
    [finding] = find(running, options=options, maps=IN_A_FILE)
    assert finding.state is State.WRONG and finding.impact.needs_restart
    assert finding.affects("web1", "alpha", "bravo") and finding.affects("web1", "bravo", "alpha")
    assert "1-web1/pc.ram" in finding.seen
    assert 'value="--unsafe --verbose"' in str(finding.fixes[0].command)


def test_memory_in_a_file_is_safe_without_streams_and_before_qemu_9():
    assert not find("10.0.2", options="--unsafe", maps=IN_A_FILE)
    assert not find("10.0.2", machine="pc-q35-8.2", maps=IN_A_FILE)
    assert not find("8.2.2", machine="pc-q35-noble", maps=IN_A_FILE)


def test_streams_are_not_checked_if_the_mappings_cannot_be_read():
    [finding] = find("10.0.2", options="--parallel", maps="")
    assert (finding.state, finding.impact.migration) == (State.UNKNOWN, Effect.UNKNOWN)
