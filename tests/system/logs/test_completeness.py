"""Each line of a node is read, or its absence is named."""

import asyncio
import bz2
import gzip
import lzma
import os
import shutil
import time

import pytest

from backends.aio.race import cancel
from backends.logs.merge import LogFilter
from backends.logs.reader import read_logs
from backends.model.logs import LONGEST_TEXT, Level, LogRequest, Source
from backends.model.text import clock_text
from support.logs.folder import LogFolder, at
from support.waiting import until

PACEMAKER = "var/log/pacemaker/pacemaker.log"
UNIT = {"_SYSTEMD_UNIT": "pacemaker.service"}
DAY = "2021-06-01"


@pytest.fixture(params=[awk for awk in ("gawk", "mawk") if shutil.which(awk)])
async def node(request, tmp_path):
    async with LogFolder(tmp_path, request.param) as backend:
        yield backend


def line(time, text, level="notice"):
    return f"{time}.000 alpha pacemaker-controld  [90] (f) \t{level}: {text}\n"


def texts(lines):
    return [each.text for each in lines]


def clock(time):
    return clock_text(at(f"{DAY} {time}"))


async def test_the_file_has_what_the_journal_lost_and_no_line_comes_twice(node):
    again = line("Jun 01 11:00:00", "after | call=3")
    node.write(PACEMAKER, line("Jun 01 09:00:00", "before") + 2 * again)
    for _ in range(2):
        node.journal(f"{DAY} 11:00:01", "pacemaker-controld", 5, " notice: after", **UNIT)
    lines, gaps = await node.read(f"{DAY} 09:00")
    assert texts(lines) == ["before", "after", "after"]
    assert "kernel" in gaps and clock("11:00:01") in gaps and "pacemaker" not in gaps


async def test_syslog_has_the_kernel_before_the_boot(node):
    node.write(
        "var/log/messages",
        "Jun  1 09:00:00 alpha sshd[3]: error: other\n"
        "Jun  1 10:00:00 alpha kernel: Out of memory: Killed process 7\n"
        "2021-06-01T10:01:00.5+00:00 alpha sbd[4]:  warning: Latency\n",
    )
    node.journal(f"{DAY} 11:00", "systemd", 6, "Booted")
    lines, gaps = await node.read(f"{DAY} 09:00", level=Level.WARNING)
    assert texts(lines) == ["Out of memory: Killed process 7", "Latency"]
    assert "guesses" in gaps and "missing" not in gaps


async def test_agents_kernel_and_daemons_need_no_unit_and_holes_are_named(node):
    programs = [
        "LVM-activate(lv1)",
        "kernel",
        "sbd",
        "corosync-qdevice",
        "dlm_controld",
        "wdmd",
        "iscsid",
    ]
    for program in (*programs, "sshd"):
        node.journal(f"{DAY} 10:00", program, 3, "trouble")
    node.journal(f"{DAY} 10:01", "kernel", 6, "connection1:0: detected conn error (1020)")
    flood = {"MESSAGE_ID": "a596d6fe7bfa4994828e72309e95d61e"}
    node.journal(f"{DAY} 10:02", "journald", 6, "Suppressed 9 messages from sbd.service", **flood)
    node.journal(f"{DAY} 10:09", "kernel", 5, "Linux version", _BOOT_ID="second")
    lines, gaps = await node.read(f"{DAY} 10:00", level=Level.WARNING)
    assert [each.program for each in lines] == [*programs, "kernel"]
    assert "journald dropped" in gaps and clock("10:09") in gaps


async def test_rotated_files_of_each_kind_and_a_damaged_one(node):
    packers = {".4.xz": lzma.compress, "-2021.bz2": bz2.compress, ".2.gz": gzip.compress}
    for day, (ending, pack) in enumerate((packers | {".1": bytes, "": bytes}).items(), 1):
        content = pack(line(f"Jun 0{day} 00:00:00", day).encode())
        node.write(PACEMAKER + ending, content, f"2021-06-0{day} 12:00")
    node.write(f"{PACEMAKER}.9.gz", b"not gzip")
    lines, gaps = await node.read(DAY, sources=(Source.PACEMAKER,))
    assert texts(lines) == list("12345")
    assert "pacemaker.log.9.gz cannot be read" in gaps and "\n" not in gaps


async def test_a_tool_that_fails_is_no_empty_log(node):
    node.write(PACEMAKER, line("Jun 01 10:00:00", "lost"))
    node.write("bin/cut", "#!/bin/sh\necho cut: memory exhausted >&2").chmod(0o755)
    assert "lines may be missing: cut: memory exhausted" in (await node.read(DAY))[1]


async def test_new_year(node):
    node.write(PACEMAKER, line("Dec 31 23:50:00", "old") + line("Jan 02 02:13:00", "new"))
    assert texts((await node.read("2021-01-02 02:10", "2021-01-02 02:20"))[0]) == ["new"]
    assert texts((await node.read("2020-02-01"))[0]) == ["old", "new"]
    assert texts((await node.read("2020-01-01", "2020-01-03"))[0]) == []


async def test_the_hour_that_occurs_twice(node):
    node.zone = "CET-1CEST,M3.5.0,M10.5.0/3"
    times = ("02:50", "02:10", "02:55", "03:10")
    node.write(PACEMAKER, "".join(line(f"Oct 25 {each}:00", each) for each in times))
    lines, _ = await node.read("2020-10-25 00:45", "2020-10-25 03:00")
    expected = ("00:50", "01:10", "01:55", "02:10")
    assert [each.at for each in lines] == [at(f"2020-10-25 {each}") for each in expected]


async def test_filters_come_before_the_limit_which_is_named(node):
    output = "web1_start_0@alpha output [ Secret not found ]"
    noise = 30 * line("Jun 01 11:00:00", "an error: none")
    node.write(PACEMAKER, line("Jun 01 10:00:00", output) + noise)
    options = {"since": f"{DAY} 10:00", "sources": (Source.PACEMAKER,), "most_lines": 10}
    filters = LogFilter(vm="web1"), LogFilter(text="SECRET alpha error")
    for narrowed in ({"level": Level.ERROR}, *({"only": each} for each in filters)):
        lines, gaps = await node.read(**options, **narrowed)
        assert (texts(lines), gaps) == ([output], "")
    lines, gaps = await node.read(**options)
    assert len(lines) == 10 and f"{clock('11:00')} were left out" in gaps


async def test_all_of_qemus_log_with_its_last_words(node):
    node.write(
        "var/log/libvirt/qemu/web1.log.0",
        f"{DAY} 08:00:00.000+0000: starting up\n/usr/bin/qemu-system-x86_64 \\\n"
        "qemu-system-x86_64: Assertion failed.\n"
        f"{DAY} 10:00:00.000+0000: shutting down, reason=crashed\n" + "-device x\n" * 9000,
    )
    lines, _ = await node.read(f"{DAY} 09:00", level=Level.ERROR)
    assert texts(lines) == [
        "qemu-system-x86_64: Assertion failed.",
        "shutting down, reason=crashed",
    ]


async def test_an_io_error_at_the_end_of_qemus_log_gets_the_time_of_the_file(node):
    error = "block I/O error in device 'drive-virtio-disk0': No space left on device (28)"
    path = node.write(
        "var/log/libvirt/qemu/web1.log", f"{DAY} 08:00:00.000+0000: starting up\n{error}\n{error}\n"
    )
    os.utime(path, (changed := at(f"{DAY} 10:00"), changed))
    lines, _ = await node.read(f"{DAY} 09:00", level=Level.ERROR)
    assert [(each.text, each.at) for each in lines] == [(error, pytest.approx(changed, abs=2))]


async def test_an_io_error_that_libvirt_logs_for_a_guest_is_an_error(node):
    error = "IO error device='virtio-disk0' node-name='libvirt-1-format' reason='enospc'"
    node.write("var/log/libvirt/qemu/web1.log", f"{DAY} 10:00:00.000+0000: {error}\n")
    lines, _ = await node.read(f"{DAY} 09:00", level=Level.ERROR)
    assert texts(lines) == [error]


async def test_a_long_line_is_shortened_and_zeros_of_a_power_cut_hide_none(node):
    long, after = line("Jun 01 10:00:00", "x " * 10**5), line("Jun 01 10:05:00", "booted")
    node.write(PACEMAKER, long + "\0" * 20_000 + after)
    (first, second), _ = await node.read(DAY)
    assert first.text[LONGEST_TEXT:] == " … (shortened)" and second.text == "booted"


async def test_following_goes_on_where_the_past_ends(node):
    path, portions = node.write(PACEMAKER, line("Jun 01 10:00:00", "past")), []
    request = LogRequest(at(DAY), follow=True)
    reading = asyncio.create_task(read_logs(node, ["alpha"], request, portions.append))
    await until(lambda: portions and portions[-1].has_past, "the past")
    with path.open("a") as file:
        file.write(line(time.strftime("%b %d %T", time.gmtime()), "new"))
    await until(lambda: "new" in texts(portions[-1].lines), "the new line")
    await cancel(reading)
    assert texts(each for portion in portions for each in portion.lines) == ["past", "new"]
