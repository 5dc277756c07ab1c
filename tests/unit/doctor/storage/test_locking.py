"""Locking: one lock manager on all nodes, and shared locks."""

from __future__ import annotations

from hashlib import sha256

import pytest

from backends.audit.failover import with_findings
from backends.doctor.checks.storage import disks, leases, locking, sanlock, virtlockd
from backends.doctor.checks.storage.locking import PLACES, parse_settings
from backends.doctor.checks.storage.sanlock import Lockspace, Status, parse_hosts, parse_status
from backends.model.audit import Audit, Fate, Loss, LossReport, VMFate
from backends.model.findings import Finding, MigrationPath, ProbeResult, Report, State
from backends.model.impact import Effect
from support.storage.cases import Outputs, answer, bad, context, disk, place, places

QEMU = '/etc/libvirt/qemu.conf:lock_manager = "{}"\n'
LOCKD = QEMU.format("lockd")
SANLOCK = QEMU.format("sanlock") + "/etc/libvirt/qemu-sanlock.conf:auto_disk_leases = 1\n"
NO_DAEMON = ProbeResult(1)
SOCKETS = (
    "u_str LISTEN 0      4096   /run/libvirt/virtlockd-sock 24561 * 0   \n"
    "u_str LISTEN 0      20     /run/libvirt/libvirt-sock 24562 * 0   \n"
)
LEASE = f"p 5244 web\nr {sanlock.LIBVIRT}:6d51:{sanlock.LEASES}/6d51:0:1 p 5244\n"
LOCKS = "".join(
    f"/srv/locks/{sha256(path).hexdigest()}\n" for path in (b"/srv/web.img", b"/dev/vg/web")
)
BLOCK = disk("/dev/vg/web", kind="block")


def test_settings_are_understood() -> None:
    text = (
        LOCKD
        + "/etc/libvirt/qemu-lockd.conf:file_lockspace_dir = '/srv/locks'\n"
        + "/etc/libvirt/qemu-sanlock.conf:  host_id=7 # the seventh\n"
    )
    settings = parse_settings(text)
    assert settings.manager == "virtlockd"
    assert settings.lockd == {"file_lockspace_dir": "/srv/locks"}
    assert settings.sanlock == {"host_id": "7"}
    assert parse_settings("").manager == "none"


def test_the_status_of_sanlock_is_understood() -> None:
    path = "/var/lib/libvirt/sanlock/LS1"
    busy = parse_status(ProbeResult(0, answer("sanlock-status")))
    assert busy == Status(True, (Lockspace("LS1", 1, path),))
    assert parse_status(ProbeResult(0, answer("sanlock-status-idle"))) == Status(True)
    assert parse_status(NO_DAEMON) == Status(running=False)


def test_the_hosts_of_a_lockspace_are_understood() -> None:
    assert parse_hosts(answer("sanlock-hosts")) == {"LS1": {1}}
    assert parse_hosts("") == {}


def test_no_lock_manager_is_fine_for_files() -> None:
    (finding,) = found("", "")
    assert finding.state is State.NOT_USED


def test_no_lock_manager_is_a_warning_with_block_devices() -> None:
    (finding,) = found("", "", devices=BLOCK)
    assert finding.state is State.WARNING and finding.why and finding.concerns == ("web",)


@pytest.mark.parametrize(("here", "there"), [(LOCKD, ""), (SANLOCK, LOCKD)])
def test_lock_managers_that_differ_are_found_on_one_node(here: str, there: str) -> None:
    different = [each for each in found(here, there) if each.check == "manager"]
    (finding,) = different
    assert finding.state is State.WRONG and finding.node is not None
    assert not finding.hinders, "libvirt lets the guest go"
    assert all(finding.affects("web", *way) for way in (("alpha", "bravo"), ("bravo", "alpha")))


def test_a_node_without_the_others_lock_manager_is_the_one_to_blame() -> None:
    (finding,) = [each for each in found(LOCKD, "") if each.check == "manager"]
    assert finding.node == "bravo"
    assert "moving all guests off" in finding.fixes[0].lines[0]
    assert finding.fixes[2].lines == ('lock_manager = "lockd"',)


def test_virtlockd_that_listens_on_both_is_good() -> None:
    assert bad(found(LOCKD, LOCKD)) == []


def test_virtlockd_that_does_not_listen_is_wrong_there() -> None:
    (finding,) = bad(found(LOCKD, LOCKD, bravo={virtlockd.SOCKETS.name: "\n"}))
    assert (finding.state, finding.node) == (State.WRONG, "bravo")
    assert "virtlockd.socket" in finding.fixes[0].lines[0]
    assert finding.fixes[1].lines[0].startswith("systemctl restart libvirtd ")
    assert (finding.effect, finding.paths) == (
        Effect.SENDING_FAILS,
        (MigrationPath(target="bravo"),),
    )


@pytest.mark.parametrize(
    ("ages", "pid_file_later_s", "locked", "is_lost"),
    [
        pytest.param("libvirtd 900\nvirtlockd 898", 1, "", False, id="socket activation"),
        pytest.param("libvirtd 900\nvirtlockd 800", 1, "", False, id="slow libvirt"),
        pytest.param("libvirtd 900\nvirtlockd 900", 800, "", False, id="reloaded"),
        pytest.param("virtlockd 100", 800, "", False, id="idle libvirt has exited"),
        pytest.param("libvirtd 900\nvirtlockd 100", 800, LOCKS, False, id="holds a lock"),
        pytest.param("libvirtd 900\nvirtlockd 100", 800, "", True, id="restarted"),
        pytest.param("virtqemud 900", 1, "", True, id="dead behind its socket"),
    ],
)
def test_a_lost_lockspace_is_found(ages, pid_file_later_s, locked, is_lost) -> None:
    conf = LOCKD + '/etc/libvirt/qemu-lockd.conf:file_lockspace_dir = "/srv/locks"\n'
    starts = f"{ages}\n/run/virtlockd.pid {pid_file_later_s}\n/run/libvirt/qemu/driver.pid 0\n"
    bravo = {virtlockd.STARTS.name: starts, leases.LOCKED_FILES.name: locked}
    assert any("lost its lockspace" in f.seen for f in found(conf, conf, bravo=bravo)) is is_lost


def test_locks_on_devices_do_not_cross_hosts() -> None:
    (finding,) = bad(found(LOCKD, LOCKD, devices=BLOCK))
    assert (finding.state, finding.node) == (State.WARNING, None)


def test_a_shared_lockspace_makes_them_cross() -> None:
    conf = LOCKD + '/etc/libvirt/qemu-lockd.conf:file_lockspace_dir = "/srv/locks"\n'
    shared = place("/srv/locks", kind="directory")
    assert bad(found(conf, conf, BLOCK, directories=(shared, shared))) == []


def test_a_lockspace_of_one_node_guards_nothing() -> None:
    conf = LOCKD + '/etc/libvirt/qemu-lockd.conf:file_lockspace_dir = "/srv/locks"\n'
    own = place("/srv/locks", kind="directory", mount=("/dev/vda1", "ext4", "/"))
    findings = bad(found(conf, conf, BLOCK, directories=(own, own)))
    assert {(each.state, each.node) for each in findings} == {
        (State.WRONG, "alpha"),
        (State.WRONG, "bravo"),
    }


def test_lockspaces_in_different_places_are_wrong() -> None:
    conf = LOCKD + '/etc/libvirt/qemu-lockd.conf:file_lockspace_dir = "/srv/locks"\n'
    (finding,) = [each for each in bad(found(conf, LOCKD)) if each.check == "virtlockd"]
    assert (finding.state, finding.node) == (State.WRONG, "bravo")


def test_sanlock_that_works_on_both_is_good() -> None:
    assert bad(sanlock_found()) == []


def test_a_sanlock_daemon_that_does_not_run_is_wrong() -> None:
    findings = bad(sanlock_found(bravo={sanlock.STATUS.name: NO_DAEMON}))
    assert (State.WRONG, "bravo") in {(each.state, each.node) for each in findings}
    (silent,) = [each for each in findings if "is not running" in each.seen]
    assert (silent.effect, silent.paths) == (Effect.SENDING_FAILS, (MigrationPath(target="bravo"),))


def test_equal_host_ids_are_found_on_both() -> None:
    findings = bad(sanlock_found(ids=("1", "1")))
    twins = [each.node for each in findings if "host_id 1" in each.seen]
    assert twins == ["alpha", "bravo"]


def test_a_missing_host_id_is_found() -> None:
    findings = bad(sanlock_found(ids=("1", "")))
    assert [each.node for each in findings if "not set" in each.seen] == ["bravo"]


def test_a_lockspace_that_is_not_joined_is_found() -> None:
    idle = {sanlock.STATUS.name: answer("sanlock-status-idle"), sanlock.HOSTS.name: ""}
    findings = bad(sanlock_found(bravo=idle))
    assert [each.node for each in findings if "is not in the lockspace" in each.seen] == ["bravo"]


def test_lease_areas_that_are_not_the_same_are_found() -> None:
    alone = {sanlock.HOSTS.name: f"lockspace {sanlock.LIBVIRT}\n2 timestamp 77\n"}
    findings = bad(sanlock_found(bravo=alone))
    assert [(each.state, each.node) for each in findings] == [(State.WRONG, "bravo")]
    assert "does not see alpha" in findings[0].seen


def test_a_node_that_has_just_joined_is_not_taken_for_one_with_another_lease_area() -> None:
    """sanlock 3.9.5 answers like this for 20 s after bravo has come out of standby."""
    head = f"lockspace {sanlock.LIBVIRT}\n"
    findings = sanlock_found(
        alpha={sanlock.HOSTS.name: f"{head}1 timestamp 201\n2 timestamp 0\n"},
        bravo={sanlock.HOSTS.name: head},
    )
    assert [(each.state, each.node) for each in bad(findings)] == [(State.UNKNOWN, "bravo")]


def test_one_host_id_in_a_lockspace_on_two_nodes_is_found_on_both() -> None:
    twin = {
        sanlock.STATUS.name: f"daemon x\ns {sanlock.LIBVIRT}:1:{sanlock.LEASES}/area:0\n",
        sanlock.HOSTS.name: f"lockspace {sanlock.LIBVIRT}\n1 timestamp 77\n",
    }
    findings = [each for each in bad(sanlock_found(bravo=twin)) if "does not see" in each.seen]
    assert [each.node for each in findings] == ["alpha", "bravo"]


def test_a_lease_directory_of_one_node_is_wrong() -> None:
    own = place(sanlock.LEASES, kind="directory", mount=("/dev/vda1", "ext4", "/"))
    findings = bad(sanlock_found(directories=(own, own)))
    assert {(each.state, each.node) for each in findings} == {
        (State.WRONG, "alpha"),
        (State.WRONG, "bravo"),
    }


def test_a_node_that_does_not_say_is_unknown() -> None:
    findings = found(LOCKD, LOCKD, bravo={locking.SETTINGS.name: ProbeResult()})
    assert (State.UNKNOWN, "bravo") in {(each.state, each.node) for each in findings}


@pytest.mark.parametrize(
    ("files", "unlocked"), [("", ["web"]), ("66:8\n", ["web"]), ("66:7\n", [])]
)
def test_a_guest_whose_disk_virtlockd_has_not_locked_is_named(files, unlocked) -> None:
    image = places("alpha", place("/srv/web.img", file=(66, 7)))
    alpha = {leases.LOCKED_FILES.name: files, disks.PLACES: image}
    assert [each.vm for each in bad(found(LOCKD, LOCKD, alpha=alpha))] == unlocked


@pytest.mark.parametrize(("timeout", "is_short"), [("90s", True), ("5min", False)])
def test_the_audit_compares_the_timeout_of_start_with_the_lease(timeout, is_short) -> None:
    outputs = {"alpha": {sanlock.STATUS.name: LEASE}}
    case = context(outputs, disk("/srv/web.img"), start_timeout=timeout)
    findings = leases.of_sanlock(case, "alpha", sanlock.Settings(True, "1", sanlock.LEASES))
    loss = LossReport(Loss(("alpha",)), (VMFate("web", "alpha", Fate.STARTED, "bravo"),))
    audit = with_findings(case.cluster, Audit((loss,)), Report(tuple(findings)))
    assert any("start of web may time out" in each for each in audit.caveats) is is_short


def sanlock_found(
    ids: tuple[str, str] = ("1", "2"),
    alpha: Outputs | None = None,
    bravo: Outputs | None = None,
    directories: tuple[str, str] | None = None,
) -> list[Finding]:
    here, there = (
        SANLOCK + (f"/etc/libvirt/qemu-sanlock.conf:host_id = {each}\n" if each else "")
        for each in ids
    )
    shared = place(sanlock.LEASES, kind="directory")
    both = f"lockspace {sanlock.LIBVIRT}\n1 timestamp 5435\n2 timestamp 77\n"
    states: list[Outputs] = [
        {
            sanlock.STATUS.name: f"daemon x\np -1 helper\np -1 status\n"
            f"s {sanlock.LIBVIRT}:{host_id}:{sanlock.LEASES}/{sanlock.LIBVIRT}:0\n{LEASE}",
            sanlock.HOSTS.name: both,
        }
        for host_id in (1, 2)
    ]
    return found(
        here,
        there,
        alpha={**states[0], **(alpha or {})},
        bravo={**states[1], **(bravo or {})},
        directories=directories or (shared, shared),
    )


def found(
    here: str,
    there: str,
    devices: str = disk("/srv/web.img"),
    alpha: Outputs | None = None,
    bravo: Outputs | None = None,
    directories: tuple[str, str] = ("", ""),
) -> list[Finding]:
    outputs: dict[str, Outputs] = {}
    texts = (here, there)
    for n, (node, more) in enumerate((("alpha", alpha), ("bravo", bravo))):
        outputs[node] = {
            locking.SETTINGS.name: texts[n],
            virtlockd.SOCKETS.name: SOCKETS,
            leases.LOCKED_FILES.name: LOCKS,
            PLACES: places(node, directories[n]),
            **(more or {}),
        }
    return list(locking.judge(context(outputs, devices)))
