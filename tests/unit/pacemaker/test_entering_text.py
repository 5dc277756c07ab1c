"""A secret of the CIB is in no text that vmferry has taken in or makes, but stays in its writes."""

from __future__ import annotations

import logging
import shlex
from xml.sax.saxutils import quoteattr

import pytest

from backends.clusters.ssh.local import LocalHost
from backends.command_log import CommandLog
from backends.model.commands.resource_commands import set_parameter
from backends.model.errors import CommandFailed
from backends.model.findings import Finding, Fix, State, Topic
from backends.model.update import start_update
from backends.pacemaker.cib.parser import parse_cib
from backends.pacemaker.status import parse_status
from tui.bugs import describe_bug, save_bug
from tui.cli.logfile import log_to

pytestmark = pytest.mark.parametrize("secret", ["Zq_47$Zq", "Zq'<&\"\\ éZq", "Zqplainword"])


def cib(secret):
    said = quoteattr(f"refused {secret}")
    return f"""<cib epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/>
<nodes><node id="1" uname="alpha"/></nodes><resources>
<primitive id="web" class="ocf" provider="heartbeat" type="VirtualDomain" description={said}/>
<primitive id="nas" class="ocf" provider="site" type="Mount"><instance_attributes id="i">
<nvpair id="p" name="password" value={quoteattr(secret)}/></instance_attributes></primitive>
</resources><constraints/></configuration><status><node_state id="1" uname="alpha"><lrm id="1">
<lrm_resources><lrm_resource id="web"><lrm_rsc_op id="web_last_failure_0" operation="start"
 call-id="3" rc-code="6" op-status="0" interval="0" exit-reason={said}/></lrm_resource>
</lrm_resources></lrm></node_state></status></cib>""".encode()


def test_exit_reasons_and_descriptions_of_the_cib(secret):
    parsed = parse_cib(cib(secret))
    assert parsed.history["web"][0].exit_reason == parsed.vms[0].description == "refused ******"
    assert "Zq" not in repr(parsed)


def test_reasons_from_crm_mon_also_after_the_password_was_changed(secret):
    parse_cib(cib("another-1"), before=parse_cib(cib(secret), before=parse_cib(cib("first-1"))))
    said = quoteattr(f"refused {secret}")
    status = parse_status(
        f"""<crm_mon><nodes/><failures><failure op_key="web_start_0" exitreason={said}/></failures>
<fence_history><fence_event exit-reason={said}/></fence_history></crm_mon>""".encode()
    )
    assert status.failures[0].reason == status.fencing[0].reason == "refused ******"


async def test_stderr_is_masked_but_not_the_data_on_stdout(secret):
    parse_cib(cib(secret))
    log = CommandLog()
    script = 'printf %s "$1"; printf "no %s" "$1" >&2'
    answer = await LocalHost("here", log).run(("sh", "-c", script, "sh", secret))
    assert (answer.stdout, answer.stderr) == (secret.encode(), b"no ******")
    (sent,) = log.sent
    assert "Zq" not in sent.command + sent.stdout.text + sent.stderr.text


def test_the_log_and_the_traceback_of_a_bug(secret, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    parse_cib(cib(secret))
    log_to(tmp_path / "log")
    try:
        logging.warning("running %s", shlex.quote(shlex.join(("echo", secret))))
        logging.warning("running %s", start_update("alpha", "register ZqKey", "/log"))
        save_bug(KeyError(secret))
    finally:
        log_to(None)
    files = (tmp_path / "log", tmp_path / "vmferry/last-bug.txt")
    for text in (describe_bug(KeyError(secret)), *(each.read_text() for each in files)):
        assert "******" in text and "Zq" not in text


def test_a_value_is_written_whole_but_shown_without_its_secret(secret):
    parse_cib(cib(secret))
    uri = f"qemu+libssh2://mover:{secret}@%n/system"
    command = set_parameter("web", "remoteuri", uri)
    assert uri in command.argv
    finding = Finding(Topic.RESOURCE, "remoteuri", State.OK, uri, uri, fixes=(Fix((uri,)),))
    shown = f"{command} {command.purpose} {finding!r} {CommandFailed(uri)}"
    assert "mover:******@" in shown and "Zq" not in shown
