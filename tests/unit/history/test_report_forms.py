"""The forms in which people send a report."""

from __future__ import annotations

import bz2
import gzip
import io
import lzma
import os
import random
import tarfile
import time
from pathlib import PurePath

import pytest

from backends.history.report import files, log_files
from backends.history.report.reader import read_report
from backends.model.errors import BadConfiguration
from backends.pacemaker.xml import parse
from support.history.report_files import THEN, member, pe_input, read_with_caps

DAY = 86_400


def configuration(name="lab", nodes=("alpha", "bravo")):
    option = f'<nvpair id="n" name="cluster-name" value="{name}"/>' if name else ""
    listed = "".join(f'<node id="{n}" uname="{node}"/>' for n, node in enumerate(nodes, 1))
    return (
        f'<configuration><crm_config><cluster_property_set id="o">{option}</cluster_property_set>'
        f"</crm_config><nodes>{listed}</nodes><resources/><constraints/></configuration>"
    )


def saved_cib(written=THEN, changed=None, epoch=1, **cluster):
    """Without `changed`, the time of its last operation, it is the CIB on a node's disk."""
    status = f'<status><node_state><lrm_rsc_op last-rc-change="{changed}"/></node_state></status>'
    return (
        f'<cib admin_epoch="0" epoch="{epoch}" num_updates="0" '
        f'cib-last-written="{time.asctime(time.gmtime(written))}">'
        f"{configuration(**cluster)}{status if changed else ''}</cib>"
    ).encode()


def save(path, data, at=THEN + 100):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data)
    os.utime(path, (at, at))
    return path


@pytest.mark.parametrize("data", [saved_cib(), f"# cibadmin\n{configuration()}\n# ".encode()])
def test_a_cib_without_status_gets_an_empty_one(tmp_path, data):
    root = parse(read_report(save(tmp_path / "cib.xml", data)).cib, "")
    assert [(each.tag, len(each)) for each in root] == [("configuration", 4), ("status", 0)]
    assert root.get("epoch")


@pytest.mark.parametrize("file_at", [0, THEN + 1, THEN + 3600, THEN + 900 * DAY])
@pytest.mark.parametrize(
    "data",
    [
        saved_cib(),
        saved_cib(THEN - DAY, changed=THEN),
        saved_cib(THEN + 9 * 3600, changed=THEN),
        saved_cib(THEN, changed=THEN - 30 * DAY),
        pe_input(THEN),
    ],
    ids=["on disk", "live", "written in Tokyo", "changed long after its last operation", "input"],
)
def test_a_lone_cib_is_dated_by_its_content(tmp_path, data, file_at):
    report = read_report(save(tmp_path / "cib.xml", data, file_at))
    assert (report.ended_at, report.damage) == (THEN, ())


def test_a_configuration_alone_says_that_it_has_no_date(tmp_path):
    report = read_report(save(tmp_path / "cib.xml", configuration().encode(), THEN))
    assert report.ended_at == THEN
    assert report.damage == ("the CIB contains no date, so the date of its file is used",)


@pytest.mark.parametrize("copied_at", [0, THEN + 3600, THEN + 30 * DAY])
@pytest.mark.parametrize("has_input", [False, True])
def test_a_folder_without_its_dates_is_dated_by_its_content(tmp_path, copied_at, has_input):
    save(tmp_path / "alpha/cib.xml", saved_cib(changed=THEN), copied_at)
    if has_input:
        save(tmp_path / "alpha/pengine/pe-input-1.bz2", pe_input(THEN - 5), copied_at)
    assert read_report(tmp_path).ended_at == THEN + 1


def test_a_folder_with_its_dates_ends_when_it_was_collected(tmp_path):
    save(tmp_path / "alpha/cib.xml.live", saved_cib(changed=THEN), THEN + 30 * DAY)
    save(tmp_path / "alpha/cib.xml", saved_cib(), THEN)
    assert read_report(tmp_path).ended_at == THEN + 30 * DAY


LIVE = saved_cib(changed=THEN)
LOG = "var/log/pacemaker/pacemaker.log"
SQUEEZE = {"": bytes, ".gz": gzip.compress, ".bz2": bz2.compress, ".xz": lzma.compress}


def tar(contents, *members):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for header, data in (*(member(*each) for each in contents.items()), *members):
            archive.addfile(header, io.BytesIO(data))
    return packed.getvalue()


def sos(node, logs=(), cib=LIVE):
    own = {f"sos_commands/pacemaker/crm_report/{node}/cib.xml.live": cib, **dict(logs)}
    return {f"sosreport-{node}/{name}": data for name, data in own.items()}


def read(tmp_path, contents):
    return read_report(save(tmp_path / "report", tar(contents)))


@pytest.mark.parametrize("inner", SQUEEZE)
@pytest.mark.parametrize("outer", [*SQUEEZE, "unpacked"])
def test_sos_collect_has_an_archive_for_each_node(tmp_path, outer, inner):
    skipped = random.Random(0).randbytes(50_000)
    archives = {
        f"collected/sosreport-{node}.tar{inner}": SQUEEZE[inner](
            tar(sos(node, {"core": skipped, f"{LOG}.1.gz": gzip.compress(node.encode())}))
        )
        for node in ("alpha", "bravo")
    }
    if outer == "unpacked":
        for name, data in archives.items():
            save(tmp_path / name, data)
        path = tmp_path
    else:
        path = save(tmp_path / "report", SQUEEZE[outer](tar(archives)))
    report = read_report(path)
    assert (report.cib, report.damage) == (LIVE, ())
    assert report.logs == {"alpha": {LOG: b"alpha"}, "bravo": {LOG: b"bravo"}}


def test_an_archive_beside_its_unpacked_copy_counts_once(tmp_path):
    contents = {"r/alpha/cib.xml": LIVE, "r/alpha/pengine/pe-input-1.bz2": pe_input(THEN)}
    for name, data in (contents | {"r.tar": tar(contents)}).items():
        save(tmp_path / name, data, THEN + 0.5)
    assert len(read_report(tmp_path).inputs) == 1


@pytest.mark.parametrize("log", [LOG, "var/log/messages", "var/log/libvirt/qemu/web.log"])
@pytest.mark.parametrize(
    "suffixes",
    [
        (".10.gz", ".2.xz", ".1", ""),
        ("-20260830.bz2", "-20260901.gz", "-20260902", ""),
        ("-2026-08-30.gz", "-2026-09-01-1788220800.xz", "-2026-09-02.gz", ""),
    ],
)
def test_rotated_logs_are_joined_in_order(tmp_path, log, suffixes):
    logs = {
        log + suffix: SQUEEZE.get(PurePath(log + suffix).suffix, bytes)(b"%d\n" % number)
        for number, suffix in enumerate(suffixes)
    }
    report = read(tmp_path, sos("alpha", reversed(logs.items())))
    assert (report.logs["alpha"][log].split(), report.damage) == ([b"0", b"1", b"2", b"3"], ())


@pytest.mark.parametrize("log", [LOG, "var/log/pacemaker.log", "var/log/libvirt/qemu/a.b.log"])
def test_the_end_of_a_log_that_sos_has_cut_is_read(tmp_path, log):
    tailed = f"sos_strings/plugin/{log.replace('/', '.')}.tailed"
    report = read(tmp_path, sos("alpha", {tailed: b"line\n"}))
    assert report.logs == {"alpha": {log: b"line\n"}}
    assert "only its end was read" in report.damage[0]


def test_rotated_logs_never_displace_current_ones(tmp_path, monkeypatch):
    monkeypatch.setattr(log_files, "MOST_BYTES_OF_LOGS", 8)
    rotated = [member(f"sosreport-alpha/{LOG}.{n}", b"old%d" % n, THEN - n) for n in (2, 1)]
    current = member(f"sosreport-alpha/{LOG}", b"new")
    report = read_report(save(tmp_path / "report", tar(sos("alpha"), *rotated, current)))
    assert report.logs["alpha"][LOG] == b"old1\nnew"
    assert report.damage[0].startswith("pacemaker/pacemaker.log.2 was skipped")


@pytest.mark.parametrize(
    ("name", "data", "said"),
    [
        (f"sosreport-alpha/{LOG}.1.zst", b"\x28\xb5\x2f\xfd", "must be unpacked with `unzstd`"),
        (f"sosreport-alpha/{LOG}.1.gz", gzip.compress(b"line")[:-9], "log.1.gz is truncated"),
        (f"sosreport-remote/{LOG}", b"line", "not known which node wrote it"),
        ("bravo.zip", b"PK\x03\x04", "bravo.zip was skipped"),
        ("bravo.tar.xz", lzma.compress(tar(sos("bravo")))[:90], "bravo.tar.xz is truncated"),
        ("bravo.tgz", b"\x1f\x8b" + bytes(99), "bravo.tgz is damaged"),
        ("a.tar", tar({"b.tar": tar(sos("bravo"))}), "b.tar was skipped, since it is inside 2"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_what_is_skipped_is_named_and_costs_nothing_else(tmp_path, name, data, said):
    report = read(tmp_path, {name: data} | sos("alpha"))
    assert report.cib == LIVE
    assert said in " ".join(report.damage)


@pytest.mark.parametrize("is_running", [True, False])
def test_supportconfig_has_the_cib_and_a_log_in_one_file(tmp_path, is_running):
    sections = {
        "/usr/sbin/crm configure show": b"node 1: alpha",
        "/usr/sbin/cibadmin -Q": LIVE if is_running else b"Could not connect to the CIB",
        "/var/lib/pacemaker/cib/cib.xml": saved_cib(epoch=7),
        "/var/lib/pacemaker/cib/cib-3.raw": saved_cib(epoch=99, name="earlier"),
        f"/{LOG} - Last 500 Lines": b"line",
    }
    text = b"".join(
        b"#==[ Entry ]====#\n# %s\n%s\n\n" % (k.encode(), v) for k, v in sections.items()
    )
    top = "scc_alpha_260921_1413"
    report = read(tmp_path, {f"{top}/ha.txt": text, f"{top}/messages.txt": b"other"})
    assert report.cib == read_report(save(tmp_path / "ha.txt", text)).cib
    assert (b'epoch="1"' if is_running else b'epoch="7"') in report.cib
    assert {path: log.strip() for path, log in report.logs["alpha"].items()} == {
        LOG: b"line",
        "messages": b"other",
    }
    assert report.damage == ()


@pytest.mark.parametrize(
    "other",
    [
        {"east/cib.xml": saved_cib(changed=THEN, nodes=("east", "west"))},
        {"east/cib.xml": saved_cib(nodes=("east", "west"))},
        {"bravo/cib.xml": saved_cib(changed=THEN, name="other")},
        {"alpha/cib.xml": saved_cib(name="other")},
        {"a.tgz": gzip.compress(tar(sos("bravo", cib=saved_cib(changed=THEN, name="other"))))},
        {
            "east/pengine/pe-input-1.bz2": bz2.compress(
                saved_cib(changed=THEN, name="other").replace(b"<cib ", b'<cib execution-date="9" ')
            )
        },
    ],
    ids=["nodes", "stopped", "name", "stopped, with the same nodes", "packed", "only inputs"],
)
def test_reports_of_two_clusters_are_refused(tmp_path, other):
    contents = {"all/one/alpha/cib.xml": LIVE} | {f"all/two/{k}": v for k, v in other.items()}
    with pytest.raises(BadConfiguration, match="different clusters, in one, two"):
        read(tmp_path, contents)


@pytest.mark.parametrize(
    ("name", "data"),
    [
        ("r/alpha/cib.xml", saved_cib(name="earlier", nodes=("old",))),
        ("r/bravo/cib.xml", saved_cib(name="earlier", nodes=("old",), epoch=99)),
        ("r/bravo/cib.xml", saved_cib(changed=THEN, name="earlier", epoch=0)),
        ("r/bravo/cib.xml", saved_cib(name=None, nodes=())),
        ("r/old/cib.xml", saved_cib(changed=THEN, nodes=("alpha", "old"), epoch=0)),
        ("r/old/cib.xml", saved_cib(nodes=("old", "older"))),
        ("sosreport/bravo/cib.xml", saved_cib(nodes=("alpha.example", "bravo.example"))),
    ],
    ids=range(7),
)
def test_a_stale_cib_or_a_renamed_node_is_no_second_cluster(tmp_path, name, data):
    assert read(tmp_path, {"r/alpha/cib.xml.live": LIVE, name: data}).cib == LIVE


def zeros(mebibytes, name=None):
    """Return gzip data that unpacks to so many zeros; with a name, as a file in a tar."""
    start = member(name, size=mebibytes << 20)[0].tobuf() if name else b""
    return gzip.compress(start) + gzip.compress(bytes(1 << 20)) * mebibytes


BOMBS = {
    "in a log": lambda: {f"{LOG}.1.gz": zeros(4096)},
    "in an inner archive": lambda: {"a.tgz": zeros(4096, "core")},
    "in a log of an inner archive": lambda: {"a.tar": tar({f"{LOG}.1.gz": zeros(4096)})},
    "spread over logs": lambda: dict.fromkeys((f"{LOG}.{n}.gz" for n in range(99)), zeros(15)),
    "spread over archives": lambda: dict.fromkeys((f"{n}.tgz" for n in range(9)), zeros(99, "x")),
    "many small archives": lambda: dict.fromkeys((f"{n}.tar" for n in range(33_000)), b""),
    "empty streams": lambda: {"a.tbz": bz2.compress(b"") * (3 << 20)},
}


@pytest.mark.parametrize("bomb", BOMBS)
def test_a_bomb_inside_a_report_is_refused_quickly(tmp_path, bomb):
    path = save(tmp_path / "report", gzip.compress(tar(sos("alpha", BOMBS[bomb]()))))
    assert "unpacks to more than 512" in read_with_caps(path, seconds=30)


def test_inner_archives_share_the_limit_on_files(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "MOST_FILES", 5)
    with pytest.raises(BadConfiguration, match="more than 5 files"):
        read(tmp_path, {f"{n}.tar": tar({"a": b"", "b": b""}) for n in range(2)})


def test_names_and_links_in_an_inner_archive_reach_nothing_outside_it(tmp_path):
    outside = save(tmp_path / "cib.xml", saved_cib(changed=THEN, epoch=99))
    links = [
        member("a/cib.xml", type=tarfile.SYMTYPE, linkname=str(outside)),
        member("b/cib.xml", type=tarfile.LNKTYPE, linkname=str(outside)),
        member("c.tar", type=tarfile.SYMTYPE, linkname="../inner.tar"),
    ]
    inner = tar({"../../written/cib.xml": LIVE, f"{tmp_path}/written/cib.xml": LIVE}, *links)
    assert read(tmp_path, {"../inner.tar": inner}).cib == LIVE
    assert sorted(tmp_path.iterdir()) == [outside, tmp_path / "report"]


@pytest.mark.parametrize(
    "data", [b"node 1: alpha\nprimitive web VirtualDomain", b'<pacemaker-result api-version="2"/>']
)
def test_a_form_that_is_refused_names_the_command_that_saves_a_cib(tmp_path, data):
    with pytest.raises(BadConfiguration, match=r"`cibadmin --query > cib\.xml`"):
        read_report(save(tmp_path / "file", data))


@pytest.mark.parametrize("host", ["bravo.example.com", "BRAVO"])
def test_a_hosts_files_belong_to_the_node_with_its_short_name(tmp_path, host):
    assert read(tmp_path, sos(host, {LOG: b"line"})).logs == {"bravo": {LOG: b"line"}}


def test_the_logs_of_a_supportconfig_do_not_prolong_an_earlier_report(tmp_path):
    sections = {b"/usr/sbin/cibadmin -Q": LIVE, f"/{LOG} - Last 500 Lines".encode(): b"today"}
    text = b"".join(b"#==[ Entry ]====#\n# %s\n%s\n\n" % each for each in sections.items())
    earlier = bz2.compress(saved_cib(changed=THEN))
    own = {"ha.txt": text, "messages.txt": b"today", "report/alpha/pengine/pe-input-1.bz2": earlier}
    report = read(tmp_path, {f"scc_alpha_260921_1413/{name}": data for name, data in own.items()})
    assert report.inputs and report.logs == {}
