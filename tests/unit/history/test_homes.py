"""Which VMs count as displaced, in sequences of inputs that are hard to stage."""

import pytest

from backends.history.homes import EMPTIED_WITHIN_S, LIVES_AFTER_S, SETTLED_AFTER_S, trace_vms
from backends.history.inputs.transition import read_input

UP = 'in_ccm="true" crmd="online" join="member" expected="member"'
LOST = 'in_ccm="false" crmd="offline" join="member" expected="member"'
DONE = 'call-id="5" rc-code="0" op-status="0"'
RUNS = f'operation="start" {DONE}'
STOPPED = f'operation="stop" {DONE}'
LEFT_FOR_A = f'{STOPPED} migrate_source="b" migrate_target="a"'
STARTING = 'operation="start" call-id="-1" rc-code="193" op-status="-1"'
AGENT = 'class="ocf" provider="heartbeat" type="VirtualDomain"'


CRASHED = 'operation="monitor" call-id="6" rc-code="7" op-status="0" interval="10000"'
MIGRATED = f'operation="migrate_to" {DONE} migrate_source="a" migrate_target="b"'
OF_STORAGE = '<rsc_colocation id="with-fs" rsc="vm" with-rsc="fs-clone" score="INFINITY"/>'


def move(node, score="INFINITY"):
    return f'<rsc_location id="cli-prefer-vm" rsc="vm" node="{node}" score="{score}"/>'


def rule(score, expression):
    return f"""<rsc_location id="ping" rsc="vm"><rule id="rule" {score}>
      <expression id="when" attribute="pingd" {expression}/></rule></rsc_location>"""


def write_pairs(pairs):
    return "".join(f'<nvpair id="{k}" name="{k}" value="{v}"/>' for k, v in dict(pairs).items())


def make_input(at=0.0, *, lost="", standby="", shutdown="", site=(), of_a=(), **operations):
    """Return an input of the nodes a, b and c. `operations`: the last one of `vm` on each. `of_a`:
    the attributes of a. `site`: the `constraints`, the `options`, and the nodes of the `storage`.
    """
    site = {"constraints": "", "options": {}, "storage": "abc", **dict(site)}
    nodes, states = "", ""
    for node in "abc":
        nodes += f"""<node id="{node}" uname="{node}"><instance_attributes id="{node}-set">
          <nvpair id="{node}-1" name="standby" value="{int(node == standby)}"/>
          <nvpair id="{node}-2" name="shutdown" value="{int(node == shutdown)}"/>
          {write_pairs(of_a if node == "a" else ())}
        </instance_attributes></node>"""
        history = ""
        if node in operations:
            history = f"""<lrm_resource id="vm" {AGENT}>
              <lrm_rsc_op id="vm_last_0" {operations[node]}/></lrm_resource>"""
        if node in site["storage"]:
            history += f'<lrm_resource id="fs"><lrm_rsc_op id="fs_last_0" {RUNS}/></lrm_resource>'
        states += f"""<node_state id="{node}" uname="{node}" {LOST if node == lost else UP}>
          <lrm id="{node}"><lrm_resources>{history}</lrm_resources></lrm></node_state>"""
    text = f"""<cib admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config>
      <cluster_property_set id="set">{write_pairs(site["options"])}</cluster_property_set>
      </crm_config><nodes>{nodes}</nodes><resources><primitive id="vm" {AGENT}/>
      <clone id="fs-clone"><primitive id="fs" class="systemd" type="fs"/></clone></resources>
      <constraints>{site["constraints"]}</constraints>
      </configuration><status>{states}</status></cib>"""
    return read_input(text.encode(), None, at)


def list_homes(*inputs):
    return [node for node in "abc" if trace_vms(inputs, node, {}).displaced]


def test_an_old_migration_does_not_count_as_a_return_while_the_start_is_pending():
    failure = make_input(lost="a", a=RUNS, b=LEFT_FOR_A)
    rejoin = make_input(b=LEFT_FOR_A, c=STARTING)
    assert list_homes(failure, rejoin, make_input(b=LEFT_FOR_A, c=RUNS)) == ["a"]


def test_a_fencing_that_no_input_shows_displaces_the_vm():
    assert list_homes(make_input(a=RUNS), make_input(), make_input(b=RUNS)) == ["a"]


def test_a_cold_move_displaces_nothing():
    assert not list_homes(make_input(a=RUNS), make_input(a=STOPPED), make_input(a=STOPPED, b=RUNS))


def test_a_stop_of_pacemaker_displaces_the_vm():
    assert list_homes(make_input(shutdown="a", a=RUNS), make_input(b=RUNS)) == ["a"]


@pytest.mark.parametrize(("at", "homes"), [(60, ["a"]), (EMPTIED_WITHIN_S + 1, [])])
def test_only_a_recent_move_counts_as_preparing_a_standby(at, homes):
    assert list_homes(*move_by_hand(0, "a", "b"), make_input(at, standby="a", b=RUNS)) == homes


def move_by_hand(at, source, target):
    asked = make_input(at, site={"constraints": move(target)}, **{source: RUNS})
    return asked, make_input(at + 1, **{source: STOPPED, target: RUNS})


@pytest.mark.parametrize(("stays_s", "homes"), [(300, []), (LIVES_AFTER_S + 1, ["c"])])
def test_only_a_vm_that_has_lived_on_a_node_is_moved_off_for_its_standby(stays_s, homes):
    visit = (*move_by_hand(0, "a", "c"), *move_by_hand(stays_s, "c", "a"))
    assert list_homes(*visit, make_input(stays_s + 60, standby="c", a=RUNS)) == homes


def test_a_vm_that_has_crashed_before_a_standby_was_not_moved_off_for_it():
    crash = make_input(a=RUNS), make_input(a=CRASHED), make_input(a=STOPPED, b=RUNS)
    assert not list_homes(*crash, make_input(60, standby="a", a=STOPPED, b=RUNS))


def health(strategy, good, bad):
    return {"options": {"node-health-strategy": strategy}}, {"#health-x": good}, {"#health-x": bad}


def ping(constraints):
    return {"constraints": constraints}, {"pingd": 1000}, {"pingd": 0}


TROUBLES = {
    "migrate-on-red": health("migrate-on-red", "green", "red"),
    "only-green": health("only-green", "green", "yellow"),
    "progressive": health("progressive", 0, -50),
    "a rule that bans": ping(rule('score="-INFINITY"', 'operation="lt" value="1"')),
    "a score from an attribute": ping(rule('score-attribute="pingd"', 'operation="defined"')),
    "in spite of an old preference": ping(
        rule('score="-INFINITY"', 'operation="lt" value="1"') + move("c", score=100)
    ),
    "a fail count": ({}, {}, {"fail-count-vm#start_0": "INFINITY"}),
}


@pytest.mark.parametrize(("site", "good", "bad"), TROUBLES.values(), ids=TROUBLES)
def test_a_vm_is_displaced_from_a_node_that_could_not_keep_it(site, good, bad):
    before = [make_input(site=site, of_a=each, a=RUNS) for each in (good, bad)]
    assert not list_homes(*before)
    # The trouble is over before the migration is.
    copied = make_input(site=site, of_a=good, a=MIGRATED)
    away = make_input(site=site, of_a=good, a=STOPPED, b=RUNS)
    assert list_homes(*before, copied, away) == ["a"]
    assert not list_homes(*before, away, make_input(site=site, of_a=good, a=RUNS, b=STOPPED))


def test_a_vm_is_displaced_from_a_node_that_has_lost_its_storage():
    site = {"constraints": OF_STORAGE}
    stopped = make_input(site=site | {"storage": "bc"}, a=STOPPED)
    away = make_input(site=site, a=STOPPED, b=RUNS)
    assert list_homes(make_input(site=site, a=RUNS), stopped, away) == ["a"]


def test_a_move_by_hand_displaces_nothing_although_the_health_has_changed():
    site, good, bad = TROUBLES["progressive"]
    asked = make_input(site=site | {"constraints": move("b")}, of_a=bad, a=RUNS)
    away = make_input(site=site, of_a=bad, a=STOPPED, b=RUNS)
    assert not list_homes(make_input(site=site, of_a=good, a=RUNS), asked, away)


def test_an_attribute_that_no_rule_reads_displaces_nothing():
    before = [make_input(of_a={"load": each}, a=RUNS) for each in (1, 2)]
    assert not list_homes(*before, make_input(a=STOPPED, b=RUNS))


@pytest.mark.parametrize(
    ("cause", "at", "homes"),
    [("standby", 60, []), ("standby", SETTLED_AFTER_S + 1, ["b"]), ("lost", 60, ["b"])],
)
def test_a_vm_that_is_driven_back_to_its_first_node(cause, at, homes):
    first, second = make_input(standby="a", a=RUNS), make_input(at, b=RUNS, **{cause: "b"})
    assert list_homes(first, second, make_input(at, a=RUNS)) == homes
