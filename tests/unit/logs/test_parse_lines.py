"""Lines of real nodes, in each form that a log comes in."""

from __future__ import annotations

import json
from datetime import UTC, datetime

import pytest

from backends.logs.parser import LineParser
from backends.model.logs import Level, LogLine, Source

NAMES = {"web1": "web1", "web1-domain": "web1", "mail server": "mail server"}
NOW = datetime(2026, 12, 24, 14, 0, tzinfo=UTC).timestamp()


def parse(*lines: str, near: float = NOW, ahead_s: float = 0.0) -> list[LogLine]:
    return list(
        filter(None, map(LineParser("alpha", NAMES, near=near, ahead_s=ahead_s).parse, lines))
    )


def only(*lines: str, near: float = NOW) -> LogLine:
    (line,) = parse(*lines, near=near)
    assert isinstance(line, LogLine)
    return line


def at(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


@pytest.mark.parametrize(
    ("raw", "moment", "source", "level", "program", "text"),
    [
        (
            "pacemaker:Dec 24 13:27:10.472 alpha pacemaker-controld  [105] (do_lrm_rsc_op) \t"
            "notice: Requesting local execution of start operation for web1 on alpha",
            "2026-12-24T13:27:10.472+00:00",
            Source.PACEMAKER,
            Level.NOTICE,
            "pacemaker-controld",
            "Requesting local execution of start operation for web1 on alpha",
        ),
        (
            "pacemaker:Dec  4 03:27:10 [83] alpha       crmd:  warning: do_log:\tInput for web1",
            "2026-12-04T03:27:10+00:00",
            Source.PACEMAKER,
            Level.WARNING,
            "crmd",
            "do_log:\tInput for web1",
        ),
        (
            "pacemaker:Dec 24 13:27:10  VirtualDomain(web1)[551]:    INFO: it runs",
            "2026-12-24T13:27:10+00:00",
            Source.PACEMAKER,
            Level.INFO,
            "VirtualDomain(web1)",
            "it runs",
        ),
        (
            "corosync:Dec 24 13:32:17.000 [78] alpha corosync notice  [TOTEM ] web1? info: left",
            "2026-12-24T13:32:17+00:00",
            Source.COROSYNC,
            Level.NOTICE,
            "corosync",
            "[TOTEM ] web1? info: left",
        ),
        (
            "libvirt:2026-12-24 13:26:33.430+0000: 73: error : virGDBusGetSystemBus:99 : web1",
            "2026-12-24T13:26:33.430+00:00",
            Source.LIBVIRT,
            Level.ERROR,
            "libvirtd",
            "virGDBusGetSystemBus:99 : web1",
        ),
        (
            "qemu:web1-domain\t2026-12-24 13:32:01.370+0000: initiating migration",
            "2026-12-24T13:32:01.370+00:00",
            Source.QEMU,
            Level.NOTICE,
            "qemu(web1-domain)",
            "initiating migration",
        ),
        (
            "qemu:web1-domain\t2026-12-24T13:32:01.370000Z qemu-system-x86_64: cannot read",
            "2026-12-24T13:32:01.370+00:00",
            Source.QEMU,
            Level.ERROR,
            "qemu(web1-domain)",
            "qemu-system-x86_64: cannot read",
        ),
    ],
)
def test_a_line_of_a_file(
    raw: str, moment: str, source: Source, level: Level, program: str, text: str
) -> None:
    line = only(raw)
    assert line.at == pytest.approx(at(moment), abs=1e-3)
    assert (line.source, line.level, line.program, line.text) == (source, level, program, text)
    assert line.vms == ("web1",)


def entry(**fields: object) -> str:
    known = {"__REALTIME_TIMESTAMP": "1798118830472000", "_SYSTEMD_UNIT": "pacemaker.service"}
    return "journal:" + json.dumps({**known, "PRIORITY": "4", **fields})


def test_a_line_of_the_journal() -> None:
    line = only(entry(MESSAGE="Lost web1", SYSLOG_IDENTIFIER="pacemaker-controld"))
    assert (line.at, line.source, line.level) == (1798118830.472, Source.PACEMAKER, Level.WARNING)
    assert (line.program, line.text, line.vms) == ("pacemaker-controld", "Lost web1", ("web1",))
    assert only(entry(_SYSTEMD_UNIT="corosync.service")).source is Source.COROSYNC
    assert only(entry(_SYSTEMD_UNIT="virtqemud.service")).source is Source.LIBVIRT


def test_a_message_that_is_not_text_and_one_that_is_several() -> None:
    assert only(entry(MESSAGE=[27, 91, 50, 74, 255])).text == "\x1b[2J\ufffd"
    assert only(entry(MESSAGE=["one", "two"])).text == "one two"
    assert only(entry(MESSAGE=None)).text == ""


def test_a_failed_operation_is_an_error_though_pacemaker_logs_a_notice() -> None:
    head = "pacemaker:Dec 24 13:32:13 alpha pacemaker-controld  [105] (f) \tnotice: "
    result = "Result of migrate_to operation for web1 on alpha: "
    assert only(f"{head}{result}error (web1: failed: 1)").level is Level.ERROR
    assert only(f"{head}{result}Timed Out after 20s").level is Level.ERROR
    assert only(f"{head}{result}ok | error=none").level is Level.NOTICE


def test_a_vm_is_found_in_the_name_of_an_operation_and_beside_punctuation() -> None:
    head = "pacemaker:Dec 24 13:32:13 alpha pacemaker-controld  [105] (f) \tnotice: "
    assert only(f"{head}Initiating migrate_to operation web1_migrate_to_0 on b").vms == ("web1",)
    assert only(f"{head}it is about web1.").vms == ("web1",)
    assert only(f"{head}the mail server runs").vms == ("mail server",)
    assert only(f"{head}web10 and web1-old").vms == ()


def test_times_without_a_year_and_in_the_zone_of_the_node() -> None:
    line = "corosync:Dec 31 23:59:59 [78] alpha corosync notice  [MAIN  ] late"
    new_year = at("2027-01-01T08:00+00:00")
    assert only(line, near=new_year).at == at("2026-12-31T23:59:59+00:00")
    assert only("#:zone +0530", line, near=new_year).at == at("2026-12-31T23:59:59+05:30")


def test_a_fast_clock_is_put_right() -> None:
    (line,) = parse(entry(MESSAGE=""), ahead_s=2.0)
    assert isinstance(line, LogLine) and line.at == 1798118828.472


@pytest.mark.parametrize(
    "raw",
    ["", "#", "#:zone", "#:zone CET", "journal:{", "journal:{}", "journal:[]", "pacemaker:-msg",
     "qemu:web1", "qemu:web1\t-device x", "corosync:Abc 99 99:99:99 a corosync notice x", "other",
     "libvirt:2026-99-99 99:99:99.0+0000: 1: info : x"],
)  # fmt: skip
def test_parser_accepts_arbitrary_text(raw: str) -> None:
    parse(raw)


@pytest.mark.parametrize(
    ("text", "level"),
    [
        ("Result of start operation for web1 on alpha: error (Failed to start)", Level.ERROR),
        ("Result of start operation for web1 on alpha: Error occurred", Level.ERROR),
        ("Result of monitor operation for web1 on alpha: not running", Level.ERROR),
        ("Result of probe operation for web1 on alpha: not running", Level.NOTICE),
        ("Setting fail-count-web1#start_0[alpha]: (unset) -> INFINITY", Level.NOTICE),
    ],
)
def test_pacemaker_writes_its_level_into_the_message_of_the_journal(
    text: str, level: Level
) -> None:
    line = only(entry(MESSAGE=f" notice: {text}", PRIORITY="5"))
    assert (line.text, line.level, line.vms) == (text, level, ("web1",))
