"""Shuts a simulated cluster down and starts it again, as two operators would."""

from __future__ import annotations

import asyncio
import functools
import inspect

import pytest

from backends.backend import CommandResult
from backends.clusters.simulated import SimulatedBackend, World, commands
from backends.clusters.simulated.domains import start_by_hand
from backends.clusters.simulated.probes import config_file
from backends.clusters.simulated.state import Stage
from backends.clusters.simulated.world import TICK_S
from backends.doctor.checks.storage import sanlock
from backends.model.plan import ActionKind
from backends.operations.workflows.power.shutdown.node_survey import survey_nodes
from backends.operations.workflows.power.start.readiness import plan_batches
from simulation import clusters, trial
from simulation.processes import Operator, Process, own_machines
from simulation.trial import EPOCH
from simulation.witness import list_settings
from support.virtual_clock import run_virtually


class Connection(SimulatedBackend):
    def __init__(self, site: Site) -> None:
        super().__init__(1, 0, speed=0, scenario="calm")
        self.world, self._site = site.world, site

    async def pause(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def own_boot_id(self) -> str | None:
        return "own"

    async def entry_boot_id(self) -> str | None:
        return "entry"


class Site:
    """Three nodes, with a clone for storage. app1 starts after web1, and spare is stopped."""

    def __init__(self, home) -> None:
        self.world: World = clusters.build(0, EPOCH)[0]
        self.state, self._home = self.world.state, home
        self.state.clones["images"] = frozenset(self.state.hosts)
        clusters.by_hand(self.world, "crm_resource -r db -m -p target-role -v started")
        self.connection: Connection | None = None
        self.kinds, self.most_starts = set(), 0

    def places(self) -> dict[str, str]:
        return {each.id: each.host for each in self.state.guests.values() if each.host}

    def has_storage(self) -> bool:
        return bool(self.world.cluster().resource("images-mount").roles)

    async def vmferry(self, line: str, code: int = 0, user: str = "ann") -> Process:
        self.connection = Connection(self)
        operator = Operator(user, self._home / user)
        process = Process(operator, line.split(), lambda _: self.connection)
        running = asyncio.create_task(process.run())
        while not running.done():
            await asyncio.sleep(2 * TICK_S)
            self.world.advance(2 * TICK_S)
            busy = [each.activity for each in self.state.guests.values() if each.activity]
            self.kinds.update(each.kind for each in busy)
            self.most_starts = max(self.most_starts, sum(e.stage is Stage.START for e in busy))
            await self.connection.refresh()
        assert process.code == code, process.output["stderr"]
        return process


def on_site(test):
    """Run an asynchronous test with a `Site` in place of `tmp_path`."""

    @functools.wraps(test)
    def run(tmp_path, **more):
        site = Site(tmp_path)
        with own_machines(tmp_path):
            run_virtually(test(site, **more), site.state.now)

    site, *rest = inspect.signature(test).parameters.values()
    run.__signature__ = inspect.Signature([site.replace(name="tmp_path"), *rest])
    return run


def list_sent(process: Process, *verbs: str) -> list[str]:
    return [each["text"] for each in process.events("progress") if each["text"].startswith(verbs)]


@pytest.mark.parametrize("is_enabled", [True, False])
@on_site
async def test_another_operator_restores_everything_although_a_node_is_late(site, is_enabled):
    hosts = site.state.hosts.values()
    for host in hosts:
        host.cluster_enabled = is_enabled
    before = site.places(), list_settings(site.state)
    for depth in ("guests", "guests", "storage", "pacemaker", "nodes"):
        await site.vmferry(f"shutdown-cluster --until {depth} --yes")
        assert (site.places(), site.has_storage()) == ({}, depth == "guests")
    assert not any(host.alive for host in hosts)
    for after_s, node in ((10, "alpha"), (12, "bravo"), (90, "charlie")):
        asyncio.get_running_loop().call_later(after_s, site.world.boot, node)
    await site.vmferry("start-cluster --at-once 2 --yes", user="bob")
    assert (site.places(), list_settings(site.state)) == before
    assert (site.kinds, site.most_starts) == ({ActionKind.STOP, ActionKind.START}, 2)
    assert not site.state.fencing
    assert {host.cluster_enabled for host in hosts} == {is_enabled}
    assert "nothing to do" in (await site.vmferry("start-cluster --yes")).last_line


@on_site
async def test_pacemaker_stops_before_corosync_and_the_own_node_goes_last(site):
    site.state.hosts["charlie"].tells["boot id"] = "own"
    site.state.hosts["alpha"].tells["boot id"] = "entry"
    ended = await site.vmferry("shutdown-cluster --until nodes --yes --json")
    units = [text.split()[1] for text in list_sent(ended, "stop pacemaker", "stop corosync")]
    assert units == 3 * ["pacemaker"] + 3 * ["corosync"]
    assert [text.split()[2] for text in list_sent(ended, "power")] == ["bravo", "alpha", "charlie"]


@on_site
async def test_a_failure_to_disable_or_enable_pacemaker_holds_nothing_up(site, monkeypatch):
    def systemctl(state, words, node):
        fails = node == "bravo" and words[0] in ("enable", "disable")
        return CommandResult(1) if fails else commands._systemctl(state, words, node)

    before = site.places()
    with monkeypatch.context() as patch:
        patch.setitem(commands._COMMANDS, "systemctl", systemctl)
        ended = await site.vmferry("shutdown-cluster --until nodes --yes")
        assert "may start at boot on bravo" in ended.last_line
        assert not any(host.alive for host in site.state.hosts.values())
        for node in site.state.hosts:
            site.world.boot(node)
        ended = await site.vmferry("start-cluster --yes", 1)
        assert "could not be enabled at boot on bravo" in ended.output["stderr"]
        assert site.places() == before
    await site.vmferry("start-cluster --yes")
    assert not site.world.cluster().shutdown


@on_site
async def test_status_and_check_name_the_start_and_clear_keeps_the_marks(site):
    await site.vmferry("shutdown-cluster --yes")
    marked = list_settings(site.state)
    assert not site.world.cluster().records
    for line, code in (("status", 0), ("check", 2)):
        said = (await site.vmferry(line, code, "bob")).output["stdout"]
        assert "was shut down by ann" in said
        assert "start-cluster" in said
    await site.vmferry("clear web1 --yes", user="bob")
    assert list_settings(site.state) == marked


@on_site
async def test_guest_without_a_resource_is_named_and_keeps_its_storage(site):
    start_by_hand(site.state, "scratch", "bravo")
    plan = await site.vmferry("shutdown-cluster --dry-run")
    assert "scratch is running on bravo without a Pacemaker resource" in plan.output["stdout"]
    ended = await site.vmferry("shutdown-cluster --until nodes --yes", 1)
    assert "scratch is running on bravo without a Pacemaker resource" in ended.last_line
    assert (site.places(), site.has_storage()) == ({}, True)


@on_site
async def test_vm_whose_stop_would_fence_its_node_is_left_running(site):
    site.world.stop_libvirt(node := site.places()["db"])
    ended = await site.vmferry("shutdown-cluster --until nodes --yes", 1)
    assert f"libvirt is down on {node}" in ended.last_line
    assert (site.places(), site.has_storage(), site.state.fencing) == ({"db": node}, True, [])


@pytest.mark.parametrize(
    ("probe", "answer", "reason", "code_if_prepared"),
    [
        ("processes", "7 ceph-osd /usr/bin/ceph-osd\n", "Ceph runs on bravo", 0),
        ("dlm lockspaces", "vmfs\n", "bravo still uses DLM for vmfs", 1),
    ],
)
@on_site
async def test_shutdown_ends_at_storage_outside_pacemaker(
    site, probe, answer, reason, code_if_prepared
):
    site.state.hosts["bravo"].tells[probe] = answer
    assert reason in (await site.vmferry("shutdown-cluster --until nodes --yes", 1)).last_line
    assert not site.places()
    assert all(host.online for host in site.state.hosts.values())
    await site.vmferry("shutdown-cluster --until nodes --storage-prepared --yes", code_if_prepared)


@on_site
async def test_start_does_without_a_node_only_on_request(site):
    before = site.places()
    await site.vmferry("shutdown-cluster --until nodes --yes")
    site.world.boot("alpha")
    site.world.boot("bravo")
    ended = await site.vmferry("start-cluster --wait 20s --yes", 1)
    assert "waiting for charlie" in ended.last_line
    assert not any(host.online for host in site.state.hosts.values())
    said = (await site.vmferry("start-cluster --without charlie --yes --verbose")).output["stderr"]
    reasons = said.count("charlie is excluded by --without, so Pacemaker will choose the node")
    assert reasons == [*before.values()].count("charlie") > 0
    assert "without any TPM or UEFI variables that only charlie has" in " ".join(said.split())
    assert "waiting for Pacemaker on alpha and bravo" in said
    assert site.places().keys() == before.keys()
    assert [each.node for each in site.state.fenced] == ["charlie"]
    site.world.boot("charlie")
    ended = await site.vmferry("start-cluster --yes")
    assert ended.last_line == f"the cluster is running again with {len(before)} VMs"
    assert not site.world.cluster().shutdown


def shrink_nodes(site, spare_bytes: int) -> None:
    """Leave each node this much memory beside its own guests."""
    nodes = site.world.cluster().nodes
    for node in nodes:
        site.state.hosts[node.name].memory_bytes = node.memory_used_bytes + spare_bytes


@on_site
async def test_vms_return_to_their_overfilled_nodes_without_consent(site):
    before = site.places()
    shrink_nodes(site, -1 << 20)
    await site.vmferry("shutdown-cluster --yes")
    assert "OVERFILLS" in (await site.vmferry("start-cluster --yes")).output["stderr"]
    assert site.places() == before


@pytest.mark.parametrize("is_foreseen", [True, False])
@on_site
async def test_vms_of_a_missing_node_overfill_another_only_with_consent(site, is_foreseen):
    before = site.places()
    lost, spare_bytes = before["db"], site.world.guest("db").memory_bytes - 1
    shrink_nodes(site, spare_bytes)
    await site.vmferry(f"shutdown-cluster --until {'guests' if is_foreseen else 'nodes'} --yes")
    if is_foreseen:
        site.world.kill(lost)
        site.world.advance(120)
    for node in {*site.state.hosts} - {lost} if not is_foreseen else ():
        site.world.boot(node)
    start = f"start-cluster --without {lost} --yes"
    ended = await site.vmferry(f"{start} --json", 1)
    assert ended.events("plan")[0]["needs_allow_overfill"] is is_foreseen
    assert "too little free memory" in ended.last_line and "db" not in site.places()
    assert {(vm, on) for vm, on in before.items() if on != lost} <= site.places().items()
    await site.vmferry(f"{start} --allow-overfill")
    assert site.places().keys() == before.keys()


@on_site
async def test_overfilling_can_be_accepted_before_the_nodes_are_up(site):
    before = site.places()
    shrink_nodes(site, 0)
    await site.vmferry("shutdown-cluster --until nodes --yes")
    for node in {*site.state.hosts} - {before["db"]}:
        site.world.boot(node)
    await site.vmferry(f"start-cluster --without {before['db']} --yes --allow-overfill")
    assert site.places().keys() == before.keys()


@on_site
async def test_no_vm_starts_before_the_storage_runs_on_all_nodes(site):
    await site.vmferry("shutdown-cluster --yes")
    site.state.clones["images"] -= {"bravo"}
    ended = await site.vmferry("start-cluster --wait 20s --yes", 1)
    assert "waiting for images-mount on bravo" in ended.last_line
    assert not site.places()


@on_site
async def test_vm_waits_for_its_file_and_a_repeated_start_finishes(site):
    before = site.places(), list_settings(site.state)
    await site.vmferry("shutdown-cluster --yes")
    tells = site.state.hosts[before[0]["web1"]].tells
    tells["missing files"] = config_file(site.world.guest("web1"))
    ended = await site.vmferry("start-cluster --wait 20s --yes", 1)
    assert "did not start app1 (web1 has to start first)" in ended.last_line
    assert site.places().keys() == {"db", "web2"}
    del tells["missing files"]
    await site.vmferry("start-cluster --yes")
    assert (site.places(), list_settings(site.state)) == before


@pytest.mark.parametrize("is_ordered", [False, True])
@on_site
async def test_file_system_stops_only_if_sanlock_leaves_it_first(site, is_ordered):
    order = '<rsc_order id="o" first="fs" then="lock"/>' * is_ordered
    cib = f"""<cib><configuration><resources>
      <primitive id="lock" class="systemd" type="libvirt-sanlock"/>
      <primitive id="fs" class="ocf" provider="heartbeat" type="Filesystem">
        <instance_attributes id="i"><nvpair id="d" name="directory" value="/vm"/>
        </instance_attributes>
      </primitive></resources><constraints>{order}</constraints></configuration></cib>"""
    site.state.hosts["bravo"].tells[sanlock.STATUS.name] = "s space:2:/vm/leases/space:0\n"
    async with Connection(site) as backend:
        backend.configuration = lambda: asyncio.sleep(0, cib.encode())
        assert bool((await survey_nodes(backend)).leases) != is_ordered


@on_site
async def test_vm_that_waits_for_room_does_not_start_when_the_others_stop(site):
    spare = site.world.guest("spare")
    spare.cannot_start_on = frozenset(site.state.hosts) - {site.places()["db"]}
    spare.apart_from = "db"
    clusters.by_hand(site.world, "crm_resource -r spare -m -d target-role")
    before = site.places(), list_settings(site.state)
    await site.vmferry("shutdown-cluster --yes")
    assert site.kinds == {ActionKind.STOP}
    await site.vmferry("start-cluster --yes")
    assert (site.places(), list_settings(site.state)) == before


def test_check_names_the_vms_that_an_abandoned_start_has_already_started():
    result = trial.run(trial.Case.parse("0 start-cluster killed-for-good@8"))
    assert result.case.strikes
    assert not result.complaints


def test_batches_follow_dependencies_and_keep_cycles_together():
    cycle = {"a": False, "b": False, "db": False}
    assert plan_batches(["a", "b", "db"], {"a": cycle, "b": cycle}, 1) == [["db"], ["a", "b"]]
