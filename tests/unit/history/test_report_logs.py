"""The logs of a report give fencings and errors at their true times, in any zone."""

from __future__ import annotations

import time
from datetime import datetime

import pytest

from backends.history.inputs.pe_files import PeFile
from backends.history.report.contents import PRINTED_LOG, ReportContents
from backends.history.report.history import ReportHistory
from backends.model.failures import FailedOperation

NODES = '<node id="1" uname="alpha"/><node id="2" uname="bravo"/>'
CIB = f"<cib><configuration><nodes>{NODES}</nodes></configuration></cib>".encode()
SAVED = "Calculated transition 3, saving inputs in /var/lib/pacemaker/pengine/pe-input-{}.bz2"
FENCED = "Peer bravo was terminated (off) by alpha on behalf of pacemaker-controld.101@alpha: OK"
TOLD = "bravo was fenced (off) by alpha, requested by pacemaker-controld on alpha"


def utc(text: str) -> float:
    return datetime.fromisoformat(f"{text}Z").timestamp()


DECIDED = utc("2026-12-31 23:00:00")


def own(stamp: str, text: str) -> str:
    return f"{stamp} alpha pacemaker-controld  [101] (function) \tnotice: {text}"


def journal(stamp: str, text: str) -> str:
    return f"{stamp} alpha pacemaker-controld[101]:  notice: {text}"


def report(logs: dict[str, list[str]], decided: tuple[float, ...] = (DECIDED,)) -> ReportHistory:
    """`logs`: by node and file."""
    inputs = {PeFile("alpha", f"pe-input-{n}.bz2", at, 0): b"" for n, at in enumerate(decided)}
    by_node: dict[str, dict[str, bytes]] = {}
    for name, lines in logs.items():
        node, _, path = name.partition("/")
        by_node.setdefault(node, {})[path] = "\n".join(lines).encode()
    return ReportHistory(ReportContents("report", decided[-1] + 7200, CIB, inputs, by_node))


async def fencings(record: ReportHistory) -> list[tuple[float, str]]:
    return [(each.at, each.text) for each in await record.fencings()]


@pytest.mark.parametrize("minute", ["Dec 31 23:00", "Jan  1 04:45", "Dec 31 15:00"])
@pytest.mark.parametrize("file", ["journal.log", "ha-log.txt"])
async def test_an_input_gives_zone_and_year(minute: str, file: str) -> None:
    form = journal if file == "journal.log" else own
    lines = [form(f"{minute}:00", SAVED.format(0)), form(f"{minute}:04", FENCED)]
    assert await fencings(report({f"alpha/{file}": lines})) == [(DECIDED + 4, TOLD)]


async def test_the_readers_zone_does_not_matter(monkeypatch: pytest.MonkeyPatch) -> None:
    lines = [own("Jan 01 00:00:00", SAVED.format(0)), own("Jan 01 00:00:04", FENCED)]
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "EAST-9")
        time.tzset()
        found = await fencings(report({"alpha/pacemaker.log": lines}))
    time.tzset()
    assert found == [(DECIDED + 4, TOLD)]


async def test_a_fencing_in_several_logs_and_zones_counts_once() -> None:
    logs = {
        "alpha/journal.log": [
            journal("Dec 31 23:00:00", SAVED.format(0)),
            journal("Dec 31 23:00:04", FENCED),
        ],
        "alpha/pacemaker.log.extract.txt": [
            own("Jan 01 00:00:00.250", SAVED.format(0)),
            own("Jan 01 00:00:04.500", f"{FENCED} | event=fd46"),
        ],
        "charlie/pacemaker.log": [own("Dec 31 18:00:04.500", FENCED)],
        "delta/journal.log": [journal("2027-01-01T02:00:04.7+03:00", FENCED)],
    }
    record = report(logs)
    assert await fencings(record) == [(DECIDED + 4.5, TOLD)]
    assert [file.at for file in await record.list_files("alpha")] == [DECIDED + 0.25]


async def test_the_end_of_summer_time_and_a_repeated_input() -> None:
    summer, winter = utc("2026-10-24 20:00:00"), utc("2026-10-25 01:30:00")
    lines = [
        own("Oct 24 22:00:00", SAVED.format(0)),
        own("Oct 24 22:00:04", FENCED),
        own("Oct 24 22:15:00", SAVED.format(0)),
        own("Oct 24 22:15:04", FENCED),
        own("Oct 25 02:30:00", SAVED.format(1)),
        own("Oct 25 02:30:04", FENCED),
    ]
    found = await fencings(report({"alpha/pacemaker.log": lines}, (summer, winter)))
    assert [at for at, _ in found] == [summer + 4, summer + 904, winter + 4]


async def test_failed_fencings_are_combined_and_unfencing_is_left_out() -> None:
    failed = (
        "Peer bravo was not terminated (reboot) by <anyone> on behalf of pacemaker-controld.98: "
        "No route to host | initiator=alpha ref={}"
    )
    lines = [
        own("Dec 31 23:00:00", SAVED.format(0)),
        own("Dec 31 23:00:01", failed.format(1)),
        own("Dec 31 23:00:02", failed.format(2)),
        own("Dec 31 23:00:09", FENCED.replace("(off)", "(on)")),
    ]
    text = "fencing of bravo failed, requested by pacemaker-controld on alpha (2 times)"
    assert await fencings(report({"alpha/pacemaker.log": lines})) == [(DECIDED + 1, text)]


async def test_an_archive_without_dates_in_its_fencing_history_has_them_in_its_logs() -> None:
    lines = ["#:zone +0100", f"pacemaker:{own('2027-01-01 00:00:04', FENCED)}"]
    assert await fencings(report({f"alpha/{PRINTED_LOG}": lines})) == [(DECIDED + 4, TOLD)]


async def test_the_real_error_is_found_on_a_node_without_inputs() -> None:
    said = "web_start_0@bravo output [ error: Cannot access storage file ]"
    logs = {
        "alpha/pacemaker.log": [own("Jan 01 00:00:00", SAVED.format(0))],
        "bravo/journal.log": [journal("Jan 01 00:00:02", said)],
    }
    failed = FailedOperation("web", "start", "bravo", DECIDED, DECIDED + 2)
    record = report(logs)
    assert "Cannot access storage file" in str((await record.errors([failed], {}))[failed])


@pytest.mark.parametrize(
    ("folders", "missing"),
    [(["alpha"], ["bravo"]), (["alpha", "bravo.example.org"], []), (["alpha", "kvm2"], [])],
)
async def test_a_member_without_a_folder_is_named(folders: list[str], missing: list[str]) -> None:
    async with report({f"{folder}/journal.log": [] for folder in folders}) as record:
        assert list(record.unreachable) == missing
