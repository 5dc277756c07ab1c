"""A report gives the same answers on any day, in any zone, and with the tools of any release."""

from __future__ import annotations

import bz2
import io
import json
import re
import subprocess
import tarfile
import time
from pathlib import Path

import pytest

from backends.history.report import tools as local_tools
from backends.history.report.lowering import lowered
from tui.cli import entry

pytestmark = pytest.mark.usefixtures("tools")

END = 1_600_000_000
"""2020-09-13 12:26:40 UTC."""
HOUR_S = 3600
SAMPLES = Path(__file__).parents[2] / "samples"
CIB = """<cib crm_feature_set="3.10.0" validate-with="pacemaker-3.5" epoch="5" num_updates="0"
admin_epoch="0" have-quorum="1" dc-uuid="1"><configuration><crm_config>
<cluster_property_set id="cib-bootstrap-options">
<nvpair id="version" name="dc-version" value="2.1.5"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="alpha"/><node id="2" uname="bravo"/></nodes><resources>
<primitive id="fence" class="stonith" type="fence_ipmilan"/>
<primitive id="web" class="ocf" provider="heartbeat" type="VirtualDomain">
<meta_attributes id="meta"><nvpair id="live" name="allow-migrate" value="true"/>
<nvpair id="expiry" name="failure-timeout" value="1h"/></meta_attributes>{meta}
<operations><op id="monitor" name="monitor" interval="10s"/></operations></primitive>
</resources><constraints><rsc_location id="home" rsc="web" node="alpha" score="10"/>{constraint}
</constraints></configuration><status/></cib>"""
BAN = """<rsc_location id="ban" rsc="web"><rule id="rule" score="-INFINITY">
<expression id="node" attribute="#uname" operation="eq" value="bravo"/>{}</rule></rsc_location>"""
UNMANAGED = """<meta_attributes id="window"><rule id="rule" score="0">{}</rule>
<nvpair id="managed" name="is-managed" value="false"/></meta_attributes>"""
UNTIL = '<date_expression id="date" operation="lt" end="2020-09-13 {} +00:00"/>'
HOURS = """<date_expression id="date" operation="date_spec"><date_spec id="hours" hours="{}"/>
</date_expression>"""
SAVED = "Sep 13 {} alpha pacemaker-schedulerd[1]: notice: saving inputs in /pengine/pe-input-0.bz2"


@pytest.fixture
def ask(home, capsys):
    """Return the exit code and both streams of a command line."""

    def run(*words):
        code = entry.run_command_line([*map(str, words)], entry.connect_live)
        return code, "".join(capsys.readouterr())

    return run


@pytest.fixture
def cib(home):
    """Return a CIB in which web runs on alpha, and whose operations ended at `at`."""

    def make(meta="", constraint="", failure=(), at=END - 60):
        path = home / "made.xml"
        path.write_text(CIB.format(meta="", constraint=constraint))
        simulate = ["crm_simulate", "-Q", "-S", "-x", path, "-O", path]
        subprocess.run([*simulate, "-u", "alpha", "-u", "bravo"], check=True)
        if failure:
            subprocess.run([*simulate, "-i", failure], check=True)
        text = re.sub(r' (execution-date|cib-last-written)="[^"]*"', "", path.read_text())
        times = r'(last-rc-change=|last-run=|name="last-failure[^"]*" value=)"\d+"'
        return re.sub(times, rf'\1"{at}"', text).replace("<operations>", f"{meta}<operations>")

    return make


@pytest.fixture
def pack(home):
    """Return a report that ends at `END`. `inputs`: by their time."""

    def write(cib, inputs=None, log=""):
        files = {"alpha/cib.xml.live": (cib.encode(), END), "bravo/messages": (b"\n", END)}
        files["bravo/cib.xml"] = CIB.format(meta="", constraint="").encode(), END
        files["alpha/pacemaker.log"] = f"{log}\n".encode(), END
        for number, (at, text) in enumerate((inputs or {}).items()):
            dated = text.replace("<cib ", f'<cib execution-date="{at}" ')
            files[f"alpha/pengine/pe-input-{number}.bz2"] = bz2.compress(dated.encode()), at
        with tarfile.open(home / "report.tar", "w") as archive:
            for name, (data, at) in files.items():
                member = tarfile.TarInfo(f"report/{name}")
                member.size, member.mtime = len(data), at
                archive.addfile(member, io.BytesIO(data))
        return home / "report.tar"

    return write


@pytest.fixture
def far_away(monkeypatch):
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "WEST+8")
        time.tzset()
        yield
    time.tzset()


def status(ask, report):
    _, printed = ask("status", "--json", report)
    return json.JSONDecoder().raw_decode(printed)[0]


@pytest.mark.parametrize(("until", "is_banned"), [("16:00:00", True), ("12:00:00", False)])
def test_a_ban_has_the_lifetime_that_was_left_at_the_end(ask, cib, pack, until, is_banned):
    report = pack(cib(constraint=BAN.format(UNTIL.format(until))))
    assert ("web would not come back" in ask("audit", report)[1]) is is_banned


@pytest.mark.parametrize(("age_s", "is_shown"), [(60, True), (2 * HOUR_S, False)])
def test_a_failure_is_as_old_as_it_was_at_the_end(ask, cib, pack, age_s, is_shown):
    report = pack(cib(failure="web_monitor_10000@alpha=7", at=END - age_s))
    failures = status(ask, report)["failures"]
    assert [each["at"] for each in failures] == [END - age_s] * is_shown


def test_crm_mon_follows_the_rules_of_that_day(ask, cib, pack):
    report = pack(cib(meta=UNMANAGED.format(UNTIL.format("16:00:00"))))
    assert status(ask, report)["vms"][0]["managed"] is False


@pytest.mark.usefixtures("far_away")
@pytest.mark.parametrize(("hours", "log"), [("12", ""), ("14", SAVED.format("14:26:30"))])
def test_hours_are_those_of_the_nodes_or_else_utc(ask, cib, pack, hours, log):
    rule = HOURS.format(hours)
    banned = cib(constraint=BAN.format(rule))
    _, printed = ask("audit", pack(banned, {END - 10: banned}, log))
    assert "web would not come back" in printed
    assert ("UTC is assumed" in printed) is (not log)
    unmanaged = cib(meta=UNMANAGED.format(rule))
    assert status(ask, pack(unmanaged, {END - 10: unmanaged}, log))["vms"][0]["managed"] is False


def test_nothing_is_said_of_hours_that_were_not_collected(ask, cib, pack):
    last = END - 72 * HOUR_S
    old = cib(at=last - 60)
    _, printed = ask("since", pack(old, {last: old}))
    assert "no records after" in printed
    assert "nothing happened" not in printed

    changed = cib(constraint=BAN.format(""), at=last - 60).replace(' epoch="5"', ' epoch="9"')
    _, printed = ask("since", pack(changed, {last: old}))
    assert "it is not known whether anything happened" in printed


def test_a_log_shows_that_quiet_hours_were_collected(ask, cib, pack):
    old = cib(at=END - 73 * HOUR_S)
    log = "Sep 13 12:20:00 alpha pacemaker-controld[1]: notice: State transition"
    assert "nothing happened" in ask("since", pack(old, {END - 72 * HOUR_S: old}, log))[1]


def test_a_configuration_has_no_events(ask, home):
    path = home / "cib.xml"
    path.write_text(CIB.format(meta="", constraint="").replace('value="true"', 'value="false"'))
    code, printed = ask("since", path)
    assert (code, "the file has no records" in printed) == (0, True)
    assert not re.search("fenced|nothing happened", printed)
    assert "reboot" in ask("status", "--moves", path)[1].lower()
    assert "not running" not in ask("doctor", "--json", path)[1]


def test_a_newer_report_is_lowered(ask, cib, pack):
    newer = re.sub(r'(in_ccm|crmd)="\w+"', rf'\1="{END - HOUR_S}"', cib())
    newer = newer.replace("pacemaker-3.5", "pacemaker-9.0")
    newer = re.sub(r'crm_feature_set="[^"]*"', 'crm_feature_set="3.99.0"', newer)
    code, printed = ask("preview", "web", "bravo", pack(newer))
    assert (code, "LIVE" in printed, "a lowered copy" in printed) == (0, True, True)


def test_the_third_number_and_a_renamed_option_are_lowered_too():
    own = b'<cib crm_feature_set="3.20.0" validate-with="pacemaker-4.0"/>'
    newer = CIB.replace("3.10.0", "3.20.5").replace("dc-version", "fencing-enabled").encode()
    copy = lowered(newer, own)
    assert b'crm_feature_set="3.20.0" validate-with="pacemaker-3.5"' in copy
    assert b"stonith-enabled" in copy


@pytest.mark.parametrize("release", ["1.1.23", "2.0.5"])
def test_preview_works_on_an_older_report(ask, cib, pack, release):
    older = cib().replace('value="2.1.5"', f'value="{release}"')
    code, printed = ask("preview", "web", "bravo", pack(older))
    assert (code, "LIVE" in printed) == (0, True)


def test_the_events_need_no_tools(ask, monkeypatch):
    monkeypatch.setattr(local_tools, "_TOOLS", ("crm_missing",))
    report = SAMPLES / "reports/fencing-crm_report.tar.xz"
    code, printed = ask("why", "app1", report)
    assert (code, "app1 went down with charlie" in printed) == (0, True)
    assert ask("audit", report)[0] == 4
