"""What the commands do with a guest that differs from its config file."""

import json
import re

import pytest

from backends.clusters.simulated import SimulatedBackend, probes
from backends.doctor.checks.guest import syntax
from backends.model.errors import Refused
from backends.model.findings import ProbeResult
from backends.operations.sending.run import Run

VM, FILE = "api", "/etc/libvirt/vm/api.xml"
DISK = "<disk type='file'><source file='/vm/new.img'/><target dev='vdb'/></disk></devices>"
STARTED = "2020-01-01 00:00:00.000+0000: starting up libvirt"
RESTART = f"restart {VM} --yes --allow-reboot"


class Site:
    def __init__(self, vmferry):
        self.vmferry, self.world = vmferry, SimulatedBackend(3, 12, scenario="calm").world
        self.hosts, self.guest = self.world.state.hosts, self.world.guest(VM)
        self.home = self.hosts[self.guest.host]
        self.current = probes.list_files(self.world.state, self.home, [FILE])[FILE]
        self.stale = self.current.replace("vms/api", "vms/base")

    def run(self, line, code=0):
        backend = SimulatedBackend(1, 0, speed=10, scenario="calm")
        backend.world = self.world
        ended = self.vmferry(*line.split(), on=backend)
        assert code in (None, ended.code), ended.out + ended.err
        return ended.out if "--json" in line else ended.out + ended.err

    def write(self, xml):
        for host in self.hosts.values():
            host.files = {FILE: xml}

    def define(self, xml):
        self.home.defined = frozenset({VM})
        self.home.tells["defined domains"] = f"8a1f0000-0000-4000-8000-45b963397aa4 {VM}\n"
        self.home.tells["definition"] = self.home.tells["definitions"] = xml

    def edit(self, xml, arguments=None):
        """Change the file after the guest's boot. By default, it has booted with all it has."""
        self.write(xml)
        mac = re.search("mac address='(.*?)'", self.current)[1]
        arguments = arguments or f'-device mac={mac}\n-blockdev {{"image":"api"}}'
        self.home.tells[f"boots of {VM}"] = f"{STARTED}\n{arguments}\n"
        for host in self.hosts.values():
            host.tells[f"edits of {FILE}"] = "1700000000 1700000000\n"

    def set(self, **parameters):
        self.guest.parameters = self.guest.started_with = {**self.guest.parameters, **parameters}

    def troubles(self):
        findings = json.loads(self.run("doctor --json", None))["findings"]
        own = (each for each in findings if each["check"] in ("running guest", "config file"))
        return [each["state"] for each in own if each["state"] != "ok"]


@pytest.fixture
def site(vmferry):
    return Site(vmferry)


@pytest.fixture
def sent(monkeypatch):
    commands, on_node = [], Run.on_node

    async def record(run, command, stage):
        commands.append(command)
        await on_node(run, command, stage)

    monkeypatch.setattr(Run, "on_node", record)
    return commands


def test_a_move_on_an_overlay_says_that_a_backup_may_be_running(site, monkeypatch):
    base = "<backingStore type='network'><source protocol='rbd' name='vms/base'/></backingStore>"
    target, describe = "<target dev='vda'", probes._domain
    monkeypatch.setattr(probes, "_domain", lambda vm: describe(vm).replace(target, base + target))
    site.write(site.stale)
    assert "A backup may be running" in site.run(f"move {VM} bravo --dry-run")


def test_fix_shows_the_difference_and_updates_all_nodes(site):
    site.write(site.stale)
    boots = site.guest.boots
    assert site.troubles() == ["wrong"]
    assert "-      <source protocol='rbd' name='vms/base'>" in site.run(f"fix {VM}", 4)
    assert site.home.files == {FILE: site.stale}
    site.run(f"fix {VM} --yes")
    for host in site.hosts.values():
        assert [xml for path, xml in host.files.items() if path != FILE] == [site.stale]
    assert (site.troubles(), site.guest.boots) == ([], boots)
    assert "nothing to do" in site.run(f"fix {VM} --yes")


@pytest.mark.parametrize(
    "secret",
    [
        "<x passwd='hunter2'/>",
        "<entry><![CDATA[hunter2]]></entry>",
        '<qemu:arg xmlns:qemu="q" value="hunter2"/>',
    ],
)
def test_secrets_stay_in_the_file_and_out_of_the_plan(site, secret):
    site.write(site.stale.replace("io='native'/>", f"io='native'/>{secret}"))
    said = site.run(f"fix {VM} --yes --json")
    assert "******" in said
    assert "hunter2" not in said
    assert "hunter2" in site.home.files[FILE]


@pytest.mark.parametrize("error", [KeyboardInterrupt, Refused("lost")])
@pytest.mark.parametrize("written", [1, 2])
def test_an_interrupted_update_is_reported_until_it_is_repeated(site, monkeypatch, written, error):
    site.write(site.stale)
    on_node = Run.on_node

    async def interrupt(run, command, stage):
        if sum(host.files[FILE] != site.stale for host in site.hosts.values()) == written:
            raise error
        await on_node(run, command, stage)

    with monkeypatch.context() as patch:
        patch.setattr(Run, "on_node", interrupt)
        assert "up-to-date" not in site.run(f"fix {VM} --yes", None)
    assert site.troubles() == ["wrong"]
    site.run(f"fix {VM} --yes")
    assert site.troubles() == []


def test_a_file_that_is_edited_after_the_plan_is_not_overwritten(site, monkeypatch, sent):
    async def edit(*_):
        site.write(f"{site.stale}<!-- edited -->")

    site.write(site.stale)
    monkeypatch.setattr(Run, "require_permission", edit)
    assert "changed since the plan" in site.run(f"fix {VM} --yes", 1)
    assert sent == []


def test_a_stale_majority_is_not_copied_over_the_current_file(site):
    site.write(site.stale)
    site.home.files = {FILE: site.current}
    assert site.troubles() == ["wrong", "wrong"]
    assert "scp" not in site.run("doctor", None)
    site.run(f"fix {VM} --yes")
    assert {host.files[FILE] for host in site.hosts.values()} == {site.current}


def test_a_pending_edit_does_not_hold_up_a_stop(site):
    site.write(site.current.replace("</devices>", DISK))
    assert site.troubles() == ["warning"]
    site.run(f"stop {VM} --yes --allow-reboot")


@pytest.mark.parametrize(
    ("content", "state"),
    [
        ("<domain", "wrong"),
        ("\n<?xml version='1.0'?><domain/>", "wrong"),
        ("<domain><!-- f\N{REPLACEMENT CHARACTER}r --></domain>", "wrong"),
        ("cat: x: Permission denied", "unknown"),
    ],
)
def test_a_bad_file_is_not_fine_even_without_the_test_driver(site, monkeypatch, content, state):
    answer_with(monkeypatch, syntax.NAME, ProbeResult(1, "", "error: failed to connect"))
    site.write(content)
    assert site.troubles() == [state]


@pytest.mark.parametrize(("force_stop", "code"), [("false", 0), ("true", 4)])
def test_save_config_on_stop_saves_a_transient_guest_at_a_graceful_stop(site, force_stop, code):
    site.write(site.stale)
    site.set(save_config_on_stop="true", force_stop=force_stop)
    assert "vms/api" in site.run(f"stop {VM} --yes --allow-reboot", code)


@pytest.mark.parametrize(("saves", "state"), [("false", "warning"), ("true", "wrong")])
def test_a_stale_definition_in_libvirt_is_an_error_if_the_agent_saves_it(site, sent, saves, state):
    site.define(site.stale)
    site.set(save_config_on_stop=saves)
    assert site.troubles() == [state]
    site.run(f"fix {VM} --yes")
    assert ["vms/api" in each.stdin for each in sent] == [True]


@pytest.mark.parametrize("is_defined", [False, True])
def test_release_defines_the_guest_as_it_runs_with_the_edits_of_its_file(site, sent, is_defined):
    site.write(site.stale.replace("</devices>", DISK))
    if is_defined:
        site.define(site.stale)
    said = site.run(f"release {VM} --yes")
    assert all(each in sent[0].stdin and each in said for each in ("vms/api", "new.img"))


def answer_with(monkeypatch, name, result):
    answer = probes.answer
    monkeypatch.setattr(
        probes, "answer", lambda *asked: result if asked[2].name == name else answer(*asked)
    )


def test_an_image_that_only_the_file_names_has_to_exist(site, monkeypatch):
    site.write(site.current.replace("</devices>", DISK))
    answer_with(monkeypatch, "lacks for a start", ProbeResult(0, "file /vm/new.img\n"))
    assert site.troubles() == ["wrong", "warning"]
    assert "new.img" in site.run(f"restart {VM} --allow-reboot --dry-run", None)


@pytest.mark.parametrize("probe", ["domains", "contents of config files"])
def test_a_stop_says_that_the_comparison_got_no_answer(site, monkeypatch, probe):
    answer_with(monkeypatch, probe, ProbeResult())
    assert "NOT CHECKED" in site.run(f"stop {VM} --allow-reboot --dry-run", None)


def without(tag, xml):
    edited = re.sub(f"<{tag} .*?</{tag}>", "", xml, count=1, flags=re.DOTALL)
    assert edited != xml
    return edited


@pytest.mark.parametrize(
    "line",
    [
        f"restart {VM} --yes --allow-reboot",
        f"stop {VM} --yes --allow-reboot",
        "shutdown-cluster --yes",
        "check",
        "audit",
    ],
)
def test_a_device_without_state_that_the_file_lacks_changes_no_exit_code(vmferry, site, line):
    untouched = vmferry(*line.split(), on=SimulatedBackend(3, 12, speed=10, scenario="calm"))
    assert untouched.code in (0, 1)
    site.write(without("interface", site.current))
    assert "STATE LOSS" not in site.run(line, untouched.code)


@pytest.mark.parametrize("tag", ["interface", "disk"])
def test_a_device_that_was_edited_out_stays_out_and_needs_no_consent(site, sent, tag):
    site.edit(without(tag, site.current))
    assert site.troubles() == ["warning"]
    site.run(f"fix {VM} --yes")
    assert sent == []
    site.run(RESTART)


def test_a_stop_finds_the_boot_of_a_guest_that_has_migrated(site):
    site.edit(without("disk", site.current))
    log, arrived = f"boots of {VM}", STARTED.replace("2020", "2021")
    booted, site.home.tells[log] = site.home.tells[log], f"{arrived}\n-incoming defer\n"
    site.run(RESTART, 4)
    other = next(each for each in site.hosts.values() if each is not site.home)
    other.tells[log] = f"{booted}2021-01-01 00:00:09.000+0000: shutting down, reason=migrated\n"
    site.run(RESTART)


def test_fix_saves_a_hot_plugged_disk_beside_a_changed_mac_address(site):
    mac = re.search("mac address='(.*?)'", site.current)[1]
    site.edit(without("disk", site.current).replace(mac, "52:54:00:00:00:99"), f"-device mac={mac}")
    site.run(f"fix {VM} --yes")
    for host in site.hosts.values():
        assert "vms/api" in host.files[FILE]
        assert mac not in host.files[FILE]


def test_fix_keeps_an_edit_that_only_another_node_has(site):
    site.edit(without("disk", site.current), "-smp 1")
    other = next(each for each in site.hosts.values() if each is not site.home)
    other.files = {FILE: other.files[FILE].replace("br0", "br7")}
    site.run(f"fix {VM} --yes")
    assert all(each in other.files[FILE] for each in ("br7", "vms/api"))


def test_a_replaced_image_is_put_back_only_on_request(site, sent):
    site.edit(site.stale)
    assert "--as-running" in site.run(f"fix {VM} --yes", 4)
    assert sent == []
    site.run(f"fix {VM} --yes --as-running")
    assert site.troubles() == []


def test_release_does_not_undo_an_edit(site, sent):
    site.edit(without("interface", site.current))
    site.run(f"release {VM} --yes")
    assert FILE in sent[0].argv


def after_the_plan(monkeypatch, change):
    async def permit(*_):
        change()

    monkeypatch.setattr(Run, "require_permission", permit)


def test_a_move_is_refused_if_the_file_leaves_the_target_after_the_plan(site, monkeypatch):
    target = next(each for each in site.hosts.values() if each is not site.home)
    after_the_plan(monkeypatch, lambda: target.tells.update({"config files": "1  /other.xml"}))
    assert f"{FILE} is missing" in site.run(f"migrate {VM} {target.name} --yes", 4)
    assert site.guest.host == site.home.name


def test_a_path_in_another_encoding_that_libvirt_accepts_is_not_taken_for_drift(site):
    site.write(site.current.replace("vms/api", "vms/\N{REPLACEMENT CHARACTER}pi"))
    assert site.troubles() == ["unknown"]
    assert "NOT CHECKED" in site.run(RESTART)
