"""An archive has no secrets, and gives the verdicts of the CIB, on any day. With real tools."""

from __future__ import annotations

import asyncio
import bz2
import json
import os
import random
import re
import subprocess
import tarfile
import time
from xml.sax.saxutils import quoteattr

import pytest

from backends.history.report.history import ReportHistory
from backends.history.report.masking import ArchiveMask
from backends.history.report.reader import read_report
from backends.history.report.writer import ArchiveWriter
from backends.model.report import Viewing
from support.cli.fixtures import Ended
from support.paths import TESTS
from tui.cli.entry import connect_live, run_command_line

pytestmark = pytest.mark.usefixtures("tools")

NODES = ("alpha", "bravo", "charlie")
WEEK_S = 7 * 86400
PASSWORDS = ("Zq1-longZq", "Zq'<&\"éZq", "password", "alpha", "web", "true", "10000", "x")
QUESTIONS = (("status",), ("audit",), ("preview", "web", "bravo"))


@pytest.fixture
def vmferry(home, capsys, monkeypatch):
    """Runs a command in this process, which saves the imports."""
    monkeypatch.setattr(Viewing, "report", None)

    def run(*args):
        return Ended(run_command_line(args, connect_live), *capsys.readouterr())

    return run


def pairs(owner, values, kind="instance_attributes"):
    each = (
        f'<nvpair id="{owner}-{k}" name="{k}" value={quoteattr(v)}/>' for k, v in values.items()
    )
    return f'<{kind} id="{owner}-{kind}">{"".join(each)}</{kind}>'


def configure(seed, now):
    """A VM on storage with secrets. Its ban and its failure expire within hours."""
    choose = random.Random(seed).choice
    fence = {"pcmk_host_list": " ".join(NODES), "password": PASSWORDS[seed % len(PASSWORDS)]}
    fence[choose(["community", "hexadecimal_kg"])] = "Zq2Zq"
    options = choose(["user=vm,pass=Zq3Zq", "secretfile=/etc/key,secret=Zq3Zq"])
    storage = {"device": "nas:/vms", "directory": "/srv", "fstype": "cifs", "options": options}
    vm = {"config": "/srv/web.xml", "migration_transport": "ssh"}
    vm |= choose([{}, {"migrate_options": "--migrateuri tcp://joe:Zq4Zq@relay"}])
    meta = {"allow-migrate": "true", "failure-timeout": choose(["2h", "1d"])}
    meta["migration-threshold"] = choose(["1", "3"])
    until = time.strftime("%F %T +00:00", time.gmtime(now + choose([-4, 4, 4]) * 3600))
    nodes = "".join(f'<node id="{n}" uname="{name}"/>' for n, name in enumerate(NODES, 1))
    timeout = choose(["", 'timeout="45s"'])
    level = choose(["", pairs("level", {"OCF_CHECK_LEVEL": "10"})])
    return f"""<cib crm_feature_set="3.10.0" validate-with="pacemaker-3.7" epoch="5" num_updates="0"
 admin_epoch="0" have-quorum="1" dc-uuid="1" execution-date="{now}">
<configuration><crm_config/><nodes>{nodes}</nodes><resources>
<primitive id="fence" class="stonith" type="fence_ipmilan">{pairs("fence", fence)}</primitive>
<clone id="fs-clone">{pairs("fs-clone", {"interleave": "true"}, "meta_attributes")}
<primitive id="fs" class="ocf" provider="heartbeat" type="Filesystem">{pairs("fs", storage)}
<operations><op id="fs-m" name="monitor" interval="20s" {timeout}>{level}</op></operations>
</primitive></clone>
<primitive id="web" class="ocf" provider="heartbeat" type="VirtualDomain">{pairs("web", vm)}
{pairs("web", meta, "meta_attributes")}
<operations><op id="web-m" name="monitor" interval="10s" timeout="30s"/></operations></primitive>
</resources><constraints><rsc_location id="home" rsc="web" node="alpha" score="10"/>
<rsc_order id="o" first="fs-clone" then="web"/>
<rsc_location id="ban" rsc="web"><rule id="r" score="-INFINITY">
<expression id="e" attribute="#uname" operation="eq" value="{choose(NODES[1:])}"/>
<date_expression id="d" operation="lt" end="{until}"/></rule></rsc_location>
</constraints></configuration><status/></cib>"""


def simulate(file, *arguments):
    command = ["crm_simulate", "-x", file, *arguments]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def generate(seed, now, file):
    """Write the cluster as it runs at `now`. In every third one, a secret has just been changed."""
    file.write_text(configure(seed, now))
    simulate(file, "-S", "-O", file, *(f"--node-up={node}" for node in NODES))
    if seed % 2:
        simulate(file, "-S", "-O", file, "--op-inject=web_monitor_10000@alpha=7")
    text = re.sub(r' execution-date="\d+"', "", file.read_text())
    text = re.sub(r'(last-rc-change="|name="last-failure-[^>]*value=")\d+', rf"\g<1>{now}", text)
    file.write_text(text.replace("Zq3Zq", "Zq5Zq") if seed % 3 == 2 else text)
    os.utime(file, (now, now))
    return file


def archive(cib):
    file, contents = cib.with_suffix(".tar"), read_report(cib)
    writer = ArchiveWriter(ReportHistory(contents))
    file.write_bytes(asyncio.run(writer.pack("", contents.ended_at, ".tar")))
    return file


def decisions(file):
    said = simulate(file, "-S")
    return said[said.index("Transition Summary") : said.index("Revised Cluster Status")]


def verdicts(vmferry, file):
    """The answers without their dates, and without the notice that names the file."""
    answers = []
    for question in QUESTIONS:
        ended = vmferry(*question, "--json", str(file))
        assert "Zq" not in ended.out + ended.err
        document = {k: v for k, v in json.loads(ended.out).items() if k != "report"}
        text = re.sub(r"\d{4}-\d\d-\d\d|[A-Z][a-z]{2} \d\d?\b|\d{10}", "", json.dumps(document))
        answers.append((ended.code, text))
    return answers


@pytest.mark.parametrize("seed", range(len(PASSWORDS)))
def test_an_archive_gives_the_verdicts_of_the_cib_also_a_week_later(seed, vmferry, tmp_path):
    """The tools read the real clock, so the same cluster is also generated a week ago."""
    now = int(time.time())
    today = generate(seed, now, tmp_path / "today.xml")
    earlier = generate(seed, now - WEEK_S, tmp_path / "earlier.xml")
    packed, masked = archive(today), tmp_path / "masked.xml"
    masked.write_bytes(read_report(packed).cib)
    assert b"Zq" not in packed.read_bytes()
    assert decisions(masked) == decisions(today)
    assert ("Restart    fs" in decisions(masked)) is (seed % 3 == 2)
    expected = verdicts(vmferry, today)
    assert verdicts(vmferry, packed) == expected
    assert verdicts(vmferry, archive(earlier)) == expected


def test_no_digest_depends_on_a_secret(tmp_path):
    found = []
    for secret in ("Zq3Zq", "another"):
        file = tmp_path / "cib.xml"
        file.write_text(configure(0, 0).replace("Zq3Zq", secret).replace("Zq2Zq", secret))
        simulate(file, "-S", "-O", file, "--node-up=alpha", "--node-up=bravo")
        for text in (file.read_bytes(), file.read_bytes().replace(b"nas:", b"changed:")):
            found.append(sorted(re.findall(rb"[0-9a-f]{32}", ArchiveMask().mask_xml(text, 0))))
    assert found[:2] == found[2:]


def test_a_masked_device_does_not_unfence_again(tmp_path):
    file, masked = tmp_path / "cib.xml", tmp_path / "masked.xml"
    meta = pairs("fence", {"provides": "unfencing"}, "meta_attributes")
    file.write_text(configure(0, 0).replace('"fence_ipmilan">', f'"fence_ipmilan">{meta}'))
    simulate(file, "-S", "-O", file, *(f"--node-up={node}" for node in NODES))
    digest = re.search(r'id="fence_last_0"[^>]*op-digest="(\w+)"', file.read_text())[1]

    def unfenced(state):
        pair = f'<nvpair id="u{state[1]}" name="#node-unfenced" value="1"/>'
        pair += (
            f'<nvpair id="d{state[1]}" name="#digests-all" value="fence:fence_ipmilan:{digest},"/>'
        )
        attributes = f'<instance_attributes id="a{state[1]}">{pair}</instance_attributes>'
        return (
            f'{state[0]}<transient_attributes id="t{state[1]}">{attributes}</transient_attributes>'
        )

    file.write_text(re.sub(r'<node_state id="(\d)"[^>]*>', unfenced, file.read_text()))
    masked.write_bytes(ArchiveMask().mask_xml(file.read_bytes(), 0))
    assert digest not in masked.read_text()
    assert decisions(masked) == decisions(file)
    assert "Fence" not in decisions(file)


def test_no_command_shows_a_secret_of_an_unmasked_report(vmferry, tmp_path):
    now = int(time.time())
    before = generate(1, now - 60, tmp_path / "cib.xml").read_text()
    after = before.replace("Zq3Zq", "Zq5Zq").replace('epoch="5"', 'epoch="6"', 1)
    after = re.sub(r' exit-reason="[^"]*"', "", after)
    after = after.replace('rc-code="7"', 'rc-code="7" exit-reason="no login with Zq5Zq"')
    folder = tmp_path / "report/alpha/pengine"
    folder.mkdir(parents=True)
    for number, text in enumerate((before, after)):
        dated = text.replace("<cib ", f'<cib execution-date="{now - 60 + number * 30}" ', 1)
        (folder / f"pe-input-{number}.bz2").write_bytes(bz2.compress(dated.encode()))
        os.utime(folder / f"pe-input-{number}.bz2", (now - 60 + number * 30,) * 2)
    said = ""
    for question in (
        *QUESTIONS,
        ("resources",),
        ("doctor",),
        ("why", "web"),
        ("since", "-1h", "--all"),
    ):
        for form in ((), ("--json",)):
            ended = vmferry(*question, *form, str(tmp_path / "report"))
            said += ended.out + ended.err
    assert "Zq" not in said
    assert "its parameter options was set to" in said
    assert "no login with ******" in said


def test_an_archive_of_format_1_still_gives_its_answer(vmferry):
    file = TESTS / "samples/reports/archive-1.tar.gz"
    with tarfile.open(file) as packed:
        assert json.load(packed.extractfile("vmferry-report/vmferry.json"))["format"] == 1
    summary = json.loads(vmferry("why", "db1", "--json", str(file)).out)["summary"]
    assert "was restarted and was down for 10 s" in summary
    assert "because somebody had killed its QEMU process" in summary


def test_a_parameter_that_was_added_and_removed_again_restarts_nothing(tmp_path):
    file, mask = tmp_path / "cib.xml", ArchiveMask()
    file.write_text(configure(0, 0).replace("migrate_options", "migrateuri").replace("Zq4Zq@", ""))
    simulate(file, "-S", "-O", file, *(f"--node-up={node}" for node in NODES))
    before = file.read_text()
    added = '<nvpair id="pin" name="pin" value="4711"/><nvpair id="web-config"'
    for text in (before, before.replace('<nvpair id="web-config"', added), before):
        file.write_bytes(mask.mask_xml(text.encode(), 0))
        assert ("Restart    web" in decisions(file)) is (text != before)
