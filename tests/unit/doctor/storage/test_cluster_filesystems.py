"""GFS2 and OCFS2: mounted wherever a guest may run, with a running lock manager."""

from __future__ import annotations

import pytest

from backends.doctor.checks.storage import cluster_filesystems as fs
from backends.doctor.checks.storage import suite
from backends.doctor.checks.storage.cluster_filesystems import (
    Dlm,
    Lockspace,
    O2cb,
    parse_cluster_mounts,
    parse_dlm,
    parse_lockspaces,
    parse_o2cb,
)
from backends.doctor.checks.storage.disks import PLACES
from backends.doctor.resources import Resource
from backends.model.findings import Finding, ProbeResult, State
from backends.model.impact import Effect
from support.storage.cases import Outputs, answer, bad, context, disk, place, places
from support.storage.recordings import recorded

GFS2 = recorded("gfs2", fs.MOUNTS)
OCFS2 = GFS2.replace("gfs2", "ocfs2")


def test_mounts_are_understood() -> None:
    assert parse_cluster_mounts(ProbeResult(0, GFS2))[0].target == "/srv/vms"
    assert parse_cluster_mounts(ProbeResult(0, answer("findmnt-none.json"))) == ()
    assert parse_cluster_mounts(ProbeResult(1, "")) == ()


def test_lockspaces_are_understood() -> None:
    assert parse_lockspaces(recorded("gfs2", fs.LOCKSPACES)) == (
        Lockspace("vms", ("1", "2"), stopped=False),
    )
    assert parse_lockspaces(answer("dlm-ls-stopped"))[0].stopped
    assert parse_lockspaces("") == ()


def test_the_state_of_the_dlm_is_understood() -> None:
    assert parse_dlm(recorded("gfs2", fs.DLM)) == Dlm(running=True, quorate=True)
    assert parse_dlm(answer("dlm-status-none")) == Dlm(running=False)


def test_the_state_of_o2cb_is_understood() -> None:
    assert parse_o2cb(recorded("ocfs2", fs.O2CB)) == O2cb("o2cb", online=True, heartbeat=True)
    assert parse_o2cb(recorded("ocfs2", fs.O2CB, "offline", "bravo")) == O2cb("o2cb", online=False)
    assert parse_o2cb("pcmk\n") == O2cb("pcmk")


def test_gfs2_that_is_mounted_everywhere_is_good() -> None:
    assert bad(of_fs(good(), "gfs2")) == []


def test_ocfs2_that_is_mounted_everywhere_is_good() -> None:
    assert bad(of_fs(good("ocfs2"), "ocfs2")) == []


def test_gfs2_that_is_not_mounted_is_wrong_there() -> None:
    dlm = Resource("dlm", "ocf:pacemaker:controld", clone="locking")
    findings = bad(of_fs({**good(), fs.MOUNTS.name: answer("findmnt-none.json")}, "gfs2", dlm))
    assert [(each.state, each.node) for each in findings] == [(State.WRONG, "bravo")]
    _, clone, order, colocation = findings[0].fixes[0].lines
    assert (
        "interleave" in clone and 'first="locking"' in order and 'with-rsc="locking"' in colocation
    )


def test_what_pacemaker_is_to_mount_already_needs_no_second_resource() -> None:
    clone = Resource("fs", "ocf:heartbeat:Filesystem", {"directory": "/srv/vms/"}, clone="fs-clone")
    gone = {**good(), fs.MOUNTS.name: answer("findmnt-none.json")}
    (finding,) = bad(of_fs(gone, "gfs2", clone))
    (fix,) = finding.fixes
    assert fix.lines[-1] == "crm_resource --refresh --resource fs-clone --node bravo"


@pytest.mark.parametrize(
    ("change", "seen"),
    [
        ({fs.DLM.name: answer("dlm-status-none")}, "is not running"),
        ({fs.DLM.name: ProbeResult(127)}, "is not running"),
        ({fs.DLM.name: recorded("gfs2", fs.DLM).replace("quorate 1", "quorate 0")}, "no quorum"),
        ({fs.LOCKSPACES.name: answer("dlm-ls-stopped")}, "waiting for fencing"),
    ],
)
def test_a_dlm_that_stands_still_is_wrong(change: Outputs, seen: str) -> None:
    (finding,) = bad(of_fs({**good(), **change}, "gfs2"))
    assert (finding.state, finding.node) == (State.WRONG, "bravo")
    assert seen in finding.seen and finding.concerns == ("web",)


def test_ocfs2_whose_cluster_is_offline_is_wrong() -> None:
    (finding,) = bad(
        of_fs(
            {**good("ocfs2"), fs.O2CB.name: recorded("ocfs2", fs.O2CB, "offline", "bravo")}, "ocfs2"
        )
    )
    assert (finding.state, finding.node) == (State.WRONG, "bravo")


def test_an_answer_of_o2cb_that_is_not_understood_is_unknown() -> None:
    redirected = "o2cb\n* o2cb.service - Load o2cb Modules\n"
    (finding,) = bad(of_fs({**good("ocfs2"), fs.O2CB.name: redirected}, "ocfs2"))
    assert (finding.state, finding.node) == (State.UNKNOWN, "bravo")


def test_ocfs2_on_the_dlm_needs_the_dlm() -> None:
    change = {fs.O2CB.name: "pcmk\n", fs.DLM.name: answer("dlm-status-none")}
    (finding,) = bad(of_fs({**good("ocfs2"), **change}, "ocfs2"))
    assert "dlm" in finding.seen


def test_a_dlm_that_does_not_answer_is_unknown() -> None:
    (finding,) = bad(of_fs({**good(), fs.DLM.name: ProbeResult()}, "gfs2"))
    assert (finding.state, finding.node) == (State.UNKNOWN, "bravo")


@pytest.mark.parametrize(("where", "fails"), [("/srv/vms\t", True), ("", True), ("/mnt\t", False)])
def test_a_withdrawn_gfs2_makes_the_migration_of_its_vms_fail(where, fails) -> None:
    findings = bad(of_fs({**good(), "storage gfs2 withdrawn": f"real:vms\t{where}\n"}, "gfs2"))
    assert [(f.effect, f.concerns) for f in findings] == [(Effect.SENDING_FAILS, ("web",))] * fails


def good(fstype: str = "gfs2") -> dict[str, ProbeResult | str]:
    return {
        fs.MOUNTS.name: GFS2.replace("gfs2", fstype),
        fs.LOCKSPACES.name: recorded("gfs2", fs.LOCKSPACES),
        fs.DLM.name: recorded("gfs2", fs.DLM),
        fs.O2CB.name: recorded("ocfs2", fs.O2CB),
    }


def of_fs(on_bravo: Outputs, fstype: str, *others: Resource) -> list[Finding]:
    image = place("/srv/vms/web.img", mount=("/dev/mapper/vg--vm-gfs", fstype, "/srv/vms"))
    outputs: dict[str, Outputs] = {
        "alpha": {PLACES: places("alpha", image), **good(fstype)},
        "bravo": {PLACES: places("bravo", image), **on_bravo},
    }
    made = context(outputs, disk("/srv/vms/web.img", cache="writeback"), others=others)
    return [each for each in suite.judge(made) if each.check == "file system"]
