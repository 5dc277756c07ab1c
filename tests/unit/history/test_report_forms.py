"""The forms in which people send a report."""

from __future__ import annotations

import os
import time

import pytest

from backends.history.report.reader import read_report
from backends.pacemaker.xml import parse
from support.history.report_files import THEN, pe_input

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
