"""Network mounts of every type: hangs, and how to mount a missing one."""

from __future__ import annotations

import pytest

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs
from backends.doctor.checks.guest import stored
from backends.doctor.checks.storage import servers, suite
from backends.doctor.checks.storage.disks import PLACES
from backends.doctor.examine import judge
from backends.model.cluster import HypervisorState, LibvirtStatus
from backends.model.findings import NOT_ASKED, ProbeResult, State
from backends.model.impact import Now
from backends.model.replace import replace
from support.storage.cases import bad, context, disk, domain, place, places

FILE = "/srv/web.img"


def skipped(fstype="nfs4"):
    return ProbeResult(stderr=f"not asked, since /srv ({fstype} from nas:/vm) hangs\n")


@pytest.mark.parametrize("fstype", ["nfs", "nfs4", "fuse.glusterfs", "ceph", "cifs"])
def test_a_hung_mount_is_reported_once_for_each_node(fstype):
    answers = {PLACES: skipped(fstype), "another": skipped(fstype)}
    home, other = servers.judge(context({"alpha": answers, "bravo": answers}, disk(FILE)))
    assert (home.state, home.concerns, home.impact.now) == (State.WRONG, ("web",), Now.IMPAIRED)
    assert (other.node, other.state, other.impact.now) == ("bravo", State.UNKNOWN, Now.AT_RISK)
    assert other.doubts_storage


@pytest.mark.parametrize("drive", [disk("/srv2/web.img"), disk(FILE, device="cdrom")])
def test_a_guest_without_a_disk_on_the_mount_is_not_called_frozen(drive):
    (finding,) = servers.judge(context({"alpha": {PLACES: skipped()}}, drive))
    assert finding.seen == "/srv (nas:/vm) hangs"


def test_the_mount_and_its_guests_are_named_if_libvirt_hangs_too():
    file = f"\n#file /etc/vm/web.xml\n{domain(disk(FILE))}"
    answers = {"domains": NOT_ASKED, stored._CONTENTS: file}
    (probe,) = set(servers.further_probes(context({"alpha": answers}), "alpha"))
    assert FILE in probe.script
    examined = context({"alpha": answers | {probe.name: skipped()}})
    alpha, bravo = examined.cluster.nodes
    alpha = replace(alpha, hypervisor=LibvirtStatus(HypervisorState.DOWN, "it hangs"))
    inputs = HealthInputs(report=judge(examined, [servers.CHECK]))
    health = judge_health(replace(examined.cluster, nodes=(alpha, bravo)), inputs)
    assert any("/srv (nas:/vm) hangs, which freezes web" in each.text for each in health.urgent)


@pytest.mark.parametrize(
    ("source", "fstype"),
    [("ceph-fuse", "fuse.ceph-fuse"), ("mfs#master:9421", "fuse.mfs"), ("//nas/vm", "cifs")],
)
def test_a_mount_that_needs_more_than_its_source_is_left_to_fstab(source, fstype):
    answers = {
        "alpha": {PLACES: places("alpha", place(FILE, mount=(source, fstype, "/srv")))},
        "bravo": {PLACES: places("bravo", place(FILE, kind="", mount=None))},
    }
    (finding,) = bad(suite.judge(context(answers, disk(FILE))))
    assert finding.fixes[0].lines[-1] == "mount /srv"
