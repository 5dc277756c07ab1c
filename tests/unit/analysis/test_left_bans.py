"""The ban of a move is hidden only while that move is known to run."""

from __future__ import annotations

import pytest

from backends.analysis import placement
from backends.analysis.constraints import add_left_bans
from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import Assessment, HealthInputs, Problem, ProblemKind
from backends.audit.obstacles import read_configured
from backends.doctor.checks.resource import constraints as constraints_check
from backends.model.audit import Loss
from backends.model.change import ChangeKind
from backends.model.cluster import Cluster, Migration, Node, NodeState, Phase
from backends.model.commands import constraint_commands, edit_marks, resource_commands
from backends.model.plan import Command
from backends.model.record import Life
from backends.model.replace import replace
from backends.model.report import OpenReport
from backends.operations.workflows.change.bans import plan_lift
from backends.operations.workflows.change.request import Request
from backends.operations.workflows.evacuation.barriers import describe_barriers
from backends.pacemaker.cib.editor import Editor
from backends.pacemaker.cib.edits import edited
from backends.pacemaker.cib.parser import parse_cib
from backends.pacemaker.cluster import build_cluster
from backends.pacemaker.status import parse_status
from support.doctor import cases
from support.pacemaker.cibs import cib, sample, vm
from support.pacemaker.records import new_owner
from tui.cli.formats.cluster import status_document

BAN = "cli-ban-web-on-alpha"
HOME = '<rsc_location id="home" rsc="web" node="alpha" score="INFINITY"/>'
TWO, THREE = ("alpha", "bravo"), ("alpha", "bravo", "charlie")
MOVE = constraint_commands.moves({"web": "bravo"})
KEPT_MOVE = constraint_commands.moves({"web": "bravo"}, keep=True)
SAFEGUARD = edit_marks.for_now(resource_commands.set_meta("web", "failure-timeout", "0"))


def write(*edits: Command, nodes: tuple[str, ...] = TWO) -> bytes:
    site = cib(vm("web", {"allow-migrate": "true"}), constraints=HOME, nodes=nodes)
    return edited(site, [Editor(site, new_owner("run")).write(edits)])


def after(
    life: Life, *edits: Command, nodes: tuple[str, ...] = TWO, is_lost: bool = False
) -> Cluster:
    """Return the cluster in which web has arrived on bravo, or has since been lost with it."""
    status = parse_status(sample("crm_mon-during"))
    places, role = ((), "Stopped") if is_lost else (("bravo",), "Started")
    web = replace(status.resources[0], id="web", nodes=places, role=role, pending=None)
    states = dict.fromkeys(nodes, NodeState.ONLINE)
    states["bravo"] = NodeState.OFFLINE if is_lost else NodeState.ONLINE
    members = tuple(Node(name=name, id=name, state=state) for name, state in states.items())
    status = replace(status, nodes=members, resources=(web,), fencing_enabled=True)
    cluster = build_cluster(status, parse_cib(write(*edits, nodes=nodes)))
    records = tuple(replace(each, life=life) for each in cluster.records)
    return add_left_bans(replace(cluster, records=records))


def find_problems(cluster: Cluster, kind: ProblemKind) -> list[Problem]:
    return [each for each in judge_health(cluster, HealthInputs()).urgent if each.kind is kind]


def list_views_with_ban(cluster: Cluster) -> set[str]:
    web, health = cluster.vm("web"), judge_health(cluster, HealthInputs())
    context = replace(cases.make(vms=[(web, cases.resource("web"))]), cluster=cluster)
    audited = read_configured(write(MOVE))._barriers(cluster, "web", Loss(("bravo",)), {})
    views = {
        "check": health.urgent,
        "status": status_document(cluster, Assessment(health))["vms"],
        "why": placement.of_vm(cluster, web, None),
        "doctor": list(constraints_check.judge(context)),
        "audit": list(audited),
        "evacuate": describe_barriers(cluster, web, "bravo"),
    }
    return {name for name, told in views.items() if BAN in str(told)}


@pytest.mark.parametrize("edits", [(MOVE,), (KEPT_MOVE, SAFEGUARD)], ids=["move", "kept"])
@pytest.mark.parametrize("nodes", [TWO, THREE], ids=len)
@pytest.mark.parametrize("life", [Life.ABANDONED, Life.UNKNOWN])
def test_every_view_names_the_ban_unless_its_move_is_running(life, nodes, edits):
    assert not list_views_with_ban(after(Life.RUNNING, *edits, nodes=nodes))
    views = list_views_with_ban(after(life, *edits, nodes=nodes))
    assert views == {"check", "status", "why", "doctor", "audit", "evacuate"}


@pytest.mark.parametrize(
    ("life", "edit", "command"),
    [
        (Life.ABANDONED, MOVE, "vmferry clear web"),
        (Life.UNKNOWN, MOVE, "vmferry ban web alpha --lift"),
        (Life.RUNNING, KEPT_MOVE, "vmferry ban web alpha --lift"),
    ],
    ids=["abandoned", "unknown", "no record"],
)
def test_check_says_that_the_failover_is_lost_and_what_restores_it(life, edit, command):
    (confined,) = find_problems(after(life, edit), ProblemKind.CONSTRAINT)
    assert confined.text == "web can run only on bravo: it is banned from alpha"
    (down,) = find_problems(after(life, edit, is_lost=True), ProblemKind.DOWN)
    assert down.reason.startswith("it is banned from alpha")
    assert [step.command for step in (*confined.steps, *down.steps)] == [command, command]


def test_a_move_without_a_record_is_alive_only_while_its_vm_migrates():
    arrived, copy = (
        after(Life.RUNNING, KEPT_MOVE),
        Migration("web", "alpha", "bravo", Phase.COPYING),
    )
    assert not list_views_with_ban(add_left_bans(replace(arrived, migrations=(copy,))))
    assert "status" in list_views_with_ban(arrived)


def test_the_ban_can_be_lifted_like_any_other():
    change = plan_lift(Request(after(Life.UNKNOWN, MOVE), ChangeKind.LIFT_BAN, "web", "alpha"))
    assert [step.command for step in change.steps] == [constraint_commands.delete_constraint(BAN)]


def test_a_report_has_no_heartbeats_and_does_not_take_the_move_for_alive():
    report = replace(after(Life.NOT_ASKED, MOVE), report=OpenReport("incident", 0.0))
    report = add_left_bans(report)
    (left,) = find_problems(report, ProblemKind.ABANDONED)
    assert BAN in left.text and left.text.endswith("may still be running")
    assert find_problems(report, ProblemKind.CONSTRAINT)


def test_an_abandoned_restart_is_said_to_keep_its_vm_stopped():
    stop = edit_marks.for_now(resource_commands.set_meta("web", "target-role", "Stopped"), "web")
    (left,) = find_problems(after(Life.ABANDONED, stop), ProblemKind.ABANDONED)
    assert left.meaning == "Pacemaker keeps web stopped"
