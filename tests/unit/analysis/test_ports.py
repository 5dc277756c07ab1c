"""Migrations that could get the same port do not run at once, and the doctor says so."""

from __future__ import annotations

import pytest

from backends.analysis.moves.estimate import estimate_migration
from backends.analysis.moves.link import Link
from backends.analysis.moves.pace import Pace, choose_pace
from backends.analysis.moves.ports import expect_port, fit_uri
from backends.doctor.checks.resource import cluster as cluster_check
from backends.doctor.resources import ConfiguredOperation
from backends.model.cluster import VM, Cluster, VMState
from backends.model.findings import State
from backends.model.migration import ANY_PORT, GuestSample
from backends.model.replace import replace
from backends.model.vm_settings import VMSettings, read_route
from backends.pacemaker.cib.parser import parse_cib
from support.doctor import cases
from support.pacemaker import cibs

NETWORK = {"migration_network_suffix": "-mig"}
REMOTE = NETWORK | {"remoteuri": "qemu+ssh://%n/system"}
TUNNEL = {"migrate_options": "--p2p --tunnelled"}


def fixed(port):
    return NETWORK | {"migrateport": str(port)}


def guest(parameters, name="vm", **settings):
    usual = {"migrate_to": (("id", "op"),), "migrate_options": "", "route": read_route(parameters)}
    facts = {"node": "alpha", "memory_bytes": 4 << 30, "migrate_to_timeout_s": 600}
    return VM(name, VMState.RUNNING, settings=VMSettings(**usual | settings), **facts)


@pytest.mark.parametrize(
    ("vm", "node", "uri"),
    [
        (guest(NETWORK), "bravo.example.org", "tcp://%n"),
        (guest(REMOTE), "bravo", "tcp://%n-mig"),
        (guest(REMOTE), "bravo.example.org", None),
        (guest({}), "bravo", None),
        (guest(fixed(49200)), "bravo", None),
        (guest(NETWORK | {"migrateuri": "rdma://%n"}), "bravo", None),
        (guest(NETWORK | {"hypervisor": "xen:///"}), "bravo", None),
        (guest(NETWORK, migrate_to=None), "bravo", None),
        (guest(NETWORK, migrate_options=None), "bravo", None),
        (guest(NETWORK, has_unsure_route=True), "bravo", None),
    ],
)
def test_only_a_drawn_port_is_left_to_libvirt(vm, node, uri):
    assert fit_uri(vm, ["alpha", node]) == uri


@pytest.mark.parametrize(
    ("first", "second", "run_at_once"),
    [
        ({}, {}, True),
        (NETWORK, NETWORK, True),
        (fixed(49200), fixed(49201), True),
        (fixed(49200), TUNNEL, True),
        ({"migrateport": "49200"}, {"migrateport": "49200"}, True),
        ({"migrateuri": "tcp://[fd00::1]"}, {}, True),
        (fixed(49200), fixed(49200), False),
        (fixed(49200), {"migrateuri": "tcp://%n:49200/"}, False),
        (fixed(49200), {"migrate_options": "--migrateuri=tcp:%n:49200 --unsafe"}, False),
        (fixed(49200), {"migrate_options": "--migrateuri tcp://bravo:49200"}, False),
        (fixed(49152), {}, False),
        ({"migrateuri": "unix:///run/a"}, {"migrateuri": "unix:///run/a"}, False),
        ({"migrate_options": "--disks-port 5000"}, {"migrate_options": "--disks-port=5000"}, False),
    ],
)
def test_the_pace_keeps_ports_apart(first, second, run_at_once):
    sample = GuestSample(0, 4 << 30, 1_250_000_000)
    vms = guest(first, "vm1"), guest(second, "vm2")
    forecasts = [estimate_migration(vm, "bravo", sample, (), (), 500) for vm in vms]
    pace = choose_pace(forecasts, 4, Link({1: 1100 << 20}), present=Pace(4), change_s=1000)
    assert (pace.at_once > 1) == run_at_once


def test_a_uri_that_depends_on_the_node_may_have_any_port():
    on_alpha = (
        '<instance_attributes id="a"><rule id="r" score="INFINITY">'
        '<expression id="e" attribute="#uname" operation="eq" value="alpha"/></rule>'
        '<nvpair id="u" name="migrateuri" value="tcp://bravo:49200"/></instance_attributes>'
    )
    cib = cibs.cib(cibs.vm("vm1")).replace(b"</primitive>", f"{on_alpha}</primitive>".encode())
    [parsed] = parse_cib(cib).vms
    assert expect_port(replace(guest({}), settings=parsed.settings)) == ANY_PORT


def judge_limit(limit, parameters, **changes):
    resource = replace(cases.resource(parameters=parameters), **changes)
    vms = [(replace(cases.vm(), id=name), replace(resource, id=name)) for name in ("vm1", "vm2")]
    context = cases.make(vms=vms, cluster=Cluster(migration_limit=limit))
    [found] = [each for each in cluster_check.judge(context) if each.check == "migration-limit"]
    return found


@pytest.mark.parametrize(
    ("limit", "parameters", "advised"),
    [
        (None, {}, 2),
        (None, NETWORK, 1),
        (2, NETWORK, 1),
        (2, fixed(49200), 1),
        (1, NETWORK, None),
        (2, NETWORK | {"migrateuri": "tcp://%n"}, None),
    ],
)
def test_the_doctor_advises_a_limit_that_keeps_ports_apart(limit, parameters, advised):
    found = judge_limit(limit, parameters)
    assert found.state is (State.WARNING if advised else State.OK)
    assert advised is None or f"migration-limit --update {advised}" in str(found.fixes)


@pytest.mark.parametrize(("owner", "state"), [("vmferry-vm1", State.WARNING), ("site", State.OK)])
def test_the_doctor_does_not_rely_on_the_uri_of_a_move(owner, state):
    written = {"migrate_to": ConfiguredOperation(parameter_ids={"migrateuri": (owner, "pair")})}
    found = judge_limit(2, NETWORK | {"migrateuri": "tcp://%n"}, written_operations=written)
    assert found.state is state
