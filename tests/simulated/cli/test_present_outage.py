"""During an outage, each command begins with its cause, its casualties and the next step."""

import asyncio
import json

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import Stage
from backends.model.cluster import (
    VM,
    Cluster,
    Failure,
    Fencing,
    Migration,
    Node,
    NodeState,
    Obstacle,
    Operation,
    Phase,
    VMState,
)
from backends.model.findings import Facts, ProbeResult
from backends.model.replace import replace
from backends.model.resources import Resource
from backends.model.text import clock_text
from support.cli.still_backend import StillBackend

NODES = tuple(Node(name, name, NodeState.ONLINE) for name in ("alpha", "bravo"))
WELL = Cluster(quorum=True, fencing_enabled=True, nodes=NODES, taken_at=10_000.0)
COMMANDS = [("status",), ("check",), ("why", "gitlab")]


def after(scenario, seconds):
    backend = SimulatedBackend(4, 24, 1, 0, scenario)
    backend.world.advance(seconds)
    return backend


@pytest.mark.parametrize("words", [*COMMANDS, ("why", "delta")])
@pytest.mark.parametrize(
    ("scenario", "cause", "step"),
    [
        ("fencing-fails", "fencing of delta FAILED: 6 VMs down since ", "confirm-fencing delta"),
        ("quorum-loss", "no quorum without charlie and delta: 23 VMs down since ", "bring back"),
    ],
)
def test_the_cause_comes_first_with_every_casualty(vmferry, words, scenario, cause, step):
    backend = after(scenario, 80)
    state = backend.world.state
    meant = (guest for guest in state.guests.values() if guest.id != "staging")
    down = [g.id for g in meant if g.host is None or not state.hosts[g.host].alive]
    lead = vmferry(*words, on=backend).out.partition("\n\n")[0]
    assert lead.removeprefix("CRITICAL - demo: ").startswith(cause)
    assert step in lead and all(name in lead for name in down)


def test_the_history_of_a_lost_node_has_all_its_guests(vmferry):
    why = json.loads(vmferry("why", "delta", "--json", on=after("fencing-fails", 80)).out)
    (problem,) = why["problems"]
    assert problem["code"] == "fencing-failed"
    assert {each["vm"] for each in why["casualties"]} == {each["vm"] for each in problem["down"]}


@pytest.mark.parametrize("words", [("status",), ("check",), ("why", "web1")])
def test_the_first_line_has_the_real_error(vmferry, words):
    first = vmferry(*words, on=after("failed", 60)).out.splitlines()[0]
    assert "Broken pipe" in first and "failed: 1" not in first


@pytest.mark.parametrize("words", [*COMMANDS, ("report", "-")])
def test_a_start_that_fails_everywhere_needs_no_history(vmferry, words):
    failures = tuple(Failure("gitlab", n.name, "start", 1, "not qcow2", 9_900.0) for n in NODES)
    stop = Operation("bravo", "stop", 9, 0, 0, 9_910.0)
    vm = VM("gitlab", VMState.STOPPED, history=(stop,))
    said = vmferry(*words, on=StillBackend(replace(WELL, vms=(vm,), failures=failures))).out
    first = next(line for line in said.splitlines() if "gitlab" in line)
    assert f"gitlab DOWN since {clock_text(9_910.0)} or earlier: start of gitlab failed on" in first
    assert "failed on bravo: not qcow2" in first
    assert "also failed on alpha" in first and "vmferry cleanup gitlab" in said


@pytest.mark.parametrize(
    ("attempts", "code"),
    [
        ([("pending", None)], "node-unclean"),
        ([("pending", None), ("failed", 9_990.0)], "fencing-failed"),
        ([("pending", None), ("failed", None)], "fencing-failed"),
        ([("pending", None), ("failed", 100.0)], "node-unclean"),
        ([("success", 9_995.0), ("failed", 9_990.0)], "node-unclean"),
        ([("failed", 9_995.0), ("success", 9_990.0)], "fencing-failed"),
    ],
)
def test_only_a_fencing_of_this_loss_counts_as_failed(vmferry, attempts, code):
    lost = replace(NODES[1], state=NodeState.UNCLEAN, unclean=True)
    fencing = tuple(Fencing("bravo", "reboot", status, at=at) for status, at in attempts)
    backend = StillBackend(replace(WELL, nodes=(NODES[0], lost), fencing=fencing))
    assert json.loads(vmferry("status", "--json", on=backend).out)["problems"][0]["code"] == code


def test_guests_that_are_down_for_one_reason_are_one_problem(vmferry):
    vms = tuple(VM(f"vm{number}", VMState.STOPPED) for number in range(5))
    said = vmferry("check", "--quick", on=StillBackend(replace(WELL, vms=vms, stops_all=True))).out
    assert "5 VMs are DOWN: stop-all-resources is set (vm0, vm1, vm2, vm3, vm4)" in said
    assert "errors=1 " in said


def test_storage_that_fails_to_start_is_the_cause_for_the_guests_on_it(vmferry):
    lacks = tuple(Obstacle(node.name, "it is not there", "images-clone") for node in NODES)
    cluster = replace(
        WELL,
        vms=tuple(VM(name, VMState.STOPPED, obstacles=lacks) for name in ("db", "web")),
        resources=(Resource("images", parent="images-clone"),),
        failures=tuple(Failure("images", n.name, "start", 1, "bad superblock", 1.0) for n in NODES),
    )
    said = vmferry("check", "--quick", on=StillBackend(cluster)).out
    assert "2 VMs are DOWN: start of images failed on bravo: bad superblock" in said
    assert "vmferry cleanup images" in said and "errors=1 warnings=0" in said


def test_a_guest_that_libvirt_does_not_find_is_not_said_to_run(vmferry):
    vm = VM("gitlab", VMState.BLOCKED, "gitlab", "alpha", ("alpha",), missing=True)
    said = vmferry("why", "gitlab", on=StillBackend(replace(WELL, vms=(vm,)))).out
    assert "libvirt cannot find its guest" in said and "is running on" not in said


def test_status_promises_no_live_move_that_it_has_not_checked(vmferry):
    def row(*options):
        lines = vmferry("status", *options, on=after("calm", 0)).out.splitlines()
        return next(line for line in lines if line.startswith("mail "))

    assert "live" not in row() and "reboot" in row("--moves")


def test_status_shows_the_health_of_a_node(vmferry):
    ill = replace(WELL, nodes=(replace(NODES[0], health="red"),))
    assert "health red" in vmferry("status", on=StillBackend(ill)).out


def starting(for_s, lease="", **more):
    class WithSanlock(StillBackend):
        async def collect(self, node, probes):
            status = ProbeResult(0, f"p 71 gitlab\nr LS:6d51:/leases/6d51:0:0 p 71{lease}\n")
            return Facts(node, {probe.name: status for probe in probes})

    start = Operation("alpha", "start", -1, 193, -1, WELL.taken_at - for_s)
    vm = VM("gitlab", VMState.STARTING, "gitlab", "alpha", ("alpha",), history=(start,), **more)
    return WithSanlock(replace(WELL, vms=(vm,)))


@pytest.mark.parametrize("words", [("status",), ("check", "--quick"), ("why", "gitlab")])
@pytest.mark.parametrize(
    ("lease", "cause"), [("", "has not finished"), (" ADD", "is waiting for a sanlock lease")]
)
def test_a_guest_is_down_while_its_start_waits(vmferry, words, lease, cause):
    first = vmferry(*words, on=starting(100, lease)).out.splitlines()[0]
    assert f"DOWN since {clock_text(9_900.0)} or earlier: the start on alpha {cause}" in first


@pytest.mark.parametrize(("for_s", "runs", "down"), [(2, False, 0), (99, True, 0), (99, False, 1)])
def test_an_ordinary_start_is_no_outage(vmferry, for_s, runs, down):
    backend = starting(for_s, runs_during_start=runs)
    assert f" vms_down={down} " in vmferry("check", "--quick", on=backend).out


def test_why_does_not_deny_a_start_that_is_under_way(vmferry):
    backend = after("node-loss", 0)
    while not (starts := [g for g in backend.world.state.guests.values() if is_starting(g)]):
        backend.world.advance(0.5)
    said = vmferry("why", starts[0].id, on=backend).out
    assert "has not finished" in said and "has not come back" in said


def is_starting(guest):
    return guest.activity is not None and guest.activity.stage is Stage.START


@pytest.mark.parametrize("words", [("check",), ("status",), ("why", "web1")])
@pytest.mark.parametrize(
    ("scenario", "step"), [("stubborn", "vmferry abort web1"), ("no-probes", "setmaxdowntime")]
)
def test_a_coming_reboot_is_reported_first_with_what_prevents_it(vmferry, words, scenario, step):
    lead = vmferry(*words, on=after(scenario, 25)).out.partition("\n\n")[0]
    assert lead.removeprefix("CRITICAL - demo: ").startswith("web1 will be REBOOTED in")
    assert step in lead and ("vmferry abort" in lead) == (scenario == "stubborn")


def test_check_waits_for_libvirts_figures_of_a_migration(vmferry):
    stalled = []

    class Late(SimulatedBackend):
        async def settled(self, **options):
            cluster = await super().settled(**options)
            if stalled:
                return cluster
            stalled.extend(cluster.migrations)
            bare = Migration("web1", "alpha", "bravo", Phase.COPYING)
            self._states.publish(replace(cluster, migrations=(bare,)))
            asyncio.get_running_loop().call_soon(self._states.publish, cluster)
            return self.cluster

    backend = Late(4, 24, 1, 0, "stubborn")
    backend.world.advance(25)
    assert vmferry("check", "--quick", on=backend).code == 2


def test_a_lost_quorum_has_advice_for_nodes_that_stay_dead(vmferry):
    said = vmferry("status", on=after("quorum-loss", 80)).out
    assert said.index("power to charlie and delta is off") < said.index("corosync-quorumtool -e 2")
    plan = vmferry("confirm-fencing", "delta", "--dry-run", on=after("quorum-loss", 80)).out
    assert "stay down until the cluster has quorum" in plan and "stopped or moved" not in plan


def test_an_offline_node_is_reported_with_its_fencing_and_the_next_step(vmferry):
    lead = vmferry("status", on=after("stop-fails", 25)).out.partition("\n\n")[0]
    assert "last fenced at" in lead and "`vmferry why alpha`" in lead
