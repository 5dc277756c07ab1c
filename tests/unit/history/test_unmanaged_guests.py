"""A guest is down only if it has ended, whatever Pacemaker did on its node meanwhile."""

import pytest

from backends.model.event_kind import EventKind
from backends.model.timeline import Entry, OutageKind, Severity, outages
from support.history.cibs import cib, operation, taken
from support.history.timeline import build_timeline

RUNS = {("web", "alpha"): [operation("start", 900)]}
FOUND = {("web", "alpha"): [operation("monitor", 1100)]}
MISSED = {("web", "alpha"): [operation("monitor", 1100, rc=7)]}
STARTED = {("web", "alpha"): [operation("start", 1200, call=20)]}
STOPPED = {("web", "alpha"): [operation("stop", 1500, call=30)]}

WEB = 'type="VirtualDomain"/>'
META = 'type="VirtualDomain"><meta_attributes id="m">{}</meta_attributes></primitive>'
PAIR = '<nvpair id="p" name="{}" value="{}"/>'
OPTIONS = '<crm_config><cluster_property_set id="o">{}</cluster_property_set></crm_config>'
WAYS = {
    "cluster": ("<crm_config/>", OPTIONS.format(PAIR.format("maintenance-mode", "true"))),
    "node": ('<nvpair id="s0"', PAIR.format("maintenance", "true") + '<nvpair id="s0"'),
    "vm": (WEB, META.format(PAIR.format("maintenance", "true"))),
    "unmanaged": (WEB, META.format(PAIR.format("is-managed", "false"))),
}
each_way = pytest.mark.parametrize("way", WAYS)


def state(at, history, way=None, **nodes):
    text = cib(at, history, **nodes).decode()
    return taken((text.replace(*WAYS[way]) if way else text).encode(), at)


def left(way):
    return [state(990, RUNS, way), state(1000, RUNS, way, fenced=["alpha"])]


def list_outages(*inputs, fencings=()):
    found = outages(build_timeline(inputs, fencings))
    return [(each.kind, each.node, int(each.began), each.ended) for each in found]


@each_way
def test_a_guest_that_is_left_running_is_not_down(way):
    assert list_outages(*left(way)) == []


@each_way
def test_a_restart_of_pacemaker_is_no_part_of_the_next_outage(way):
    found = list_outages(*left(way), state(1101, FOUND, way), state(1502, STOPPED))
    assert found == [(OutageKind.STOPPED, "alpha", 1500, None)]


@pytest.mark.parametrize("back", [RUNS, FOUND], ids=["old history", "probed"])
def test_a_lost_node_that_returns_unfenced_has_kept_its_guests(back):
    lost = state(1000, RUNS, "cluster", down=["alpha"])
    found = list_outages(state(990, RUNS), lost, state(1101, back), state(1502, STOPPED))
    assert found == [(OutageKind.STOPPED, "alpha", 1500, None)]


@each_way
@pytest.mark.parametrize("is_absence_recorded", [True, False])
def test_a_guest_that_ended_meanwhile_was_found_not_running(way, is_absence_recorded):
    inputs = [*left(way)[: 1 + is_absence_recorded], state(1101, MISSED, way)]
    assert list_outages(*inputs) == [(OutageKind.ENDED, "alpha", 1100, None)]
    assert list_outages(*inputs, state(1202, STARTED)) == [(OutageKind.ENDED, "alpha", 1100, 1201)]


def leaving(at, way=None):
    """Return an input in which Pacemaker was told to stop on alpha."""
    attributes = f'<instance_attributes id="t">{PAIR.format("shutdown", at)}</instance_attributes>'
    told = f'<transient_attributes id="1">{attributes}</transient_attributes><lrm id="1">'
    text = cib(at, RUNS).decode().replace('<lrm id="1">', told)
    return taken((text.replace(*WAYS[way]) if way else text).encode(), at)


@pytest.mark.parametrize("back", [{}, MISSED], ids=["not probed yet", "probed"])
def test_a_restart_of_pacemaker_does_not_hide_the_stop_that_it_has_erased(back):
    inputs = [state(990, RUNS), leaving(1000), state(1101, back), state(1202, STARTED)]
    assert list_outages(*inputs) == [(OutageKind.REBOOTED, "alpha", 1000, 1201)]
    told = [[each.kind for each in entry.all()] for entry in build_timeline(inputs, ())]
    assert told == [["shutdown", "stopped"], ["node-back", "started"]]


@each_way
def test_a_restart_of_pacemaker_stops_no_unmanaged_guest(way):
    inputs = [leaving(1000, way), state(1099, {}, way), state(1101, FOUND, way)]
    assert list_outages(state(990, RUNS, way), *inputs) == []


def test_a_guest_that_was_moved_by_hand_has_not_ended():
    moved = MISSED | {("web", "bravo"): [operation("monitor", 1102)]}
    inputs = [state(990, RUNS, "vm"), state(1101, MISSED, "vm"), state(1103, moved, "vm")]
    assert list_outages(*inputs) == []


def test_a_guest_that_is_started_by_hand_is_back_when_a_probe_finds_it():
    again = {("web", "alpha"): [operation("monitor", 1600, call=40)]}
    found = list_outages(state(990, RUNS), state(1502, STOPPED), state(1601, again))
    assert [(began, ended) for _, _, began, ended in found] == [(1500, 1600)]


@pytest.mark.parametrize("is_recorded", [True, False])
def test_a_node_that_is_fenced_as_a_member_takes_its_guests_down(is_recorded):
    fencing = Entry(1000, EventKind.NODE_FENCED, Severity.WARNING, "alpha was fenced", node="alpha")
    elsewhere = {("web", "bravo"): [operation("start", 1002)]}
    gone = [state(1000, {}, fenced=["alpha"]), state(1004, elsewhere, fenced=["alpha"])]
    found = list_outages(state(990, RUNS), *gone, fencings=[fencing] * is_recorded)
    assert found == [(OutageKind.LOST, "alpha", 1000, 1003)]
