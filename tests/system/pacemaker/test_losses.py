"""What is asked about failing nodes: the votes, the fence devices, and the scheduler itself."""

from __future__ import annotations

import subprocess

import pytest
from lxml import etree

from backends.model.audit import NO_LOSS, FenceDevice, Loss, PlannedMoves
from backends.model.commands import constraint_commands, node_commands, resource_commands
from backends.model.errors import CommandFailed
from backends.model.plan import Action, ActionKind
from backends.pacemaker.cib.edits import edited
from backends.pacemaker.cib.fencing import fence_devices, fence_levels
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.quorum import majority, parse_votes
from backends.pacemaker.scheduler import losses as simulate_losses
from support.pacemaker.large_clusters import at_rest
from support.paths import TESTS

CIB = (TESTS / "samples/cib-before.xml").read_bytes()
FENCED = CIB.replace(
    b'name="stonith-enabled" value="false"', b'name="stonith-enabled" value="true"'
).replace(b"<resources>", b'<resources><primitive id="ipmi" class="stonith" type="fence_ipmilan"/>')

THREE_AND_A_DEVICE = """\
Votequorum information
----------------------
Expected votes:   5
Highest expected: 5
Total votes:      5
Quorum:           3  \n\
Flags:            Quorate Qdevice

Membership information
----------------------
    Nodeid      Votes    Qdevice Name
         1          1    A,V,NMW alpha (local)
         2          2    A,V,NMW bravo
         3          1    A,V,NMW charlie
         0          1            Qdevice
"""


def test_the_votes_of_the_lost_nodes_are_missing() -> None:
    votes = parse_votes(THREE_AND_A_DEVICE)
    assert votes is not None
    assert votes.suffice_without(["2"])
    assert votes.suffice_without(["1", "3"])
    assert not votes.suffice_without(["1", "2"])
    assert parse_votes("Cannot initialize QUORUM service\n") is None


@pytest.mark.parametrize(("nodes", "may_fail"), [(2, 1), (3, 1), (4, 1), (5, 2)])
def test_without_an_answer_each_node_has_a_vote(nodes: int, may_fail: int) -> None:
    names = [str(number) for number in range(nodes)]
    assert majority(names).suffice_without(names[:may_fail])
    assert not majority(names).suffice_without(names[: may_fail + 1])


def devices(parameters: str = "", meta: str = "", constraint: str = "") -> tuple[FenceDevice, ...]:
    text = f"""<cib><configuration><crm_config/><nodes><node id="1" uname="alpha"/>
        <node id="2" uname="bravo"/></nodes><resources>
        <primitive id="ipmi" class="stonith" type="fence_ipmilan">
        <instance_attributes id="p">{parameters}</instance_attributes>
        <meta_attributes id="m">{meta}</meta_attributes></primitive></resources>
        <constraints>{constraint}</constraints></configuration><status/></cib>"""
    return fence_devices(ResolvedConfig(etree.fromstring(text)))


def test_a_device_has_its_targets_and_those_who_may_use_it() -> None:
    both = frozenset({"alpha", "bravo"})
    assert devices() == (FenceDevice("ipmi", None, both, "fence_ipmilan"),)
    listed = devices('<nvpair id="l" name="pcmk_host_list" value="alpha"/>')
    assert listed == (FenceDevice("ipmi", frozenset({"alpha"}), both, "fence_ipmilan"),)
    ban = '<rsc_location id="b" rsc="ipmi" node="alpha" score="-INFINITY"/>'
    assert devices(constraint=ban) == (
        FenceDevice("ipmi", None, frozenset({"bravo"}), "fence_ipmilan"),
    )
    assert devices(meta='<nvpair id="t" name="target-role" value="Stopped"/>') == ()


def test_levels_apply_by_name_pattern_or_attribute() -> None:
    levels = b"""<fencing-topology>
        <fencing-level id="a" index="1" target="alpha" devices="ipmi"/>
        <fencing-level id="b" index="2" target="alpha" devices="pdu1,pdu2"/>
        <fencing-level id="c" index="1" target-pattern="^[ab]" devices="sbd"/>
        <fencing-level id="d" index="1" target-attribute="rack" target-value="1" devices="apc"/>
        </fencing-topology></configuration>"""
    root = etree.fromstring(CIB.replace(b"</configuration>", levels))
    known = {"alpha": (("ipmi",), ("pdu1", "pdu2")), "bravo": (("sbd",),)}
    assert fence_levels(ResolvedConfig(root)) == known
    rack = (
        '<instance_attributes id="r"><nvpair id="s" name="rack" value="1"/></instance_attributes>'
    )
    root.find(".//node[@uname='charlie']").append(etree.fromstring(rack))
    assert fence_levels(ResolvedConfig(root)) == {**known, "charlie": (("apc",),)}


def asked(cib: bytes, *losses: Loss) -> dict[Loss, tuple[Action, ...]]:
    argv = simulate_losses.argv(losses)
    ran = subprocess.run(argv, input=simulate_losses.prepare(cib), capture_output=True, check=True)
    return simulate_losses.parse(ran.stdout, ran.stderr, losses)


@pytest.mark.usefixtures("tools")
def test_the_scheduler_answers_for_each_loss_by_itself() -> None:
    alpha, both, split = Loss(("alpha",)), Loss(("alpha", "bravo")), Loss(("alpha",), quorum=False)
    answers = asked(FENCED, alpha, both, split)
    assert list(answers) == [alpha, both, split]
    fenced, *started = (a for a in answers[alpha] if a.resource != "ipmi")
    assert (fenced.kind, fenced.resource) == (ActionKind.FENCE, "alpha")
    assert {(a.resource, a.source) for a in started} == {("vm1", "alpha"), ("vm2", "alpha")}
    assert {a.target for a in answers[both] if a.resource.startswith("vm")} == {"charlie"}
    assert all(a.target is None for a in answers[split])


@pytest.mark.usefixtures("tools")
def test_a_scheduler_that_refuses_is_an_error() -> None:
    newer = CIB.replace(b'validate-with="pacemaker-', b'validate-with="pacemaker-99')
    with pytest.raises(CommandFailed):
        asked(newer, Loss(("alpha",)))


@pytest.mark.usefixtures("tools")
@pytest.mark.parametrize(("score", "keep", "ends_on"), [(1, 0, 2), (500, 0, 1), (500, 1, 2)])
def test_nodes_fail_after_planned_moves(score: int, keep: int, ends_on: int) -> None:
    """A VM that prefers its node returns there, unless the constraint of the move is kept."""
    home = f'<rsc_location id="home" rsc="vm0000" node="node1" score="{score}"/>'
    cib = at_rest(3, 1).replace(b"<constraints/>", f"<constraints>{home}</constraints>".encode())
    commands = (constraint_commands.move("vm0000", "node2"), constraint_commands.clear("vm0000"))
    stdin = simulate_losses.prepare(cib, PlannedMoves({"vm0000": "node2"}, commands[: 2 - keep]))
    losses = [Loss(("node1",)), Loss(("node2",))]
    argv = simulate_losses.argv(losses, planned=True)
    ran = subprocess.run(argv, input=stdin, capture_output=True, check=True)
    answers = simulate_losses.parse(ran.stdout, ran.stderr, losses, planned=True)
    assert answers[NO_LOSS][-1].target == f"node{ends_on}"
    assert [str(loss) for loss in losses if answers[loss]] == [f"node{ends_on}"]


@pytest.mark.usefixtures("tools")
@pytest.mark.parametrize("forgets", [False, True])
@pytest.mark.parametrize("standby", [(), ("alpha",)])
def test_the_vms_of_a_lost_remote_node_start_elsewhere(forgets, standby):
    """Also after a plan has moved its connection, and with a `failure-timeout`."""
    cib = (TESTS / "samples/cib-remote.xml").read_bytes()
    if forgets:
        cib = edited(cib, [resource_commands.set_meta("charlie", "failure-timeout", "1s")])
    commands = tuple(node_commands.standby(node, on=True) for node in standby)
    planned = PlannedMoves({}, commands) if standby else None
    losses = [Loss(("charlie",), remote=("charlie",))]
    argv = simulate_losses.argv(losses, planned=bool(planned))
    stdin = simulate_losses.prepare(cib, planned)
    ran = subprocess.run(argv, input=stdin, capture_output=True, check=True)
    actions = simulate_losses.parse(ran.stdout, ran.stderr, losses, planned=bool(planned))[
        losses[0]
    ]
    assert [each.resource for each in actions if each.kind is ActionKind.FENCE] == ["charlie"]
    (moved,) = (each for each in actions if each.resource == "app1")
    assert moved.kind is ActionKind.MOVE and moved.target in {"alpha", "bravo"} - {*standby}
