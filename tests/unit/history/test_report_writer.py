"""`vmferry report --archive`: what is read from the archive is what the nodes had."""

from __future__ import annotations

import bz2
import io
import json
import re
import tarfile

import pytest

from backends.backend import CommandResult
from backends.history.inputs import fencings, guest_ends, pe_files
from backends.history.remote import HistorySource, NodeHistory
from backends.history.report.history import ReportHistory
from backends.history.report.reader import read_report
from backends.history.report.writer import ArchiveWriter
from backends.history.why.attribution import read_events
from backends.model.errors import TimedOut, Unreachable
from support.paths import TESTS

SAMPLE = TESTS / "samples/incidents/2.1.11/the_token_was_lost.tar.xz"
OLD, NEW = 'old"pw\\4711', "new-pw-0815"


class Nodes(HistorySource):
    """The nodes of a recorded incident. Their fence device has got a new password since."""

    nodes = ("alpha", "bravo", "charlie")

    def __init__(self, down=(), slow=()):
        self.down, self.slow = down, slow
        with tarfile.open(SAMPLE) as archive:
            self.files = {m.name: (archive.extractfile(m).read(), m.mtime) for m in archive}
        self.now = self.files["present.xml"][1]

    async def open(self): ...

    async def close(self): ...

    async def search_configs(self, files):
        return b""

    def cib(self, name, password):
        value = password.replace('"', "&quot;")
        options = (
            f'<!-- was {password} --><nvpair id="a" name="passwd" value="{value}"/>'
            '<nvpair id="b" name="options" value="user=a,password=mount-pw-42"/>'
        )
        text = self.files[name][0].decode()
        return re.sub("(?=</cluster_property_set>)", lambda _: options, text, count=1).encode()

    def log(self):
        texts = (f"error: login with {OLD} failed", list(f"\xff {NEW}".encode("latin-1")))
        at = str(int(self.now * 1e6))
        entries = ({"__REALTIME_TIMESTAMP": at, "MESSAGE": text} for text in texts)
        lines = [f"journal:{json.dumps(each)}" for each in entries]
        return "\n".join([*lines, f"#:limit {lines[0]}", f"pacemaker:error {NEW} {OLD}"]).encode()

    async def ask(self, node, argv, stdin=b"", *, timeout_s=10.0):
        if node in self.down:
            raise Unreachable("no route to host", where=node)
        own = {
            name.partition("/")[2].replace(".xml", ".bz2"): name
            for name in self.files
            if name.startswith(f"{node}/")
        }
        if argv == pe_files.LIST:
            lines = (f"{name} 1 {self.files[path][1]}\n" for name, path in own.items())
            answer = "".join(lines).encode()
        elif argv[0] == "tar":
            packed = io.BytesIO()
            with tarfile.open(fileobj=packed, mode="w") as archive:
                for name, path in own.items():
                    data, header = bz2.compress(self.cib(path, OLD)), tarfile.TarInfo(name)
                    header.size = len(data)
                    archive.addfile(header, io.BytesIO(data))
            answer = packed.getvalue()
        elif argv == fencings.HISTORY:
            reason = f'<fence_event exit-reason="{NEW} was refused" '.encode()
            answer = self.files["fencings.xml"][0].replace(b"<fence_event ", reason)
        elif argv == guest_ends.ASK:
            answer = b"/qemu/web1.log:2026-01-01 00:00:00.000+0000: shutting down, reason=crashed"
        elif argv[0] == "cibadmin":
            answer = self.cib("present.xml", NEW)
        elif node in self.slow:
            raise TimedOut("no answer in 10 s", where=node)
        else:
            answer = self.log()
        return CommandResult(exit_status=0, stdout=answer, stderr=b"")


class Live(NodeHistory):
    async def current(self):
        return (await super().current())[0], self.site.now


async def write(tmp_path, nodes, suffix=".gz"):
    live, file = Live(nodes), tmp_path / f"incident.tar{suffix}"
    file.write_bytes(await ArchiveWriter(live).pack(f"# Report {OLD}", nodes.now - 5, suffix))
    return live, file


async def test_the_archive_has_the_same_events_as_the_cluster(tmp_path):
    live, file = await write(tmp_path, Nodes())
    contents = read_report(file)
    assert (contents.ended_at, contents.damage) == (live.site.now, ())
    async with ReportHistory(contents) as saved:
        assert [(f.node, f.name, f.at) for f in saved.files] == [
            (f.node, f.name, f.at) for f in live.files
        ]
        assert await saved.fencings() == await live.fencings() != ()
        assert await saved._ends_on("alpha") == await live._ends_on("alpha") != {}
        here, there = [
            await read_events(each, await each.span(0), await each.fencings())
            for each in (saved, live)
        ]
        assert here.entries == there.entries != ()


@pytest.mark.parametrize("suffix", [".gz", ".bz2", ".xz"])
async def test_no_password_is_in_any_file_of_the_archive(tmp_path, suffix):
    _, file = await write(tmp_path, Nodes(), suffix)
    with tarfile.open(file, f"r:{suffix[1:]}") as archive:
        assert {each.mode for each in archive} == {0o600}
        texts = {each.name: archive.extractfile(each).read() for each in archive}
    for name, data in texts.items():
        text = bz2.decompress(data) if name.endswith(".bz2") else data
        assert not re.search(rb"pw\\*4711|pw-0815|pw-42|110, 101, 119", text), name
    assert b"login with ****** failed" in texts["vmferry-report/alpha/vmferry-log.txt"]


async def test_the_archive_says_what_could_not_be_collected(tmp_path):
    _, file = await write(tmp_path, Nodes(down={"charlie"}, slow={"bravo"}))
    damage = read_report(file).damage
    assert "the logs of bravo could not be collected: no answer in 10 s" in damage
    assert "the records of charlie were not collected: no route to host" in damage
