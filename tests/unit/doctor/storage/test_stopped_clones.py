"""What Pacemaker has stopped on a node on purpose is not checked, but real faults are found."""

from __future__ import annotations

import pytest

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs
from backends.doctor.checks.guest import stored
from backends.doctor.checks.network import listener
from backends.doctor.checks.resource import domain_file
from backends.doctor.checks.storage import cluster_filesystems as fs
from backends.doctor.checks.storage import drbd, iscsi, locking, sanlock, suite
from backends.doctor.checks.storage.disks import PLACES
from backends.doctor.dormant import allow_for_stopped_clones
from backends.doctor.examine import judge
from backends.doctor.probes import CAPABILITIES
from backends.doctor.resources import Resource
from backends.model import resources
from backends.model.cluster import HypervisorState, LibvirtStatus, NodeState, StaleSource
from backends.model.findings import Finding, Fix, ProbeResult, State
from backends.model.replace import replace
from backends.pacemaker.cib.dependencies import Dependencies
from backends.pacemaker.cib.locations import Restriction
from support.storage.cases import answer, block, context, disk, place, places
from support.storage.recordings import recorded
from support.storage.replicas import BELOW, DISK
from tui.cli.formats.doctor import report_document

FILE = "/srv/vms/web.img"
ROOT = ("/dev/sda1", "ext4", "/")
DOWN = ProbeResult(1, stderr="error: failed to connect to the hypervisor")
BAN = Restriction("cli-ban-fs-clone-on-bravo", "fs-clone", ("fs",), ("bravo",), (), False)


def clone(name, agent, **parameters):
    return Resource(name, agent, parameters, clone=f"{name}-clone")


MOUNT = clone("fs", "ocf:heartbeat:Filesystem", directory="/srv/vms")


def on_nfs(path=FILE, there=""):
    """The file is on a mount that only alpha has. `there`: what bravo has below the mount point."""
    outputs = {
        "alpha": {PLACES: places("alpha", place(path, mount=("nas:/vm", "nfs4", "/srv/vms")))},
        "bravo": {PLACES: places("bravo", place(path, kind=there, mount=ROOT if there else None))},
    }
    return context(outputs, disk(path), others=[MOUNT]), suite.CHECK


def on_gfs2():
    image = place(FILE, mount=("/dev/mapper/vg--vm-gfs", "gfs2", "/srv/vms"))
    alpha = {each.name: recorded("gfs2", each) for each in (fs.MOUNTS, fs.LOCKSPACES, fs.DLM)}
    bravo = {fs.MOUNTS.name: ProbeResult(1), fs.DLM.name: answer("dlm-status-none")}
    outputs = {
        "alpha": {PLACES: places("alpha", image), **alpha},
        "bravo": {PLACES: places("bravo", place(FILE, kind="", mount=None)), **bravo},
    }
    others = [MOUNT, clone("dlm", "ocf:pacemaker:controld")]
    return context(outputs, disk(FILE), others=others), suite.CHECK


def on_drbd(connection="WFConnection"):
    proc = answer("proc-drbd-8.4").replace("Connected", connection)
    alpha = {drbd.PROC.name: proc, drbd.CONFIGURED.name: answer("drbdadm-8.4-dump-xml.xml")}
    outputs = {
        "alpha": {PLACES: places("alpha", BELOW), **alpha},
        "bravo": {PLACES: places("bravo", place("/dev/drbd1", kind="", mount=None))},
    }
    replica = clone("drbd", "ocf:linbit:drbd", drbd_resource="web")
    replica = replace(replica, meta={"promoted-max": "2"})
    return context(outputs, DISK, others=[replica]), suite.CHECK


def on_iscsi():
    path = "/dev/vg-vm/web"
    sessions = iscsi.SESSIONS.name
    outputs = {
        "alpha": {
            PLACES: places("alpha", block(path, answer("lsblk-iscsi.json"))),
            sessions: answer("iscsiadm-sessions-old"),
        },
        "bravo": {
            PLACES: places("bravo", place(path, kind="", mount=None)),
            sessions: ProbeResult(iscsi.NO_OBJECTS),
        },
    }
    login = clone("san", "ocf:heartbeat:iscsi")
    return context(outputs, disk(path, kind="block"), others=[login]), suite.CHECK


def with_config_file(path="/srv/vms/web.xml"):
    outputs = {
        "alpha": {stored.CHECKSUMS: f"{'a' * 64}  {path}\n"},
        "bravo": {stored.CHECKSUMS: ""},
    }
    return context(outputs, parameters={"config": path}, others=[MOUNT]), domain_file.CHECK


def with_sanlock(host_id=2):
    """bravo has the bare mount point of the lease directory, and its sanlock is stopped."""
    shared = place(sanlock.LEASES, kind="directory", mount=("nas:/l", "nfs4", sanlock.LEASES))
    bare = place(sanlock.LEASES, kind="directory", mount=ROOT)
    joined = f"s {sanlock.LIBVIRT}:1:{sanlock.LEASES}/{sanlock.LIBVIRT}:0\n"
    outputs = {}
    for node, number, directory, status in (
        ("alpha", 1, shared, joined),
        ("bravo", host_id, bare, ProbeResult(1)),
    ):
        outputs[node] = {
            locking.SETTINGS.name: '/etc/libvirt/qemu.conf:lock_manager = "sanlock"\n'
            f"{sanlock.CONF}:auto_disk_leases = 1\n{sanlock.CONF}:host_id = {number}\n",
            locking.PLACES: places(node, directory),
            sanlock.STATUS.name: status,
        }
    mount = clone("fs", "ocf:heartbeat:Filesystem", directory=sanlock.LEASES)
    return context(outputs, others=[mount, clone("sanlock", "systemd:sanlock")]), locking.CHECK


def with_libvirt():
    daemon = clone("libvirtd", "systemd:libvirtd")
    outputs = {"alpha": {CAPABILITIES.name: ""}, "bravo": {CAPABILITIES.name: DOWN}}
    return context(outputs, others=[daemon]), listener.CHECK


def in_standby(made, **changes):
    alpha, bravo = made.cluster.nodes
    bravo = replace(bravo, state=NodeState.STANDBY, standby=True, **changes)
    return replace(made, cluster=replace(made.cluster, nodes=(alpha, bravo)))


def configured(made, **changes):
    return replace(made, configuration=replace(made.configuration, **changes))


def list_wrong(made, check):
    return [each.seen for each in judge(made, [check]).findings if each.state is State.WRONG]


@pytest.mark.parametrize(
    "make",
    [
        on_nfs,
        lambda: on_nfs(there="regular file"),
        on_gfs2,
        on_drbd,
        on_iscsi,
        with_config_file,
        with_sanlock,
        with_libvirt,
    ],
    ids=["mount", "covered file", "gfs2", "drbd", "iscsi", "config file", "sanlock", "libvirt"],
)
def test_what_a_standby_has_stopped_is_not_checked(make):
    made, check = make()
    assert list_wrong(made, check), "on a node in service, it is a fault"
    assert list_wrong(in_standby(made), check) == []
    reworded = [replace(each, seen="") for each in check.judge(in_standby(made))]
    allowed = allow_for_stopped_clones(in_standby(made), reworded)
    assert State.WRONG not in {each.state for each in allowed}
    unchecked = judge(in_standby(made), [check]).unchecked.findings
    assert any(
        each.seen.startswith("not checked, because bravo is in standby") for each in unchecked
    )


@pytest.mark.parametrize(
    ("make", "seen"),
    [
        (lambda: with_config_file("/etc/vm/web.xml"), "/etc/vm/web.xml is missing"),
        (lambda: on_drbd("StandAlone"), "not connected to bravo (StandAlone)"),
        (lambda: with_sanlock(host_id=1), "another node has host_id 1 too"),
    ],
)
def test_a_fault_that_outlasts_the_standby_is_found(make, seen):
    made, check = make()
    assert any(seen in each for each in list_wrong(in_standby(made), check))


def test_a_disk_on_a_mount_that_pacemaker_does_not_manage_is_missed_in_a_standby():
    made, check = on_nfs()
    other = clone("fs", "ocf:heartbeat:Filesystem", directory="/srv/other")
    made = configured(made, resources={**made.configuration.resources, "fs": other})
    assert list_wrong(in_standby(made), check) == [f"vda: there is no {FILE}"]


def test_a_lockspace_waits_for_a_libvirt_that_the_standby_has_stopped():
    made, _ = with_libvirt()
    settings = {"bravo": sanlock.Settings(auto=True, host_id="2", directory=sanlock.LEASES)}
    idle = {"bravo": ProbeResult(0, "daemon 1\n")}
    found = [*sanlock.judge(settings, idle, {"bravo": ProbeResult(0)}, lambda _: Fix(("x",)))]
    assert [each.state for each in found] == [State.WRONG]
    (allowed,) = allow_for_stopped_clones(in_standby(made), [replace(found[0], seen="")])
    assert allowed.state is State.UNKNOWN


def test_the_json_omits_the_fields_that_only_decisions_need():
    bare = Finding.of_silence("no answer", "bravo")
    full = replace(bare, file=FILE, daemons=("virtlogd",), trait="has no disks")
    document = report_document([full], cluster=None)
    assert document == report_document([bare], cluster=None)
    assert not {"file", "daemons", "trait"} & document["findings"][0].keys()


def test_a_replica_that_is_still_active_in_a_standby_is_judged():
    made, check = on_drbd()
    active = resources.Resource("drbd", roles=(("alpha", "Promoted"), ("bravo", "Unpromoted")))
    made = replace(made, cluster=replace(made.cluster, resources=(active,)))
    assert judge(in_standby(made), [check]).harmful.findings[0].state is State.WRONG


def test_a_standby_that_a_failure_has_caused_excuses_nothing():
    made, check = on_nfs()
    assert list_wrong(in_standby(made, standby_on_fail=True), check)


def test_a_banned_clone_is_a_fault_only_if_the_vm_can_be_sent_there_without_it():
    made, check = on_nfs()
    banned = configured(made, restrictions=(BAN,))
    assert list_wrong(banned, check)
    colocated = configured(banned, dependencies=Dependencies(colocations={"web": {"fs": False}}))
    assert list_wrong(colocated, check) == []
    seen = [each.seen for each in judge(colocated, [check]).unchecked.findings]
    assert f"not checked, because {BAN.id} keeps fs-clone off bravo" in seen


@pytest.mark.parametrize(("agent", "is_missed"), [("systemd:libvirtd", False), ("lsb:ntp", True)])
def test_check_does_not_miss_a_libvirt_that_the_standby_has_stopped(agent, is_missed):
    made, _ = with_libvirt()
    stopped = LibvirtStatus(HypervisorState.DOWN, "it is not running")
    service = resources.Resource("service", agent=agent, roles=(("alpha", "Started"),))
    stale = (StaleSource("libvirt", "bravo", 0.0, stopped.reason),)
    cluster = in_standby(made, hypervisor=stopped).cluster
    health = judge_health(replace(cluster, resources=(service,), stale=stale), HealthInputs())
    assert any("libvirt on bravo" in each.text for each in health.problems) is is_missed
