"""No command and no view contradicts another, or the simulated world.

Each case is a seed. It draws a cluster, what goes wrong in it, and the moments of the questions.
"""

import asyncio
import json
import random
import re
from dataclasses import dataclass

import pytest

from backends.clusters.simulated import SCENARIOS, SimulatedBackend
from backends.clusters.simulated.state import FenceDevice
from backends.journal.store import Journal
from backends.model.commands import constraint_commands, node_commands
from support.app_operator import at_the_app
from support.sizes import sized

MOMENTS_S = ((3, 9), (11, 33), (36, 100))
RECOVERS_WITHIN_S = 600
GENERATED = sized(12, quick=2)


@dataclass(frozen=True)
class Case:
    scenario: str | None
    """`None`: a calm cluster with random faults."""
    seed: int
    after_s: float

    def backend(self):
        """A new one in the same state, for each question."""
        draw = random.Random(f"{self.scenario} {self.seed}")
        nodes, vms = draw.randint(2, 5), draw.randint(4, 9)
        backend = SimulatedBackend(nodes, vms, self.seed, 0, self.scenario or "calm")
        for _ in range(0 if self.scenario else draw.randint(1, 3)):
            disturb(backend.world, draw)
            backend.world.advance(draw.choice((0, 2, 20)))
        backend.world.advance(self.after_s)
        return backend


def disturb(world, draw):
    node, vm = draw.choice([*world.state.hosts]), draw.choice([*world.state.guests])
    fault = draw.choice(("power", "fence device", "libvirt", "standby", "ban", "migration"))
    if fault == "fence device":
        world.state.hosts[node].fence_device = FenceDevice.REFUSES
    if fault in ("power", "fence device"):
        if sum(host.alive for host in world.state.hosts.values()) > 1:
            world.kill(node)
    elif fault == "libvirt":
        world.stop_libvirt(node)
    elif fault == "standby":
        world.execute(node_commands.standby(node, on=True).argv)
    elif fault == "ban":
        world.execute(constraint_commands.ban(vm, node).argv)
    else:
        world.guest(vm).on_fail = "block"
        world.fail_next_migration(vm)
        world.execute(constraint_commands.move(vm, node).argv)


@pytest.mark.parametrize(
    ("scenario", "seed"),
    [*((name, 1) for name in SCENARIOS), *((None, seed) for seed in range(GENERATED))],
)
def test_all_say_the_same(vmferry, tmp_path, scenario, seed):
    draw = random.Random(f"moments {scenario} {seed}")
    cases = [Case(scenario, seed, draw.randint(*span)) for span in MOMENTS_S]
    on_the_board = draw.choice(cases)
    for case in sized(cases, quick=[on_the_board]):

        def ask(*words, case=case):
            return vmferry(*words, on=case.backend())

        if case.backend().world.state.pacemaker_stale is not None:
            assert ask("check").code != 0 and ask("audit").code != 0
            continue
        status = json.loads(ask("status", "--moves", "--json").out)
        down = compare_with_world(status, case.backend().world.state)
        compare_check(ask, status, down)
        survives = compare_audit_and_doctor(ask, status, case, draw)
        for vm in {*draw.sample(sorted(down), min(1, len(down))), draw.choice(status["vms"])["id"]}:
            compare_why_and_preview(ask, status, vm)
        if case is on_the_board:
            asyncio.run(compare_board(case.backend(), Journal(tmp_path), status, survives))


def compare_with_world(status, state):
    """Returns the guests that are down."""
    down = set()
    for vm in status["vms"]:
        guest = state.guests[vm["id"]]
        has_power = guest.host is not None and state.hosts[guest.host].alive
        if not has_power and (guest.host or (guest.target_role or "").lower() != "stopped"):
            down.add(guest.id)
        if vm["guest"] == "runs":
            assert has_power and guest.host in (vm["node"], *vm["nodes"])
        elif has_power and guest.activity is None and not (guest.failed or guest.paused):
            pytest.fail(f"{guest.id} runs, but is told as {vm['guest']}")
    told = [each["vm"] for problem in status["problems"] for each in problem["down"]]
    assert sorted(told) == sorted(down), "each guest that is down has one cause"
    codes = [problem["code"] for problem in status["problems"]]
    assert (codes[:1] == ["no-quorum"]) == (not state.quorum)
    failed = {each.node for each in state.fencing if each.status == "failed"}
    if state.quorum and any(state.hosts[node].unclean for node in failed):
        assert codes[0] == "fencing-failed"
    return down


def compare_check(ask, status, down):
    ended, problems = ask("check"), status["problems"]
    assert ended.code == {"error": 2, "warning": 1, None: 0}[first(problems).get("grade")]
    assert f" vms_down={len(down)} " in ended.out
    assert all(name in ended.out for name in down if name.isalnum())
    if problems and problems[0]["code"] in ("no-quorum", "fencing-failed", "node-unclean"):
        assert ended.out.startswith(f"CRITICAL - demo: {problems[0]['text']}")


def compare_audit_and_doctor(ask, status, case, draw):
    """Returns whether the cluster can lose any node."""
    audit = ask("audit", "--json")
    survives = audit.code == 0 and json.loads(audit.out)["survives"]
    assert status["cluster"]["quorum"] or not survives
    losses = json.loads(audit.out or "{}").get("losses", ())
    if survived := [each for each in losses if each["survived"]]:
        compare_loss(draw.choice(survived)["nodes"], case.backend().world)
    if json.loads(ask("doctor", "--json").out)["counts"]["wrong"]:
        assert status["problems"], "the doctor finds an error, and nothing is wrong"
    return survives


def compare_loss(nodes, world):
    """The audit has said that the cluster survives it."""

    def running():
        state = world.state
        return {g.id for g in state.guests.values() if g.host and state.hosts[g.host].alive}

    before = running()
    for node in nodes:
        world.kill(node)
    for _ in range(RECOVERS_WITHIN_S // 5):
        world.advance(5)
        if before <= running():
            return
    pytest.fail(f"without {nodes}, {before - running()} stay down")


def compare_why_and_preview(ask, status, name):
    vm = next(each for each in status["vms"] if each["id"] == name)
    why = json.loads(ask("why", "--json", "--", name).out)
    says_it_runs = re.match(rf"{re.escape(name)} (is running on|is migrating)", why["now"]["text"])
    assert bool(says_it_runs) == (vm["guest"] == "runs") or vm["state"] == "stopping"
    for problem in status["problems"]:
        if name in (each["vm"] for each in problem["down"]):
            assert problem["text"] in (each["text"] for each in why["problems"])
    if vm["moves"] == "not known" or status["migrations"]:
        return
    targets = (node["name"] for node in status["nodes"] if node["name"] != vm["node"])
    plans = [json.loads(ask("preview", "--json", "--", name, node).out) for node in targets]
    live = [p for p in plans if p["verdict"].startswith("LIVE") and not p["expected_failures"]]
    assert vm["moves"].startswith("live") == bool(live), (vm, [p["reasons"] for p in plans])
    checklist = ask("doctor", f"--vm={name}").out
    assert checklist.startswith(f"{name}: can migrate live") == bool(live), checklist


async def compare_board(backend, journal, status, survives):
    moves = {vm["id"]: vm["moves"] for vm in status["vms"] if vm["moves"] != "not known"}
    problems = [(each["code"], each["text"]) for each in status["problems"]]
    async with at_the_app(backend, journal, size=(200, 30)) as operator:
        monitor, audits = operator.controller.health_monitor, operator.controller.audits

        def agrees():
            known = monitor.assessment
            shown = [(each.kind.value, each.text) for each in known.health.urgent]
            return (
                not audits.is_checking
                and shown == problems
                and all(known.mobility_of(backend.cluster.vm(vm)).kind == moves[vm] for vm in moves)
            )

        await operator.until(agrees, f"as in status: {problems} {moves}", step_s=0)
        await operator.pilot.pause()
        header = operator.lines()[0]
    is_outage = any(each["down"] for each in status["problems"])
    assert not re.search(r"✔ (N\+1 OK|failover)", header) or (survives and not is_outage)
    assert ("✔ quorum" in header) == status["cluster"]["quorum"]
    assert ("DOWN" in header.upper()) or not first(status["problems"]).get("down")


def first(problems):
    return next(iter(problems), {})
