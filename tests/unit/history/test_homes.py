"""Which VMs count as displaced, in sequences of inputs that are hard to stage."""

import pytest

from backends.history.homes import EMPTIED_WITHIN_S, SETTLED_AFTER_S, trace_vms
from backends.history.inputs.transition import read_input

UP = 'in_ccm="true" crmd="online" join="member" expected="member"'
LOST = 'in_ccm="false" crmd="offline" join="member" expected="member"'
DONE = 'call-id="5" rc-code="0" op-status="0"'
RUNS = f'operation="start" {DONE}'
STOPPED = f'operation="stop" {DONE}'
LEFT_FOR_A = f'{STOPPED} migrate_source="b" migrate_target="a"'
STARTING = 'operation="start" call-id="-1" rc-code="193" op-status="-1"'
AGENT = 'class="ocf" provider="heartbeat" type="VirtualDomain"'


def make_input(at=0.0, *, lost="", standby="", shutdown="", **operations):
    """Return an input of the nodes a, b and c. `operations`: the last one of `vm` on each."""
    nodes, states = "", ""
    for node in "abc":
        nodes += f"""<node id="{node}" uname="{node}"><instance_attributes id="{node}-set">
          <nvpair id="{node}-1" name="standby" value="{int(node == standby)}"/>
          <nvpair id="{node}-2" name="shutdown" value="{int(node == shutdown)}"/>
        </instance_attributes></node>"""
        history = ""
        if node in operations:
            history = f"""<lrm_resource id="vm" {AGENT}>
              <lrm_rsc_op id="vm_last_0" interval="0" {operations[node]}/></lrm_resource>"""
        states += f"""<node_state id="{node}" uname="{node}" {LOST if node == lost else UP}>
          <lrm id="{node}"><lrm_resources>{history}</lrm_resources></lrm></node_state>"""
    text = f"""<cib admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/>
      <nodes>{nodes}</nodes><resources><primitive id="vm" {AGENT}/></resources><constraints/>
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
    assert list_homes(make_input(a=RUNS), make_input(at, standby="a", a=STOPPED, b=RUNS)) == homes


@pytest.mark.parametrize(
    ("cause", "at", "homes"),
    [("standby", 60, []), ("standby", SETTLED_AFTER_S + 1, ["b"]), ("lost", 60, ["b"])],
)
def test_a_vm_that_is_driven_back_to_its_first_node(cause, at, homes):
    first, second = make_input(standby="a", a=RUNS), make_input(at, b=RUNS, **{cause: "b"})
    assert list_homes(first, second, make_input(at, a=RUNS)) == homes
