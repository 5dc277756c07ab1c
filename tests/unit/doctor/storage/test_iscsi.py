"""iSCSI: every node is logged in to the targets of the VMs' disks, also after its next reboot."""

from __future__ import annotations

import pytest

from backends.doctor.checks.storage import iscsi, suite
from backends.doctor.checks.storage.disks import PLACES, Storage
from backends.doctor.checks.storage.iscsi import Session, parse_records, parse_sessions
from backends.doctor.resources import Resource
from backends.model.errors import BadAnswer
from backends.model.findings import Family, Finding, ProbeResult, State
from backends.model.impact import Effect
from support.storage.cases import Outputs, answer, block, context, disk, place, places, sample

VM = "iqn.2003-01.org.linux-iscsi.nas:vm"
BACKUP = "iqn.2003-01.org.linux-iscsi.nas:backup"
NONE = ProbeResult(21, "", "iscsiadm: No active sessions.\n")
LUN = block("/dev/vg-vm/web", answer("lsblk-iscsi.json"))


def test_sessions_are_understood() -> None:
    both = parse_sessions(ProbeResult(0, answer("iscsiadm-sessions")))
    assert both == (Session("192.168.122.2:3260", VM), Session("[fd00::2]:3260", BACKUP))
    assert parse_sessions(ProbeResult(0, answer("iscsiadm-sessions-old"))) == both[:1]


def test_no_session_is_no_failure() -> None:
    assert parse_sessions(NONE) == ()
    assert parse_records(ProbeResult(21, "", "iscsiadm: No records found\n")) == {}


def test_a_failure_is_not_no_session() -> None:
    with pytest.raises(BadAnswer):
        parse_sessions(ProbeResult(20, "", "iscsiadm: can not connect to iSCSI daemon (111)!"))
    with pytest.raises(BadAnswer):
        parse_sessions(ProbeResult())


def test_records_are_understood() -> None:
    records = parse_records(ProbeResult(0, answer("iscsiadm-records")))
    assert records == {VM: "automatic", BACKUP: "manual"}


def test_a_node_that_is_not_logged_in_is_found() -> None:
    gone = {PLACES: places("bravo", place("/dev/vg-vm/web", kind="", mount=None))}
    findings = of_iscsi({iscsi.SESSIONS.name: NONE, **gone})
    (wrong,) = [each for each in findings if each.state is State.WRONG]
    assert wrong.node == "bravo" and VM in wrong.seen and wrong.concerns == ("web",)
    assert f"iscsiadm -m node -T {VM} -p 192.168.122.2:3260 --login" in wrong.fixes[0].lines


def test_a_session_of_another_node_s_own_is_missed_nowhere() -> None:
    more = answer("iscsiadm-sessions-old") + f"tcp: [9] 192.168.122.9:3260,1 {BACKUP}\n"
    automatic = answer("iscsiadm-records").replace("startup = manual", "startup = automatic")
    outputs: dict[str, Outputs] = {
        "alpha": {
            PLACES: places("alpha", LUN),
            iscsi.SESSIONS.name: more,
            iscsi.RECORDS.name: automatic,
        },
        "bravo": {PLACES: places("bravo", LUN), **good()},
    }
    made = context(outputs, disk("/dev/vg-vm/web", kind="block"))
    told = [each for each in suite.judge(made) if each.check == "iscsi"]
    assert [(each.state, each.node) for each in told] == [(State.OK, "alpha"), (State.OK, "bravo")]
    assert all(each.seen.startswith("logged in to") for each in told)


def test_a_target_that_is_a_second_path_elsewhere_is_a_warning() -> None:
    lsblk = answer("lsblk-iscsi.json").replace('"tran": "iscsi"', '"tran": null', 1)
    single = {PLACES: places("bravo", block("/dev/vg-vm/web", lsblk))}
    findings = of_iscsi({**good(), iscsi.SESSIONS.name: NONE, **single})
    (warning,) = [each for each in findings if each.node == "bravo"]
    assert warning.state is State.WARNING and "fewer paths" in warning.why


def test_a_login_that_is_not_repeated_after_a_reboot_is_a_warning() -> None:
    manual = answer("iscsiadm-records").replace("startup = automatic", "startup = manual", 1)
    findings = of_iscsi({**good(), iscsi.RECORDS.name: manual})
    (warning,) = [each for each in findings if each.state is State.WARNING]
    assert warning.node == "bravo"
    services = {fix.family: fix.lines for fix in warning.fixes}
    assert services[Family.DEBIAN] == ("systemctl enable open-iscsi.service",)
    assert services[Family.RHEL] == ("systemctl enable iscsi.service",)


def test_what_pacemaker_logs_in_need_not_be_automatic() -> None:
    records = {**good(), iscsi.RECORDS.name: ProbeResult(21)}
    agent = Resource("login", "ocf:heartbeat:iscsi", {"target": VM})
    assert {each.state for each in of_iscsi(records, agent)} == {State.OK}


def test_a_node_that_does_not_say_is_unknown() -> None:
    findings = of_iscsi({iscsi.SESSIONS.name: ProbeResult()})
    assert [(each.state, each.node) for each in findings if each.node == "bravo"] == [
        (State.UNKNOWN, "bravo")
    ]


def test_sessions_below_no_vm_are_nobodys_business() -> None:
    outputs: dict[str, Outputs] = {"alpha": good(), "bravo": {iscsi.SESSIONS.name: NONE}}
    assert list(iscsi.judge(context(outputs, disk("/srv/a.img")), Storage())) == []


def test_a_session_that_is_listed_but_down_makes_the_migration_fail() -> None:
    states = f"Target: {VM} (non-flash)\n" + sample("iscsi-session-failed.txt")
    _, down = of_iscsi({**good(), "storage iscsi states": states})
    assert down.effect is Effect.SENDING_FAILS and "is down (FREE)" in down.seen
    assert down.affects("web", "alpha", "bravo") and not down.may_affect("other")
    _, one = of_iscsi({**good(), "storage iscsi states": states + "iSCSI Session State: LOGGED_IN"})
    assert (one.state, one.effect) == (State.WARNING, None)


@pytest.mark.parametrize(("paths", "fails"), [(1, False), (2, True)])
def test_a_lun_is_lost_with_its_last_path(paths, fails) -> None:
    lun = LUN.replace('"iscsi"', '"iscsi", "state": "transport-offline"', paths)
    assert any("transport-offline" in each.seen for each in failing(lun)) is fails


def test_an_io_error_is_not_a_missing_disk() -> None:
    error = "stat: cannot statx '/dev/vg-vm/web': Input/output error\n"
    (finding,) = failing(f"/dev/vg-vm/web\0{error}\0\0\0")
    assert "Input/output error" in finding.seen and "there is no" not in finding.seen


def failing(on_bravo: str) -> list[Finding]:
    outputs = {
        "alpha": {PLACES: places("alpha", LUN), **good()},
        "bravo": {PLACES: places("bravo", on_bravo), **good()},
    }
    findings = suite.judge(context(outputs, disk("/dev/vg-vm/web", kind="block")))
    return [each for each in findings if each.effect and each.affects("web", "alpha", "bravo")]


def good() -> dict[str, ProbeResult | str]:
    return {
        iscsi.SESSIONS.name: answer("iscsiadm-sessions-old"),
        iscsi.RECORDS.name: answer("iscsiadm-records"),
    }


def of_iscsi(on_bravo: Outputs, *others: Resource) -> list[Finding]:
    outputs: dict[str, Outputs] = {
        "alpha": {PLACES: places("alpha", LUN), **good()},
        "bravo": {PLACES: places("bravo", LUN), **on_bravo},
    }
    made = context(outputs, disk("/dev/vg-vm/web", kind="block"), others=others)
    return [each for each in suite.judge(made) if each.check == "iscsi"]


@pytest.mark.parametrize(
    "settings",
    [
        ("node.startup = automatic", "node.startup = manual"),
        ("node.startup = manual\nnode.conn[0].startup = automatic",),
    ],
    ids=["beside an unused portal", "set for the connection"],
)
def test_one_record_that_logs_in_at_boot_is_enough(settings: tuple[str, ...]) -> None:
    text = "".join(f"node.name = iqn.2026-01.example:san\n{each}\n" for each in settings)
    assert parse_records(ProbeResult(0, text)) == {"iqn.2026-01.example:san": "automatic"}
