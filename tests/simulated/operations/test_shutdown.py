"""Audit, evacuation, rolling reboot and fence test agree on whether a node may go down."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence

import pytest
from lxml import etree

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs
from backends.audit.run import audit
from backends.audit.shutdown import judge_shutdowns
from backends.audit.text import summary
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.resources import resources
from backends.clusters.simulated.state import MiB
from backends.doctor.examine import examine
from backends.journal.store import Journal
from backends.model.commands import node_commands
from backends.model.errors import BadConfiguration, Refused, WorkflowFailed
from backends.model.findings import (
    Facts,
    Finding,
    GuestDevices,
    GuestDisk,
    Probe,
    ProbeResult,
    Report,
    State,
    Topic,
)
from backends.model.impact import AT_RISK
from backends.model.reboot import Pause
from backends.model.replace import replace
from backends.model.resources import Resource
from backends.operations.planning.proposal import Context
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.fence_test import plan_fence_test
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from backends.pacemaker.quorum import parse_votes
from support.operations.acts import go_on, rolling_reboot
from support.operations.scene import living
from support.pacemaker.cibs import SAMPLES, nvpairs, vm
from support.storage.ceph import osd_answers
from support.storage.replicas import with_one_disk
from support.workflow_helpers import carry_out, confirm_and_run, written


class SmallCluster(SimulatedBackend):
    """With other answers of its nodes, and other fence devices."""

    def __init__(self, nodes: int = 2) -> None:
        super().__init__(nodes, 2, 1, speed=0, scenario="calm")
        self.answers: dict[str, ProbeResult] = {}
        self.devices: list[str] = []
        self.options: dict[str, str] = {}
        self.levels: list[str] = []
        for guest in self.world.state.guests.values():
            guest.dirty_rate_bytes_per_s, guest.memory_bytes, guest.apart_from = 0.0, 64 * MiB, None

    def count_votes_as(self, sample: str) -> None:
        self.answers["quorum"] = ProbeResult(0, (SAMPLES / f"quorum/{sample}.txt").read_text())

    def add_device(self, name: str, agent: str, **parameters: str) -> None:
        self.devices.append(vm(name, None, "", parameters, f'class="stonith" type="{agent}"'))

    async def stand_by(self, node: str) -> None:
        self.world.execute(node_commands.standby(node, on=True).argv)
        await self.advance(60)

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        facts = await super().collect(node, probes)
        outputs = {name: self.answers.get(name, each) for name, each in facts.outputs.items()}
        return replace(facts, outputs=outputs)

    async def configuration(self) -> bytes:
        root = etree.fromstring(await super().configuration())
        if self.devices or self.options:
            resources = root.find("configuration/resources")
            resources.remove(resources.find("primitive[@class='stonith']"))
            resources.extend(map(etree.fromstring, self.devices))
            options = etree.fromstring(nvpairs("cluster_property_set", "more", self.options))
            root.find("configuration/crm_config").append(options)
        topology = etree.SubElement(root.find("configuration"), "fencing-topology")
        for index, devices in enumerate(self.levels, 1):
            level = {"target-pattern": ".*", "index": str(index), "devices": devices}
            etree.SubElement(topology, "fencing-level", level)
        return etree.tostring(root)

    general_configuration = configuration


@pytest.fixture
async def backend() -> AsyncIterator[SmallCluster]:
    async with living(SmallCluster()) as cluster:
        yield cluster


async def verdict(backend: SmallCluster) -> str:
    return summary(await audit(backend), 0.0)


async def complaints(backend: SmallCluster, check: str) -> str:
    findings = (await examine(backend)).findings
    faults = (each for each in findings if each.state in (State.WRONG, State.WARNING))
    return "; ".join(f"{each.node}: {each.seen}" for each in faults if each.check == check)


@pytest.mark.parametrize(
    ("sample", "needed"),
    [
        ("device-healthy", set()),
        ("bravo-cut-off-asked-alpha", {"alpha"}),
        ("bravo-cut-off-asked-bravo", {"alpha"}),
        ("device-gone", {"alpha", "bravo"}),
    ],
)
async def test_a_survivor_needs_its_own_vote_of_the_quorum_device(
    backend: SmallCluster, sample: str, needed: set[str]
) -> None:
    backend.count_votes_as(sample)
    assert {str(each.loss) for each in (await audit(backend)).reports if each.collapse} == needed
    assert (await plan_rolling_reboot(backend)).left_out.keys() == needed
    assert ("quorum device gives bravo no vote" in await verdict(backend)) is bool(needed)
    assert ("bravo" in await complaints(backend, "quorum device")) is bool(needed)


@pytest.mark.parametrize(("setting", "decides"), [("", "1"), ("highest", "2"), ("2 1", "2")])
def test_half_of_the_votes_suffice_with_the_tie_breaker(setting: str, decides: str) -> None:
    text = (SAMPLES / "quorum/two-node.txt").read_text().replace("2Node", "AutoTieBreaker")
    text = text.replace("Quorum:           1", "Quorum:           2")
    votes = parse_votes(f"{text}quorum.auto_tie_breaker_node (str) = {setting}")
    assert [each for each in "12" if not votes.suffice_without([each])] == [decides]


@pytest.mark.parametrize(("setting", "decides"), [("", "2"), ("highest", "4"), ("1 3 2", "3")])
def test_a_node_that_is_down_breaks_no_tie(setting: str, decides: str) -> None:
    members = "".join(f"  {each}  1 node{each}\n" for each in "234")
    text = f"Expected votes: 4\nQuorum: 3\nFlags: Quorate AutoTieBreaker\n{members}"
    votes = parse_votes(f"{text}quorum.auto_tie_breaker_node (str) = {setting}", "1234")
    assert [each for each in "234" if not votes.suffice_without([each])] == [decides]


async def test_votes_are_counted_again_after_a_pause(
    backend: SmallCluster, journal: Journal
) -> None:
    plan = await plan_rolling_reboot(backend, ["alpha"], pauses=[Pause.BEFORE])
    await carry_out(rolling_reboot, backend, plan, journal)
    backend.count_votes_as("bravo-cut-off-asked-alpha")
    with pytest.raises(WorkflowFailed, match="no quorum"):
        await go_on(backend, journal)
    assert "reboot" not in written(backend)


@pytest.mark.parametrize(
    ("quorum", "disks", "resets"),
    [
        ("two-node", "", True),
        ("two-node", "1 /dev/a", True),
        ("two-node", "0 /dev/a", False),
        ("two-node", "0 /dev/a\n0 /dev/b\n1 /dev/c", False),
        ("device-healthy", "", False),
    ],
)
async def test_sbd_resets_the_last_of_two_nodes_without_its_disks(
    backend: SmallCluster, quorum: str, disks: str, resets: bool
) -> None:
    backend.count_votes_as(quorum)
    backend.options = {"have-watchdog": "true", "stonith-watchdog-timeout": "10s"}
    backend.answers["sbd"] = ProbeResult(0, f"startmode always\n{disks}\n")
    assert ("the watchdog would reset" in await verdict(backend)) is resets
    assert bool((await plan_rolling_reboot(backend)).left_out) is resets
    assert bool(await complaints(backend, "sbd")) is (resets or "1 " in disks)


@pytest.mark.parametrize(
    ("agent", "parameters", "why"),
    [
        ("fence_kdump", {"pcmk_host_list": "alpha bravo"}, "fence_kdump cannot isolate alpha"),
        ("external/ipmi", {"hostname": "bravo"}, "no fence device can fence alpha"),
        ("fence_watchdog", {"pcmk_host_list": "bravo"}, "no fence device can fence alpha"),
        ("fence_apc", {}, "the fencer has not confirmed"),
    ],
)
async def test_only_a_device_that_is_known_to_isolate_the_node_counts(
    backend: SmallCluster, agent: str, parameters: dict[str, str], why: str
) -> None:
    backend.add_device("device", agent, **parameters)
    backend.options = {"stonith-watchdog-timeout": "10s" if "watchdog" in agent else "0"}
    assert why in await verdict(backend)
    is_ruled_out = not (await audit(backend)).is_survived
    assert (why in await complaints(backend, "fencing")) is is_ruled_out, "the doctor agrees"


async def test_an_empty_node_that_no_device_can_fence_is_named(backend: SmallCluster) -> None:
    backend.add_device("ipmi", "fence_ipmilan", pcmk_host_list="alpha")
    await backend.stand_by("bravo")
    assert "no fence device can fence bravo" in (await audit(backend)).caveats


async def test_fence_device_targets_come_from_the_fencer(backend: SmallCluster) -> None:
    backend.add_device("pdu", "fence_apc")
    listed = ProbeResult(0, "pdu\n1 fence device found\n")
    backend.answers = {"fencers of alpha": listed, "fencers of bravo": listed}
    assert await verdict(backend) == "can survive the failure of any one node"
    backend.answers["fencers of alpha"] = ProbeResult(0, "0 fence devices found\n")
    assert (await verdict(backend)).startswith("cannot afford to lose alpha")


async def test_a_fence_test_needs_a_level_that_cuts_the_power(backend: SmallCluster) -> None:
    await backend.stand_by("bravo")
    for name in ("kdump", "scsi", "ipmilan"):
        backend.add_device(name, f"fence_{name}", pcmk_host_list="alpha bravo")
    backend.levels = ["kdump", "ipmilan", "scsi"]
    await plan_fence_test(backend, "bravo")
    backend.levels = ["kdump", "scsi", "ipmilan"]
    with pytest.raises(Refused, match="fence_scsi does not cut the power"):
        await plan_fence_test(backend, "bravo")


@pytest.mark.parametrize("action", ["off", "reboot"])
async def test_a_fence_test_says_that_the_node_stays_off(backend: SmallCluster, action) -> None:
    await backend.stand_by("bravo")
    backend.add_device("ipmi", "fence_ipmilan", pcmk_host_list="bravo", pcmk_reboot_action=action)
    warnings = (await plan_fence_test(backend, "bravo")).warnings
    assert any("bravo stays off" in text for text in warnings) is (action == "off")


@pytest.mark.parametrize("delay", ["", "no", "0", "later", "yes", "90"])
async def test_a_fence_test_says_that_sbd_may_start_too_soon(backend: SmallCluster, delay) -> None:
    await backend.stand_by("bravo")
    backend.options = {"have-watchdog": "true"}
    backend.answers["sbd"] = ProbeResult(0, f"startmode always\ndelay {delay}\n0 /dev/a\n")
    warnings = (await plan_fence_test(backend, "bravo")).warnings
    assert any("SBD_DELAY_START" in text for text in warnings) is (delay not in ("yes", "90"))


async def test_no_node_goes_down_whose_boot_starts_a_vm(backend: SmallCluster) -> None:
    backend.answers["autostart"] = ProbeResult(0, f"foreign\n{backend.cluster.vms[0].domain}\n")
    assert "would run twice" in (await plan_rolling_reboot(backend)).left_out["bravo"]
    await backend.stand_by("bravo")
    with pytest.raises(Refused, match="would run twice"):
        await plan_fence_test(backend, "bravo")


@pytest.mark.parametrize(
    ("daemon", "answers", "waits", "warns"),
    [
        ("ceph-osd", osd_answers("healthy"), False, False),
        ("ceph-osd", osd_answers("osd-down", health="healthy"), True, False),
        ("ceph-osd", osd_answers("healthy", health="osd-down"), True, False),
        ("ceph-osd", {"ceph osd": (11, ""), "ceph health": (0, "HEALTH_OK")}, True, False),
        ("ceph-osd", {"ceph osd": (1, "", "[errno 110] RADOS timed out")}, True, False),
        ("ceph-osd", {"ceph osd": (0, "{}"), "ceph health": (1, "", "timed out")}, True, False),
        ("ceph-osd", osd_answers("no-keyring"), False, True),
        ("ceph-mon", {"ceph mon": (11, "")}, True, False),
        ("ceph-mon", {}, False, True),
        ("glusterfsd", {"gluster heals": (0, "Number of entries: 0\n")}, False, False),
        ("glusterfsd", {"gluster heals": (0, "Number of entries: 3\n")}, True, False),
        ("glusterfsd", {"gluster heals": (1, "#volume a\n", "File too large")}, True, False),
        ("glusterfsd", {"gluster heals": (1, "", "Connection failed")}, True, False),
        ("glusterfsd", {"gluster heals": (1, "#volume a\nVolume a is not started")}, False, True),
        ("glusterfsd", {"gluster heals": (127, "")}, False, True),
        ("nfsd", {}, False, True),
    ],
)
async def test_storage_on_the_node_is_waited_for_or_named(
    backend: SmallCluster,
    daemon: str,
    answers: dict[str, tuple],
    waits: bool,
    warns: bool,
) -> None:
    backend.answers = {name: ProbeResult(*answer) for name, answer in answers.items()}
    backend.answers["processes"] = ProbeResult(
        0, f"1 systemd /sbin/init\n9 {daemon} {daemon} -i 0\n"
    )
    shutdown = (await judge_shutdowns(backend, ["alpha"]))["alpha"]
    assert (bool(shutdown.waits), bool(shutdown.unchecked)) == (waits, warns)


async def test_a_cluster_that_is_not_enabled_is_started(
    backend: SmallCluster, journal: Journal
) -> None:
    host = backend.world.state.hosts["bravo"]
    host.cluster_enabled = False
    host.tells["installed and running"] = "6.1.0-9\n5\n1 /boot/vmlinuz-6.1.0-18\n"
    plan = await plan_rolling_reboot(backend)
    starts = [(each.node, str(each)) for each in plan.commands if each.argv[0] == "systemctl"]
    assert starts == [("bravo", "systemctl start corosync pacemaker")]
    result = (await carry_out(rolling_reboot, backend, plan, journal))[-1].text
    assert result.startswith("2 nodes done, and all VMs are back; bravo is still outdated")


async def test_the_next_turn_waits_until_the_storage_is_promoted_again(
    backend, journal, monkeypatch
):
    back_at, alone = {}, []

    def with_late_promotions(state):
        hosts = [host for host in state.hosts.values() if host.online and not host.stands_by]
        now, roles = backend.cluster.taken_at, {}
        for host in hosts:
            is_late = host.boots > 1 and now < back_at.setdefault(host.name, now) + 400
            roles[host.name] = "Unpromoted" if is_late else "Promoted"
        if len(roles) == 1:
            alone.extend(roles.values())
        return (*resources(state), Resource("drbd", roles=tuple(roles.items())))

    monkeypatch.setattr("backends.clusters.simulated.resources.resources", with_late_promotions)
    await backend.advance(1)
    await carry_out(rolling_reboot, backend, await plan_rolling_reboot(backend), journal)
    assert len(back_at) == 2 and set(alone) == {"Promoted"}


async def test_quorum_only_node_is_no_obstacle(journal: Journal) -> None:
    async with living(SmallCluster(3)) as backend:
        await backend.stand_by("charlie")
        plan = await plan_rolling_reboot(backend, ["alpha", "bravo"])
        assert any(
            "charlie is in standby, but it must stay up" in each.text for each in plan.problems
        )
        await carry_out(rolling_reboot, backend, plan, journal)
        assert [host.boots for host in backend.world.state.hosts.values()] == [2, 2, 1]


@pytest.mark.parametrize("command", ["logger x && reboot", "sync; reboot", "yes | reboot"])
async def test_the_reboot_command_has_no_shell(backend: SmallCluster, command: str) -> None:
    with pytest.raises(BadConfiguration, match="sh -c"):
        await plan_rolling_reboot(backend, command=tuple(command.split()))
    assert (await plan_rolling_reboot(backend, command=("sh", "-c", command))).turns


async def test_doctor_and_reboot_plan_name_a_dead_link(backend: SmallCluster) -> None:
    assert await complaints(backend, "corosync links") == ""
    link = "LINK ID {} udp\n\tstatus:\n\t\tnodeid:          2:\t{}\n"
    links = link.format(0, "connected") + link.format(1, "disconnected")
    backend.world.state.hosts["alpha"].tells["corosync links"] = links
    assert await complaints(backend, "corosync links") == "alpha: link 1 to bravo is down"
    plan = await plan_rolling_reboot(backend, ["bravo"])
    assert plan.turns and any("link 1 to bravo is down" in each.text for each in plan.problems)


async def test_an_evacuation_says_before_and_afterwards_that_the_node_must_stay_up(
    backend: SmallCluster, journal: Journal
) -> None:
    backend.count_votes_as("device-gone")
    proposal = await propose_evacuation(Context(backend, journal), "alpha")
    assert any(text.startswith("do not reboot alpha") for text in proposal.briefing.warnings)
    assert "do not reboot alpha" in (await confirm_and_run(proposal))[-1].text


@pytest.mark.parametrize(("disk", "resyncs"), [("Diskless", False), ("Inconsistent", True)])
async def test_the_node_with_the_last_good_replica_is_needed(
    backend: SmallCluster, disk: str, resyncs: bool
) -> None:
    with_one_disk(backend, next(backend.world.state.on("alpha")).id, "alpha", disk)
    report = await examine(backend)
    losses = (await audit(backend, report=report)).reports
    assert [str(each.loss) for each in losses if not each.is_survived] == ["alpha"]
    alpha, bravo = (await judge_shutdowns(backend, ["alpha", "bravo"], report)).values()
    assert (bool(alpha.waits), bool(alpha.objections)) == (resyncs, not resyncs)
    assert not (bravo.waits or bravo.objections)


@pytest.mark.parametrize("holder", ["alpha", "bravo"], ids=["with the guest", "without"])
async def test_no_operation_takes_down_the_only_disk(
    backend: SmallCluster, journal: Journal, holder: str
) -> None:
    with_one_disk(backend, next(backend.world.state.on("alpha")).id, holder)
    report = await examine(backend)
    problems = judge_health(backend.cluster, HealthInputs(report)).urgent
    assert any("has lost its local disk" in each.text for each in problems)
    left_out = (await plan_rolling_reboot(backend)).left_out
    assert left_out.keys() == {holder} and f"only {holder} has the data" in left_out[holder]
    proposal = await propose_evacuation(Context(backend, journal, report=report), holder)
    assert any(text.startswith(f"do not reboot {holder}") for text in proposal.briefing.warnings)


async def test_no_standby_stops_the_only_disk(backend: SmallCluster, journal: Journal) -> None:
    with_one_disk(backend, next(backend.world.state.on("alpha")).id, "bravo")
    report = await examine(backend)
    managed = tuple(replace(each, is_managed=True) for each in report.replicas)
    context = Context(backend, journal, report=replace(report, replicas=managed))
    assert "has no usable disk" in (await propose_evacuation(context, "bravo")).refusal


async def test_the_power_of_the_only_disk_is_not_cut(backend: SmallCluster) -> None:
    await backend.stand_by("bravo")
    with_one_disk(backend, next(backend.world.state.on("alpha")).id, "bravo")
    with pytest.raises(Refused, match="only bravo has the data"):
        await plan_fence_test(backend, "bravo")


async def test_a_replica_that_does_not_answer_is_not_taken_for_good(backend: SmallCluster) -> None:
    with_one_disk(backend, next(backend.world.state.on("alpha")).id, "alpha", "UpToDate")
    assert (
        summary(await audit(backend, report=await examine(backend)), 0)
        == "can survive the failure of any one node"
    )
    backend.world.state.hosts["bravo"].tells["storage drbd proc"] = "?"
    report = await examine(backend)
    assert "DRBD on bravo has not reported" in summary(await audit(backend, report=report), 0)
    assert (await judge_shutdowns(backend, ["alpha"], report))["alpha"].waits


@pytest.mark.parametrize(("nodes", "survived"), [(2, False), (3, True)])
async def test_a_vm_that_can_start_on_no_other_node_does_not_come_back(nodes, survived) -> None:
    async with living(SmallCluster(nodes)) as backend:
        backend.world.state.hosts["bravo"].tells["config files"] = "12  /another.xml\n"
        without_alpha = (await audit(backend, report=await examine(backend))).reports[0]
        assert without_alpha.is_survived is survived
        assert all("is missing" in each.reason for each in without_alpha.down)


async def test_plan_names_what_will_not_start_after_the_boot(backend: SmallCluster) -> None:
    backend.answers["units at boot"] = ProbeResult(0, "pacemaker enabled\nsanlock disabled\n")
    backend.answers["mounts at boot"] = ProbeResult(0, "manual ocfs2 /srv/a\nmanual nfs /home\n")
    report = Report((), devices={"web1": GuestDevices((GuestDisk("vda", "/srv/a/web1.img"),), ())})
    unit, mount = (await judge_shutdowns(backend, ["alpha"], report))["alpha"].warnings
    assert "systemctl enable sanlock" in unit and "nothing mounts /srv/a" in mount


@pytest.mark.parametrize("probe", ["quorum", "autostart", "processes"])
async def test_a_late_answer_is_waited_for(backend: SmallCluster, probe: str) -> None:
    backend.answers[probe] = ProbeResult()
    [wait] = (await judge_shutdowns(backend, ["bravo"]))["bravo"].waits
    assert wait.endswith(f"did not respond in time to these checks: {probe}")


async def test_a_node_whose_fstab_would_mount_a_disk_twice_stays_up(backend: SmallCluster) -> None:
    seen = "/etc/fstab mounts /dev/sdb"
    found = Finding(Topic.STORAGE, "fstab", State.WRONG, seen, node="alpha", impact=AT_RISK)
    judged = await judge_shutdowns(backend, ["alpha", "bravo"], Report((found,)))
    assert "noauto" in judged["alpha"].objections[0] and not judged["bravo"].objections
