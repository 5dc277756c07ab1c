"""Journals that earlier versions left on a real cluster open whole, and are finished."""

from __future__ import annotations

import re
import shlex
import shutil
from contextlib import suppress
from datetime import datetime
from pathlib import Path

import pytest
from lxml import etree

from backends.clusters.simulated import SimulatedBackend, probes
from backends.clusters.simulated.state import Guest, MiB
from backends.journal.format import read
from backends.journal.intents import EvacuationIntent, MoveIntent
from backends.journal.store import Journal, Note
from backends.model.cluster import Constraint, ConstraintKind
from backends.model.commands import constraint_commands, resource_commands
from backends.model.errors import VmferryError, WorkflowFailed
from backends.model.replace import replace
from backends.operations.checks.safeguards import list_releases
from backends.operations.planning.proposal import Context
from backends.operations.resume import describe, find_interrupted, resume
from backends.operations.sending.marks import new_owner
from backends.operations.workflows.power.start.plan import StartOptions
from backends.operations.workflows.power.start.proposal import propose_start
from backends.operations.workflows.reboot.proposal import propose_rest
from backends.pacemaker.cib.editor import Editor
from backends.pacemaker.cib.overrides import as_records
from backends.pacemaker.cib.parser import parse_cib
from backends.pacemaker.cib.patches import apply_patch
from backends.pacemaker.dates import Clock
from support.operations.scene import boots, left_behind, living, rebooted, typed
from support.paths import TESTS
from support.virtual_clock import virtually
from support.workflow_helpers import carry_out, confirm_and_run

SAMPLES = TESTS / "samples" / "journals-of-the-lab"
WITH_PATCHES = ("3b3cbee7", "1f5bfed7", "addf79dc", "badc2839", "b7084998", "13caff92", "cad03e41")


@pytest.mark.parametrize("path", sorted(SAMPLES.glob("*/*.jsonl")), ids=lambda path: path.stem)
def test_every_line_is_read(path: Path) -> None:
    lines = [line for line in path.read_text().splitlines() if '"type":"journal"' not in line]
    contents = read(path.read_bytes())
    assert (len(contents.entries), contents.trouble) == (len(lines), None)
    assert contents.has_ended == path.parent.name.endswith("closed")
    assert "ing " in describe(contents.entries[0])


def rebuild(folder: Path, *, last_was_sent: bool = True) -> SimulatedBackend:
    """The VMs of the recorded CIB, after the journal's commands. They keep the real records of
    their probes."""
    lines = [
        line for path in sorted(folder.glob("*.jsonl")) for line in read(path.read_bytes()).entries
    ]
    evacuations = (line for line in lines if isinstance(line, EvacuationIntent))
    sources = {each.vm: intent.node for intent in evacuations for each in intent.evacuees}
    sources |= {line.vm: line.source for line in lines if isinstance(line, MoveIntent)}
    cib = parse_cib((folder / "cib.xml").read_bytes())
    backend = SimulatedBackend(3, 0, 1, 0, "calm", clock=lambda: lines[-1].at)
    state = backend.world.state
    state.name = cib.cluster_name
    for name in (vm.id for vm in cib.vms):
        guest = Guest(name, name, 1, 64 * MiB, 1.0, 0.0, 0.0, host=sources.get(name, "bravo"))
        probes = (op for op in cib.history[name] if op.task == "monitor" and not op.interval_ms)
        guest.history = {(op.node, "last"): op for op in probes}
        if folder.name.startswith(WITH_PATCHES):  # its patches name the operations by their ids
            guest.migrate_to_timeout_s, guest.migrate_from_timeout_s = 180.0, 60.0
            guest.operation_ids = {op: f"{name}-{op}" for op in ("migrate_to", "migrate_from")}
        state.guests[name] = guest
        state.touch(guest)
    for note in lines if last_was_sent else lines[:-1]:
        if isinstance(note, Note) and note.command:
            backend.world.advance(10)
            # A patch names the epoch of the lab, which this cluster does not have.
            typed(backend, *shlex.split(re.sub("<version>.*</version>", "", note.command)))
    return backend


@pytest.mark.parametrize(
    "case",
    sorted(path.name for end in ("killed", "interrupted") for path in SAMPLES.glob(f"*-{end}")),
)
@virtually
async def test_an_interrupted_one_is_finished(case: str, tmp_path: Path) -> None:
    journal = Journal(shutil.copytree(SAMPLES / case, tmp_path / "acts"))
    async with living(rebuild(SAMPLES / case)) as backend:
        before = boots(backend)
        for entry in find_interrupted(backend, journal).entries:
            try:
                await carry_out(resume, backend, entry)
            except WorkflowFailed as error:
                assert "the evacuation ended early" in str(error)
        if case.startswith("rolling-reboot"):
            await confirm_and_run(await propose_rest(Context(backend, journal)))
            assert backend.world.state.hosts["alpha"].boots == 2
        assert not list((tmp_path / "acts").glob("*.jsonl"))
        assert (left_behind(backend), boots(backend)) == ([], before)
        assert b"vmferry-" not in await backend.configuration()
        if case.startswith(WITH_PATCHES):
            assert b"on-fail" not in await backend.configuration()


@virtually
async def test_a_paused_rolling_reboot_is_continued(tmp_path: Path) -> None:
    folder = SAMPLES / "addf79dc-rolling-reboot-paused"
    journal = Journal(shutil.copytree(folder, tmp_path / "acts"))
    cluster = rebuild(folder)
    # The evacuation has sent this, and its journal is closed.
    typed(cluster, "crm_standby", "--node", "charlie", "--update", "on")
    async with living(cluster) as backend:
        state = backend.world.state
        before, node_boots = boots(backend), state.hosts["charlie"].boots
        assert b"vmferry-rolling-reboot" in await backend.configuration()
        await confirm_and_run(await propose_rest(Context(backend, journal)))
        assert (state.guests["app1"].host, state.hosts["charlie"].boots) == ("charlie", node_boots)
        assert (left_behind(backend), boots(backend)) == ([], before)
        assert b"vmferry-" not in await backend.configuration()
    assert not list((tmp_path / "acts").glob("*.jsonl"))


@virtually
async def test_a_rolling_reboot_of_journal_4_still_runs_its_update(tmp_path: Path) -> None:
    folder = SAMPLES / "badc2839-rolling-update"
    assert '"format":4' in min(folder.glob("*.jsonl")).read_text()
    journal = Journal(shutil.copytree(folder, tmp_path / "acts"))
    async with living(rebuild(folder)) as backend:
        alpha, before = backend.world.state.hosts["alpha"], boots(backend)
        for entry in find_interrupted(backend, journal).entries:
            with suppress(WorkflowFailed):  # The evacuation has ended early.
                await carry_out(resume, backend, entry)
        await confirm_and_run(await propose_rest(Context(backend, journal)))
        assert ([each.command for each in alpha.updates.values()], alpha.boots) == (["true"], 2)
        assert (left_behind(backend), boots(backend)) == ([], before)
        assert b"vmferry-" not in await backend.configuration()
    assert not list((tmp_path / "acts").glob("*.jsonl"))


def test_record_2_restores_the_home_that_its_move_has_displaced() -> None:
    cib = (SAMPLES / "badc2839-displaced-home/cib.xml").read_bytes()
    assert b'name="vmferry-format" value="2"' in cib
    [record] = parse_cib(cib).records
    own = record.displaced
    home = Constraint("cli-prefer-web1", "web1", own.node, ConstraintKind.PREFER, xml=own.xml)
    restore = constraint_commands.restore_preference(home, record.prefers)
    patch = Editor(cib, new_owner("run")).write([restore], [record], ())
    apply_patch(root := etree.fromstring(cib), patch.argv[-1])
    assert root.xpath("//rsc_location[@id='cli-prefer-web1']/@node") == ["alpha"]
    assert not root.xpath("//op/@on-fail | //*[starts-with(@id, 'vmferry-')]")


def test_record_3_lets_its_vm_migrate_again() -> None:
    cib = (SAMPLES / "9dd52366-consented-reboot/cib.xml").read_bytes()
    assert b'name="vmferry-format" value="3"' in cib
    root = etree.fromstring(cib)
    allow_migrate = "//primitive[@id='web2']/*/nvpair[@name='allow-migrate']/@value"
    assert root.xpath(allow_migrate) == ["false"]
    clear = constraint_commands.clear("web2")
    patch = Editor(cib, new_owner("run")).write([clear], parse_cib(cib).records, ())
    apply_patch(root, patch.argv[-1])
    assert root.xpath(allow_migrate) == ["true"]
    assert not root.xpath("//*[@id='cli-prefer-web2' or starts-with(@id, 'vmferry-')]")


@pytest.mark.parametrize(
    ("commit", "date"), [("13caff92", "2027-01-05T18:49:08Z"), ("cad03e41", "2027-01-08T19:44:41Z")]
)
def test_records_4_and_5_have_their_end_date(commit: str, date: str) -> None:
    cib = (SAMPLES / f"{commit}-migrate-killed/cib.xml").read_bytes()
    end = datetime.fromisoformat(date).timestamp()
    for now, is_held in ((end - 1, True), (end + 1, False)):
        parsed = parse_cib(cib, clock=Clock(now))
        assert [each.has_expired for each in parsed.records] == 2 * [not is_held]
        assert [vm.id for vm in parsed.vms if vm.maintenance] == is_held * ["app1"]


@pytest.mark.parametrize("case", ["13caff92-migrate-killed", "cad03e41-migrate-killed"])
@pytest.mark.parametrize("now", [1e9, 4e9], ids=["in force", "expired"])
def test_dated_records_are_reverted(case: str, now: float) -> None:
    cib = (SAMPLES / case / "cib.xml").read_bytes()
    records = parse_cib(cib, clock=Clock(now)).records
    edits = [*list_releases(records), constraint_commands.clear("web2")]
    patch = Editor(cib, new_owner("run"), now).write(edits, records)
    apply_patch(root := etree.fromstring(cib), patch.argv[-1])
    assert not root.xpath("//resources//rule | //utilization | //nvpair[@name='maintenance']")
    assert b"vmferry-" not in etree.tostring(root.find("configuration"))


def test_protection_and_tuning_of_the_journal_are_taken_back_in_the_real_cib() -> None:
    folder = SAMPLES / "8a14daca-migrate-killed"
    notes = (read(path.read_bytes()).entries[1:] for path in folder.glob("*.jsonl"))
    records = as_records(each for lines in notes for note in lines for each in note.blocked)
    cib = (folder / "cib.xml").read_bytes()
    patch = Editor(cib, new_owner("run")).write((), records, ())
    apply_patch(root := etree.fromstring(cib), patch.argv[-1])
    operations = root.xpath("//primitive[@id='web1']/operations/op[starts-with(@name, 'migrate')]")
    found = [(op.get("timeout"), op.get("on-fail"), len(op)) for op in operations]
    assert found == [("180s", None, 0), ("60s", None, 0)]


@pytest.mark.parametrize(
    ("case", "edits"),
    [
        (
            "3b3cbee7-migrate-killed",
            [resource_commands.release("app1", None), constraint_commands.clear("web2")],
        ),
        ("3b3cbee7-evacuate-interrupted", [constraint_commands.clear("web1")]),
        (
            "1f5bfed7-migrate-killed",
            [resource_commands.release("app1", None), constraint_commands.clear("web2")],
        ),
        ("1f5bfed7-evacuate-interrupted", [constraint_commands.clear("web1")]),
        (
            "addf79dc-migrate-killed",
            [resource_commands.release("app1", None), constraint_commands.clear("web2")],
        ),
        ("addf79dc-evacuate-interrupted", [constraint_commands.clear("web1")]),
        (
            "badc2839-migrate-killed",
            [resource_commands.release("app1", None), constraint_commands.clear("web2")],
        ),
        ("badc2839-evacuate-interrupted", [constraint_commands.clear("web1")]),
        *(
            (
                f"{commit}-migrate-killed",
                [resource_commands.release("app1", None), constraint_commands.clear("web2")],
            )
            for commit in ("b7084998", "13caff92", "cad03e41")
        ),
    ],
)
def test_records_are_reverted_in_the_real_cib(case, edits) -> None:
    def settings(root: etree._Element) -> list[dict[str, str]]:
        found = root.xpath("//primitive//op | //primitive/meta_attributes/* | //rsc_location")
        return [dict(each.attrib) for each in found]

    cib = (SAMPLES / case / "cib.xml").read_bytes()
    patch = Editor(cib, new_owner("run")).write(edits, parse_cib(cib).records, ())
    apply_patch(root := etree.fromstring(cib), patch.argv[-1])
    release = case.partition("-")[0]
    assert settings(root) == settings(etree.parse(SAMPLES / f"{release}-closed/cib.xml").getroot())


def give_db1_unsaved_disks(backend: SimulatedBackend, monkeypatch, overlay: str) -> None:
    """Let db1 run on an overlay and with a second disk, neither of which its config file has."""
    guest, describe = backend.world.guest("db1"), probes._domain
    guest.allow_migrate = False
    backend.world.state.touch(guest)

    def with_disks(**images: str) -> str:
        disks = "".join(
            "<disk type='file' device='disk'><driver name='qemu' type='raw' cache='none'/>"
            f"<source file='/srv/lab/images/{image}'/><target dev='{target}' bus='virtio'/></disk>"
            for target, image in images.items()
        )
        return re.sub("(?s)<disk .*</disk>", disks, describe(guest))

    def describe_running(each: Guest) -> str:
        if each.id != "db1":
            return describe(each)
        return with_disks(vda=overlay, vdb="data.img") if each.boots == 1 else saved

    saved = with_disks(vda="db1.img")
    for host in backend.world.state.hosts.values():
        host.files = {probes.config_file(guest): saved}
    monkeypatch.setattr(probes, "_domain", describe_running)


@pytest.mark.parametrize("last_was_sent", [True, False], ids=["sent", "not sent"])
@virtually
async def test_a_restart_with_accepted_losses_is_finished(last_was_sent, tmp_path, monkeypatch):
    folder = SAMPLES / "1f5bfed7-lossy-restart"
    journal = Journal(shutil.copytree(folder, tmp_path / "acts"))
    cluster = rebuild(folder, last_was_sent=last_was_sent)
    give_db1_unsaved_disks(cluster, monkeypatch, "db1.bak1")
    async with living(cluster) as backend:
        before = boots(backend)
        [entry] = find_interrupted(backend, journal).entries
        await carry_out(resume, backend, entry)
        assert rebooted(backend, before) == ({"db1"} if last_was_sent else set())
        assert b"vmferry-" not in await backend.configuration()
        assert not list((tmp_path / "acts").glob("*.jsonl"))


@pytest.mark.parametrize("overlay", ["db1.bak1", "db1.newer"])
@virtually
async def test_a_rolling_reboot_may_lose_only_what_was_accepted(overlay, tmp_path, monkeypatch):
    folder = SAMPLES / "1f5bfed7-lossy-reboot"
    journal = Journal(shutil.copytree(folder, tmp_path / "acts"))
    cluster = rebuild(folder, last_was_sent=False)
    give_db1_unsaved_disks(cluster, monkeypatch, overlay)
    async with living(cluster) as backend:
        before = boots(backend)
        for entry in find_interrupted(backend, journal).entries:
            await carry_out(resume, backend, entry)
        # The new plan would ask again. Without its losses, only the journal has any consent.
        rest = await propose_rest(Context(backend, journal))
        rest = replace(rest, stakes=replace(rest.stakes, losses=()))
        if overlay == "db1.newer":
            with pytest.raises(VmferryError, match=overlay):
                await confirm_and_run(rest)
            assert boots(backend) == before
            return
        await confirm_and_run(rest)
        assert (rebooted(backend, before), backend.world.state.hosts["bravo"].boots) == ({"db1"}, 2)


@pytest.mark.parametrize("case", ["1f5bfed7-shutdown", "1f5bfed7-start", "addf79dc-shutdown"])
@virtually
async def test_the_marks_of_a_shutdown_bring_each_vm_back_as_it_was(case, tmp_path):
    journal = Journal(shutil.copytree(SAMPLES / case, tmp_path / "acts"))
    cib = etree.parse(SAMPLES / case / "cib.xml")
    mark = "*/nvpair[@name='vmferry-shutdown']/@value"
    cluster = SimulatedBackend(3, 0, 1, 0, "calm")
    state = cluster.world.state
    state.name = "lab"
    for primitive in cib.xpath("//primitive[@type='VirtualDomain']"):
        name = primitive.get("id")
        role = str(primitive.xpath("string(*/nvpair[@name='target-role']/@value)"))
        guest = Guest(name, name, 1, 64 * MiB, 1.0, 0.0, 0.0, target_role=role)
        guest.shutdown_mark = str(primitive.xpath(f"string({mark})")) or None
        state.guests[name] = guest
        state.touch(guest)
    for node in cib.xpath(f"//nodes/node[{mark}]"):
        state.hosts[node.get("uname")].attributes = {"vmferry-shutdown": str(node.xpath(mark)[0])}

    async with living(cluster) as backend:
        assert not find_interrupted(backend, journal).entries
        await confirm_and_run(await propose_start(Context(backend, journal), StartOptions()))
        assert b"vmferry-" not in await backend.configuration()
    assert not list((tmp_path / "acts").glob("*.jsonl"))
    assert {name: (guest.host, guest.target_role) for name, guest in state.guests.items()} == {
        "web1": (None, "Stopped"),
        "web2": ("alpha", None),
        "db1": ("bravo", "Started"),
        "app1": ("charlie", None),
        "mail1": ("bravo", None),
    }
