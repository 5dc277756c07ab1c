"""Any node that can answer is asked about the storage. If none can, no node goes down unasked."""

import pytest

from backends.audit.run import audit
from backends.audit.shutdown import judge_shutdowns
from backends.audit.text import summary
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import MiB
from backends.doctor.examine import examine
from backends.model.commands import node_commands
from backends.model.errors import Refused, WorkflowFailed
from backends.model.findings import ProbeResult
from backends.model.reboot import Pause
from backends.model.replace import replace
from backends.model.replicas import StorageServer
from backends.operations.execution import run_proposal
from backends.operations.planning.proposal import Consent, Context
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.fence_test import propose_fence_test
from backends.operations.workflows.reboot.examination import judge_node_shutdown
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from backends.operations.workflows.reboot.proposal import propose_rest
from support.operations.acts import rolling_reboot
from support.operations.scene import living
from support.storage.recordings import results
from support.storage.replicas import on_drbd
from support.workflow_helpers import carry_out, confirm_and_run

NODES = ("alpha", "bravo", "charlie")
OSD = "ceph-osd -n osd.0 -f --setuser ceph"


class Servers(SimulatedBackend):
    """Its guests are on Ceph. A node answers about another one as about itself."""

    def __init__(self):
        super().__init__(3, 3, 1, speed=0, scenario="calm")
        self.answers = {node: {} for node in NODES}
        self.asked = set()
        for guest in self.world.state.guests.values():
            guest.dirty_rate_bytes_per_s, guest.memory_bytes, guest.apart_from = 0.0, 64 * MiB, None

    async def collect(self, node, probes):
        facts, own = await super().collect(node, probes), self.answers[node]
        self.asked.update(facts.outputs)
        outputs = {n: own.get(n.partition(" for ")[0], each) for n, each in facts.outputs.items()}
        return replace(facts, outputs=outputs)

    def tell(self, probe, text, nodes=NODES):
        for node in nodes:
            self.answers[node][probe] = ProbeResult(0, text)

    def serve(self, command):
        self.tell("processes", f"1 init init\n9 {command.split()[0]} {command}\n")

    def give_key(self, node, state, prefix=""):
        for name in ("ceph osd", "ceph health"):
            self.answers[node][prefix + name] = results("ceph", state)[name]

    def count_reboots(self):
        return sum(host.boots - 1 for host in self.world.state.hosts.values())


@pytest.fixture
async def backend():
    async with living(Servers()) as cluster:
        yield cluster


@pytest.mark.parametrize("prefix", ["", "cephadm "])
@pytest.mark.parametrize("state", ["healthy", "osd-down"])
async def test_the_node_with_the_admin_key_answers_for_the_others(backend, prefix, state):
    backend.serve(OSD)
    backend.give_key("alpha", "no-keyring")
    backend.give_key("charlie", state, prefix)
    shutdown = await judge_node_shutdown(backend, "alpha")
    assert not shutdown.unchecked and not shutdown.warnings
    assert any("unsafe to stop" in each for each in shutdown.waits) is (state != "healthy")
    found = await audit(backend, report=await examine(backend, is_thorough=True))
    assert not found.doubts
    assert found.reports[0].is_survived is (state == "healthy")


async def test_monitoring_starts_no_container(backend):
    backend.serve(OSD)
    await examine(backend)
    assert not any(name.startswith("cephadm") for name in backend.asked)


async def test_a_late_answer_of_the_node_with_the_key_is_waited_for(backend):
    backend.serve(OSD)
    backend.give_key("charlie", "healthy")
    backend.answers["charlie"]["ceph osd"] = ProbeResult()
    assert (await judge_node_shutdown(backend, "alpha")).waits


async def test_degraded_data_is_waited_for_with_the_guests_key_alone(backend):
    backend.serve(OSD)
    backend.tell("ceph-health 1", results("ceph", "osd-down")["ceph-health 1"].stdout)
    [wait] = (await judge_node_shutdown(backend, "alpha")).waits
    assert "Degraded" in wait
    assert "Degraded" in summary(await audit(backend, report=await examine(backend)), 0)


async def test_a_client_of_a_degraded_external_ceph_is_not_held_up(backend, journal):
    backend.serve("nfsd")  # No guest uses it.
    backend.tell("ceph-health 1", results("ceph", "osd-down")["ceph-health 1"].stdout)
    await carry_out(rolling_reboot, backend, await plan_rolling_reboot(backend), journal)
    assert backend.count_reboots() == 3


async def test_each_reboot_needs_its_own_consent_if_nobody_can_tell(backend, journal):
    backend.serve(OSD)
    context, plan = Context(backend, journal), await plan_rolling_reboot(backend, NODES[:2])
    assert any("pause so that you can check whether Ceph" in each.text for each in plan.problems)
    with pytest.raises(WorkflowFailed, match=r"whether Ceph.*--allow-unchecked.*--continue"):
        await carry_out(rolling_reboot, backend, plan, journal)
    with pytest.raises(Refused):
        await carry_out(run_proposal, await propose_rest(context), Consent())
    assert backend.count_reboots() == 0
    with pytest.raises(WorkflowFailed, match="whether Ceph"):
        await confirm_and_run(await propose_rest(context))
    assert backend.count_reboots() == 1
    await confirm_and_run(await propose_rest(context))
    assert backend.count_reboots() == 2


async def test_a_requested_pause_is_continued_without_further_consent(backend, journal):
    backend.serve(OSD)
    plan = await plan_rolling_reboot(backend, ["bravo"], pauses=[Pause.BEFORE])
    await carry_out(rolling_reboot, backend, plan, journal)
    rest = await propose_rest(Context(backend, journal))
    assert rest.briefing.not_checked
    await carry_out(run_proposal, rest, Consent())
    assert backend.count_reboots() == 1


async def test_a_pause_after_the_update_is_no_consent_to_an_unchecked_update(backend, journal):
    backend.serve(OSD)
    plan = await plan_rolling_reboot(backend, ["bravo"], pauses=[Pause.BEFORE], update="true")
    with pytest.raises(WorkflowFailed, match="Ceph"):
        await carry_out(rolling_reboot, backend, plan, journal)
    rest = await propose_rest(Context(backend, journal))
    assert rest.stakes.needs_unchecked


async def test_a_fence_test_needs_consent_if_nobody_can_tell(backend, journal):
    backend.world.execute(node_commands.standby("bravo", on=True).argv)
    await backend.advance(60)
    earlier = await propose_fence_test(Context(backend, journal), "bravo")
    backend.serve(OSD)
    with pytest.raises(Refused, match="whether Ceph"):
        await confirm_and_run(earlier)
    proposal = await propose_fence_test(Context(backend, journal), "bravo")
    assert proposal.stakes.needs_unchecked
    await confirm_and_run(proposal)
    assert backend.count_reboots() == 1


@pytest.mark.parametrize(
    ("health", "said"), [("HEALTH_OK", "whether Ceph"), ("HEALTH_WARN Degraded data", "Degraded")]
)
async def test_an_evacuation_ends_with_what_is_known_by_then(backend, journal, health, said):
    backend.serve(OSD)
    proposal = await propose_evacuation(Context(backend, journal), "alpha")
    backend.tell("ceph-health 1", health)
    last = (await confirm_and_run(proposal))[-1].text
    assert "do not reboot alpha" in last and said in last


@pytest.mark.parametrize(
    ("volume", "state", "waits", "is_unchecked"),
    [
        ("gv", "healthy", False, False),
        ("gv", "brick-down", True, False),
        ("of-another-pool", "healthy", False, True),
    ],
)
async def test_a_peer_answers_for_gluster(backend, volume, state, waits, is_unchecked):
    backend.serve(f"glusterfsd --volfile-id {volume}.alpha.brick")
    backend.tell("gluster volumes", "gv\n", ["bravo"])
    backend.tell("gluster heals", results("gluster", state)["gluster heals"].stdout, ["bravo"])
    shutdown = (await judge_shutdowns(backend, ["alpha"]))["alpha"]
    assert (bool(shutdown.waits), bool(shutdown.unchecked)) == (waits, is_unchecked)


@pytest.mark.parametrize(
    ("address", "is_unchecked"),
    [("10.0.0.11", True), ("127.0.1.1", True), ("", True), ("10.0.0.1", False)],
)
async def test_an_nfs_server_counts_unless_the_guests_use_another(backend, address, is_unchecked):
    backend.serve("nfsd")
    backend.tell("own addresses", "2: eth0    inet 10.0.0.11/24 scope global eth0\n")
    backend.tell("addresses of server filer", address and f"{address} STREAM filer\n")
    server = StorageServer("alpha", "NFS", ("web1",), hosts=frozenset({"filer"}))
    report = replace(await examine(backend), servers=(server,))
    shutdown = (await judge_shutdowns(backend, ["alpha"], report))["alpha"]
    assert bool(shutdown.unchecked) is is_unchecked


async def test_drbd_that_the_login_may_not_ask_is_not_taken_for_good(backend):
    on_drbd(backend, next(backend.world.state.on("alpha")).id, "?")
    backend.tell("user", "1000\n")
    [question] = (await judge_node_shutdown(backend, "bravo")).unchecked
    assert "DRBD" in question


async def test_a_node_without_ps_may_serve_storage_like_the_others(backend):
    backend.serve(OSD)
    backend.answers["alpha"]["processes"] = ProbeResult(127)
    assert (await judge_node_shutdown(backend, "alpha")).unchecked
