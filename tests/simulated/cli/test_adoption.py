"""`adopt`, `fix` and `release`, as they are typed."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
import uuid

import pytest
from lxml import etree

from backends.clusters.simulated import SimulatedBackend, World, cib, probes
from backends.clusters.simulated.state import GiB
from backends.doctor.checks.storage.disks import PLACES
from backends.model.commands import resource_commands
from backends.model.findings import ProbeResult
from backends.model.replace import replace
from backends.operations.sending.run import Run
from support.storage.cases import place, places

DONE, FAILED, USAGE, REFUSED = 0, 1, 2, 4
FILE, BARE = "/etc/libvirt/vm/wiki.xml", "legacy-erp"


@pytest.fixture
def world() -> World:
    """`wiki` runs on charlie."""
    return SimulatedBackend(3, 12, scenario="by-hand").world


@pytest.fixture
def run(vmferry, world):
    """Each command has a connection of its own. No guest may be restarted."""

    def boots() -> dict[str, int]:
        return {g.domain: g.boots for g in world.state.all_guests.values() if g.runs_on}

    def run(line: str, code: int = DONE, started: str | None = None) -> str:
        backend, before = SimulatedBackend(1, 0, speed=10, scenario="calm"), boots()
        backend.world = world
        ended = vmferry(*line.split(), on=backend)
        after = {name: count for name, count in boots().items() if name != started}
        assert (ended.code, after) == (code, before), ended.out + ended.err
        return ended.out if "--json" in line else ended.out + ended.err

    return run


def configuration(world: World) -> bytes:
    return etree.tostring(etree.fromstring(cib.cib(world.state)).find("configuration"))


def everything(world: World) -> object:
    return configuration(world), [(h.files, h.autostart) for h in world.state.hosts.values()]


def test_a_guest_is_adopted_migrated_and_released(run, world):
    before, hosts = configuration(world), world.state.hosts
    run("adopt wiki --yes")
    assert world.guest("wiki").host == "charlie"
    assert all(FILE in each.files and not each.autostart for each in hosts.values())
    assert "nothing to do" in run("adopt wiki --yes")
    run("migrate wiki alpha --yes")
    run("release wiki --yes")
    assert (world.state.unmanaged["wiki"].host, hosts["alpha"].defined) == ("alpha", {"wiki"})
    assert configuration(world) == before


@pytest.mark.parametrize("line", ["adopt wiki", f"fix {BARE}", "release api"])
def test_only_what_the_plan_has_is_sent_and_only_after_a_yes(run, world, line):
    before = everything(world)
    run(f"{line} --dry-run")
    run(line, REFUSED)
    assert everything(world) == before
    plan, *steps = map(json.loads, run(f"{line} --yes --json").splitlines())
    sent = [each["text"] for each in steps[:-2] if each["stage"] != "probing"]
    assert sent == [each["purpose"] for each in plan["commands"]]


@pytest.mark.parametrize("line", ["adopt wiki", f"fix {BARE}"])
def test_undo_restores_the_configuration(run, world, line):
    before = configuration(world)
    run(f"{line} --yes")
    assert configuration(world) != before
    run("undo --yes")
    assert configuration(world) == before
    run("undo --yes", REFUSED)


def test_undo_does_not_overwrite_what_was_set_since(run, world):
    run(f"fix {BARE} --yes")
    world.guest(BARE).migrate_to_timeout_s = 900.0
    assert "have changed since its fix" in run("undo --yes", REFUSED)


def test_options_override_the_habits(run, world):
    options = "--name vm_wiki --transport tcp --timeout stop=30 --definition /srv/w.xml"
    run(f"adopt wiki {options} --like db-primary --needs shared-storage --yes")
    guest = world.guest("vm_wiki")
    assert (guest.stop_timeout_s, guest.migrate_to_timeout_s, guest.on_fail) == (30, 300, "block")
    assert guest.parameters.items() >= {("config", "/srv/w.xml"), ("migration_transport", "tcp")}
    assert [*world.state.rules] == ["vm_wiki-after-shared-storage", "vm_wiki-with-shared-storage"]


def test_a_domain_that_is_taken_for_a_vm_leads_to_adopt(run):
    assert "`vmferry adopt wiki`" in run("move wiki alpha", USAGE)


@pytest.mark.parametrize(
    ("part", "mode"),
    [("", "644"), ("<sysinfo type='fwcfg'><entry name='opt/x'>hunter2</entry></sysinfo>", "600")],
)
def test_only_root_reads_a_definition_that_may_have_credentials(run, monkeypatch, part, mode):
    def answer(*asked):
        usual = usual_answer(*asked)
        return replace(usual, stdout=usual.stdout.replace("</domain>", f"{part}</domain>"))

    usual_answer = probes.answer
    monkeypatch.setattr(probes, "answer", answer)
    said = run("adopt wiki --dry-run")
    assert f"{FILE} {mode} " in said and "hunter2" not in said
    assert "hunter2" not in run("adopt wiki --dry-run --json")


def test_the_plan_has_the_input_that_its_commands_need(run, tmp_path):
    assert "standard input" in run("adopt wiki --dry-run")
    write = json.loads(run("adopt wiki --dry-run --json").splitlines()[0])["commands"][0]
    line = write["command"].replace(FILE, str(tmp_path / "wiki.xml"))
    subprocess.run(["sh", "-c", line], input=write["stdin"], text=True, check=True)
    assert "<name>wiki</name>" in (tmp_path / "wiki.xml").read_text()


TPM = "<tpm><backend type='emulator' version='2.0'/></tpm>"
KEPT_TPM = TPM.replace("/>", " persistent_state='yes'/>")
CARD = (
    "<interface type='bridge'><mac address='52:54:00:00:00:09'/><source bridge='br0'/></interface>"
)
LOCAL, NAS = ("/dev/vda1", "ext4", "/"), ("nas:/vm", "nfs4", "/var/lib/libvirt")


@pytest.fixture
def equip(monkeypatch):
    """Add devices to wiki's definition and to its guest, whose state is on `mount`."""
    usual_answer = probes.answer

    def equip(defined="", live="", *, mount=NAS, uefi=False):
        def answer(state, host, probe):
            if probe.name == PLACES:
                paths = (place(path, mount=mount) for path in shlex.split(probe.script)[4:])
                return ProbeResult(0, places(host.name, *paths))
            usual = usual_answer(state, host, probe)
            added = {"definition": defined, "guest xml": live, "domains": live}.get(probe.name, "")
            xml = usual.stdout.replace("</devices>", f"{added}</devices>")
            if state.all_guests["wiki"].host is None:
                xml = re.sub(r" id='\d+'", "", xml)
            return replace(
                usual, stdout=xml.replace("<os>", "<os firmware='efi'>" if uefi else "<os>")
            )

        monkeypatch.setattr(probes, "answer", answer)

    return equip


@pytest.mark.parametrize(
    ("guest", "steps"),
    [
        ({"defined": TPM, "live": TPM}, ["virsh edit"]),
        ({"defined": KEPT_TPM, "live": TPM}, []),
        ({"defined": KEPT_TPM, "live": KEPT_TPM, "mount": LOCAL}, ["cp -aT", "mount --bind"]),
        ({"uefi": True, "mount": LOCAL}, ["cp -aT", "virsh edit"]),
    ],
)
def test_a_guest_that_would_lose_state_is_refused_with_the_steps(run, world, equip, guest, steps):
    equip(**guest)
    before = everything(world)
    said = run("adopt wiki --yes --allow-unchecked --allow-reboot", REFUSED)
    printed = re.findall(r"(?m)^ +\d\. .*?(virsh \w+|cp -aT|mount --bind)", said)
    assert printed == ["virsh shutdown", *steps, "virsh start"]
    assert everything(world) == before


@pytest.mark.parametrize(
    ("live", "option"), [(KEPT_TPM, ""), (TPM, "--allow-state-loss"), (None, "")]
)
def test_the_file_and_libvirts_definition_get_a_persistent_tpm(run, world, equip, live, option):
    equip(TPM, live or TPM, uefi=True)
    if live is None:
        world.execute(("virsh", "destroy", "wiki"))
    plan = json.loads(run(f"adopt wiki --yes --json {option}").splitlines()[0])
    (define,) = (each for each in plan["commands"] if each["purpose"].startswith("define"))
    assert KEPT_TPM in define["stdin"] and KEPT_TPM in world.state.hosts["alpha"].files[FILE]


def test_a_hot_plugged_device_is_written_to_the_file(run, world, equip):
    equip(live=CARD)
    assert "52:54:00:00:00:09" in run("adopt wiki --yes")
    assert "52:54:00:00:00:09" in world.state.hosts["alpha"].files[FILE]


@pytest.mark.parametrize(
    ("live", "file", "lack"), [(CARD, "", ":09"), (KEPT_TPM, TPM, "persistent")]
)
def test_an_existing_file_that_loses_state_is_refused(run, world, equip, live, file, lack):
    xml = json.loads(run("adopt wiki --dry-run --json").splitlines()[0])["commands"][0]["stdin"]
    world.state.hosts["charlie"].files = {FILE: xml.replace("</devices>", f"{file}</devices>")}
    equip(live, live)
    assert lack in run(f"adopt wiki --yes --definition {FILE}", REFUSED)


@pytest.mark.parametrize("change", ["defined", "live"])
def test_a_device_that_is_added_after_the_plan_stops_the_adoption(run, equip, monkeypatch, change):
    async def add_device(*_):
        equip(**{change: CARD})

    monkeypatch.setattr(Run, "require_permission", add_device)
    assert "since the plan" in run("adopt wiki --yes", REFUSED)


@pytest.mark.parametrize(
    ("probe", "answer", "step"),
    [
        ("managed save", "wiki\n", "managedsave-remove wiki"),
        ("libvirt-guests", 'enabled\nON_BOOT="start"\n', "systemctl disable libvirt-guests"),
    ],
)
def test_a_guest_that_libvirt_would_resume_is_refused(run, world, probe, answer, step):
    defined = f"{uuid.uuid5(uuid.NAMESPACE_DNS, 'wiki')} wiki\n#autostart\n"
    world.state.hosts["charlie"].tells |= {"defined domains": defined, probe: answer}
    before = everything(world)
    assert step in run("adopt wiki --yes --allow-unchecked --allow-state-loss", REFUSED)
    assert everything(world) == before


def test_adopt_does_not_warn_of_the_autostart_that_it_turns_off(run, world):
    world.state.hosts["charlie"].tells["defined domains"] = "#autostart\nwiki\n"
    plan = run("adopt wiki --dry-run")
    assert "disable libvirt's autostart" in plan and "the doctor found:" not in plan


def test_a_first_start_that_discards_saved_memory_needs_consent(run, world, equip):
    equip()
    world.execute(("virsh", "destroy", "wiki"))
    run("adopt wiki --yes")
    defined = f"{uuid.uuid5(uuid.NAMESPACE_DNS, 'wiki')} wiki\n#autostart\n"
    for host in world.state.hosts.values():
        host.tells |= {"defined domains": defined, "managed save": "wiki\n"}
    assert "wiki loses its saved memory" in run("start wiki --yes", REFUSED)


def test_a_domain_that_is_shut_off_stays_so(run, world):
    world.execute(("virsh", "destroy", "wiki"))
    run("adopt wiki --yes")
    assert world.guest("wiki").target_role == "Stopped"


def test_a_guest_is_kept_from_nodes_that_lack_what_it_needs(run, world):
    for node in ("alpha", "bravo"):
        world.state.hosts[node].tells["devices"] = "link lo\n"
    said = run("adopt wiki --yes")
    assert "the VM can run only on charlie" in said and "br0" in said
    run("migrate wiki alpha --yes --allow-reboot", REFUSED)


def test_an_offline_node_needs_consent_and_is_not_banned(run, world):
    world.kill("bravo")
    world.advance(120)
    run("adopt wiki --yes", REFUSED)
    said = run("adopt wiki --yes --allow-unchecked --verbose")
    assert not world.state.rules
    assert f"bravo is offline, and does not get {FILE}" in " ".join(said.split())


def test_a_guest_is_not_drawn_to_an_offline_node_that_returns(run, world):
    assert "resource-stickiness" not in run("adopt wiki --dry-run --verbose")
    world.kill("bravo")
    world.advance(120)
    assert "resource-stickiness" in run("adopt wiki --dry-run --verbose")


@pytest.mark.parametrize(("words", "is_banned"), [("", True), ("--needs fencing", False)])
def test_a_node_in_standby_is_not_banned_for_what_pacemaker_may_start(run, world, words, is_banned):
    world.execute(("crm_standby", "--node", "bravo", "--update", "on"))
    world.advance(600)
    world.state.hosts["bravo"].tells["devices"] = "link lo\n"
    assert ("off bravo" in run(f"adopt wiki --dry-run {words}")) == is_banned


OBSTACLES = {
    "is running twice": lambda w: setattr(
        w.state.unmanaged["wiki"], "found_on", ("alpha", "charlie")
    ),
    "is not overwritten": lambda w: setattr(w.state.hosts["bravo"], "files", {FILE: "<mine/>"}),
    "cannot tell how wiki is defined": lambda w: w.stop_libvirt("bravo"),
    "enable-startup-probes": lambda w: setattr(w.state, "startup_probes", False),
    "charlie is in maintenance": lambda w: setattr(w.state.hosts["charlie"], "maintenance", True),
}


@pytest.mark.parametrize("reason", OBSTACLES)
def test_a_refused_adoption_changes_nothing(run, world, reason):
    OBSTACLES[reason](world)
    before = everything(world)
    assert reason in run("adopt wiki --yes --allow-unchecked", REFUSED)
    assert everything(world) == before


@pytest.mark.parametrize(
    ("words", "code"),
    [
        ("wiky", USAGE),
        ("wiki --template none", USAGE),
        ("wiki --needs none", USAGE),
        ("wiki --timeout stop=soon", USAGE),
        ("$(id)", REFUSED),
        ("wiki --name web1", REFUSED),
        ("wiki --name with-cache", REFUSED),
        ("wiki --definition wiki.xml", REFUSED),
        ("wiki --definition /etc/libvirt/vm/web1.xml", REFUSED),
        ("wiki --agent ocf:pacemaker:Dummy", REFUSED),
        ("wiki --from alpha", REFUSED),
    ],
)
def test_bad_arguments_change_nothing(run, world, words, code):
    before = everything(world)
    run(f"adopt {words} --yes", code)
    assert everything(world) == before


def test_a_fixed_vm_migrates_and_keeps_its_transport_when_it_is_tuned(run, world):
    guest = world.guest(BARE)
    guest.dirty_rate_bytes_per_s = 1.2 * GiB
    run(f"fix {BARE} --yes")
    assert "nothing to do" in run(f"fix {BARE} --yes")
    assert "auto-converge" in run(f"migrate {BARE} bravo --yes")
    assert (guest.host, guest.sent_parameters) == ("bravo", {"migration_transport": "ssh"})


def test_the_doctor_has_one_error_and_no_restart_for_a_missing_transport(run, world):
    world.guest(BARE).allow_migrate = True
    findings = json.loads(run("doctor --json", FAILED))["findings"]
    (error,) = (each for each in findings if each["state"] == "wrong")
    (fix,) = error["cures"]
    world.execute(fix["argv"])
    assert not fix["restarts"] and "LIVE" in run(f"migrate {BARE} bravo --yes")


def set_role(world: World, role: str) -> None:
    world.execute(resource_commands.set_meta(BARE, "target-role", role).argv)
    world.advance(120)


def transport_owners(world: World, vm: str) -> list[str]:
    path = f".//primitive[@id='{vm}']//nvpair[@name='migration_transport'][@value='ssh']/../.."
    return [each.tag for each in etree.fromstring(configuration(world)).iterfind(path)]


def test_a_new_vm_gets_its_transport_on_the_resource(run, world):
    assert "pcs" not in run(f"adopt wiki --like {BARE} --yes")
    assert transport_owners(world, "wiki") == ["primitive"]
    run("migrate wiki alpha --yes")


def test_a_running_vm_gets_its_transport_on_migrate_to_with_a_warning(run, world):
    world.guest(BARE).allow_migrate = True
    assert "pcs deletes this" in run("doctor", FAILED)
    assert "pcs resource update" in run(f"fix {BARE} --yes")
    assert transport_owners(world, BARE) == ["op"]


def test_a_stopped_vm_gets_its_transport_on_the_resource_and_undo_never_restarts_it(run, world):
    set_role(world, "Stopped")
    before = configuration(world)
    assert "pcs" not in run(f"fix {BARE} --yes")
    assert transport_owners(world, BARE) == ["primitive"]
    set_role(world, "Started")
    assert "would stop the guest" in run("undo --yes", REFUSED)
    set_role(world, "Stopped")
    run("undo --yes")
    assert configuration(world) == before


def test_a_vm_that_is_started_after_the_plan_gets_no_parameter(run, world, monkeypatch):
    async def start_first(*given):
        set_role(world, "Started")
        await usual(*given)

    usual = Run.require_permission
    set_role(world, "Stopped")
    monkeypatch.setattr(Run, "require_permission", start_first)
    run(f"fix {BARE} --yes", REFUSED, started=BARE)
    assert transport_owners(world, BARE) == []


def test_the_doctor_advises_a_parameter_of_the_resource_for_a_stopped_vm(run, world):
    world.guest(BARE).allow_migrate = True
    set_role(world, "Stopped")
    assert "--set-parameter migration_transport" in run("doctor", FAILED)


def test_no_migration_is_allowed_while_no_transport_works(run, world, monkeypatch):
    usual, denied = probes.answer, ProbeResult(1, "", "error: Host key verification failed.")
    monkeypatch.setattr(
        probes, "answer", lambda *it: denied if it[2].name.startswith("transport") else usual(*it)
    )
    assert "fix by hand" in run(f"fix {BARE} --yes", FAILED)
    guest = world.guest(BARE)
    assert (guest.allow_migrate, guest.migration_parameters) == (False, {})


def test_a_vm_that_its_group_would_restart_is_not_called_fit(run):
    assert "mail-ip" in run("fix mail --yes", REFUSED)


def test_a_release_names_the_dependents_first(run, world):
    assert run("release api --yes").splitlines()[1].endswith("no longer depend on api: cache")
