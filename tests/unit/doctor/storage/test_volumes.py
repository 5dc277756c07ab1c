"""Volumes of pools are resolved on each node, and then judged like any path."""

import pytest

from backends.doctor.checks.storage import backing, disks, leases, suite, virtlockd, volumes
from backends.doctor.examine import guest_devices
from backends.doctor.inventory import POOLS
from backends.doctor.resources import Resource
from backends.model.findings import Code, ProbeResult, State
from backends.model.impact import CANNOT_RUN, Start
from support.storage.cases import bad, block, context, disk, place, places

VOLUME = "<disk type='volume'><source pool='vms' volume='web'/><target dev='vda'/></disk>"
LOCAL = ("/dev/vda1", "ext4", "/")
STARTS = {"start_resources": "true"}
UNLISTED = "\0web\0error: failed to get vol 'web'\nerror: Speicherdatenträger nicht gefunden"


def pool(node, *, active=True, listed=True, directory="/srv", server=None, **found):
    """Return the answers of a node that has the pool vms."""
    source = f"<source><host name='{server}'/><dir path='/vm'/></source>" if server else ""
    xml = (
        f"<pool type='{'netfs' if server else 'dir'}'><name>vms</name>{source}"
        f"<target><path>{directory}</path></target></pool>"
    )
    return {
        POOLS.probe_name: f"{'vms    ' if active else ''}\n\0vms    \n\0{xml}",
        "volumes of vms": f" web   {directory}/web" if active and listed else UNLISTED,
        volumes.PLACES: places(node, place(f"{directory}/web", **found)),
    }


def faults(bravo, alpha=None, device=VOLUME, **more):
    answers = {"alpha": alpha or pool("alpha"), "bravo": bravo}
    return bad(suite.judge(context(answers, device, **more)))


def test_a_volume_on_shared_storage_is_fine_wherever_it_is_mounted():
    assert not faults(pool("bravo"))
    assert not faults(pool("bravo", directory="/mnt", mount=("nas:/vm", "nfs4", "/mnt")))


def test_a_volume_in_a_local_pool_cannot_leave_its_node():
    (fault,) = faults(pool("bravo", listed=False, kind=""), pool("alpha", mount=LOCAL))
    assert "local file system" in fault.seen and fault.impact == CANNOT_RUN


def test_a_pool_that_leads_to_another_file_loses_data():
    (fault,) = faults(pool("bravo", directory="/srv/old", file=(66, 8)))
    assert fault.loses_data and "/srv/old/web" in fault.seen


@pytest.mark.parametrize(
    ("bravo", "seen", "agent_helps"),
    [
        (pool("bravo", active=False), "is not active", True),
        (pool("bravo", listed=False), "does not list web", True),
        (pool("bravo") | {POOLS.probe_name: "\0\0"}, "is not defined", False),
        (pool("bravo", listed=False, kind=""), "there is no /srv/web", False),
    ],
)
def test_a_volume_that_libvirt_cannot_look_up_keeps_the_guest_away(bravo, seen, agent_helps):
    (fault,) = faults(bravo)
    assert seen in fault.seen and (fault.node, fault.impact) == ("bravo", CANNOT_RUN)
    assert faults(bravo, parameters=STARTS) == ([] if agent_helps else [fault])


def test_an_inactive_pool_on_the_own_node_prevents_a_restart_but_no_migration():
    (fault,) = faults(pool("bravo"), pool("alpha", active=False))
    assert fault.affects_start("web", "alpha", "alpha")
    assert not fault.affects("web", "alpha", "bravo")


@pytest.mark.parametrize(("server", "states"), [("nas", []), ("other", [State.UNKNOWN])])
def test_a_pool_that_the_agent_mounts_is_judged_by_its_source(server, states):
    bravo = pool("bravo", active=False, server=server, kind="")
    found = faults(bravo, pool("alpha", server="nas"), parameters=STARTS)
    assert [each.state for each in found] == states


@pytest.mark.parametrize("probe", list(pool("alpha")))
@pytest.mark.parametrize("node", ["alpha", "bravo"])
def test_a_missing_answer_leaves_the_volume_unchecked(probe, node):
    answers = {each: pool(each) for each in ("alpha", "bravo")}
    answers[node][probe] = ProbeResult()
    (doubt,) = faults(**answers)
    assert doubt.doubts_storage and doubt.affects("web", "alpha", "bravo")


def test_a_volume_needs_constraints_with_its_file_system():
    mount = Resource("fs", "ocf:heartbeat:Filesystem", {"directory": "/srv"}, clone="fs-clone")
    found = faults(pool("bravo"), others=[mount])
    assert {each.code for each in found} == {Code.ORDER, Code.COLOCATION}


def test_a_volume_needs_a_lease():
    alpha = pool("alpha") | {leases.LOCKED_FILES.name: ""}
    settings = virtlockd.Settings()
    (warning,) = leases.of_virtlockd(context({"alpha": alpha}, VOLUME), "alpha", settings)
    assert "no lease" in warning.seen


def test_a_logical_volume_counts_as_a_block_device():
    alpha = pool("alpha", directory="/dev/vg")
    alpha[volumes.PLACES] = places("alpha", block("/dev/vg/web", ""))
    known = context({"alpha": alpha}, VOLUME)
    assert disks.known_disks(known)["web"][0].kind == "block"
    assert guest_devices(known)["web"].disks[0].source == "/dev/vg/web"


def test_a_guest_starts_without_an_optional_disk_or_medium():
    optional = VOLUME.replace("<source", "<source startupPolicy='optional'")
    bravo = pool("bravo", active=False)
    (fault,) = faults(bravo, device=optional)
    assert fault.hinders and fault.impact.start is Start.LOSES_STATE
    assert not faults(bravo, device=optional.replace("<disk", "<disk device='cdrom'"))


@pytest.mark.parametrize(("size", "losses"), [(4096, []), (8192, [True])])
def test_local_copies_of_the_lowest_backing_file_must_have_one_size(size, losses):
    layer = "<backingStore type='file'><source file='{}'/>{}</backingStore>"
    chain = layer.format("/srv/middle", layer.format("/base", ""))
    found = (place("/srv/top"), place("/srv/middle"), place("/base", mount=LOCAL))
    answers = {
        node: {disks.PLACES: places(node, *found), backing.SIZES: f"{its} /base\n"}
        for node, its in (("alpha", 4096), ("bravo", size))
    }
    device = disk("/srv/top").replace("<backingStore/>", chain)
    assert [each.loses_data for each in faults(**answers, device=device)] == losses
