"""The output of commands is kept for reading: its beginning, with a size limit and without
secrets."""

from __future__ import annotations

import pytest

from backends.command_log import EACH_BYTES, CommandLog
from backends.pacemaker.secrets import REDACTED, masked


def said(log: CommandLog, stdout: bytes, stdin: bytes = b"") -> None:
    with log.record("alpha", "cibadmin --query") as recorder:
        recorder.exit_status, recorder.stdin = 0, stdin
        recorder.stdout, recorder.stderr = stdout, b""


def test_what_went_in_and_came_out_is_kept() -> None:
    log = CommandLog()
    said(log, b"out", b"in")
    (sent,) = log.sent
    assert (sent.stdin.text, sent.stdout.text, sent.stderr.text) == ("in", "out", "")


def test_what_a_lost_command_would_have_said_is_not_known() -> None:
    log = CommandLog()
    with pytest.raises(ConnectionError), log.record("alpha", "sh -s") as recorder:
        recorder.stdin = b"uname"
        raise ConnectionError
    (sent,) = log.sent
    assert sent.stdin.text == "uname" and sent.stdout is None


def test_of_a_long_answer_the_beginning_is_kept_and_the_rest_counted() -> None:
    log = CommandLog()
    said(log, b"x" * (EACH_BYTES + 7))
    (sent,) = log.sent
    assert (sent.stdout.text, sent.stdout.left_out_bytes) == ("x" * EACH_BYTES, 7)


def test_the_oldest_lose_what_they_said_and_none_is_lost() -> None:
    log = CommandLog(keep_chars=25)
    for number in range(4):
        said(log, b"%d" % number * 10)
    assert [s.stdout.text[0] if s.stdout else None for s in log.sent] == [None, None, "2", "3"]
    assert sum(sent.kept_chars for sent in log.sent) <= 25


def test_commands_that_have_left_the_log_take_no_room() -> None:
    log = CommandLog(keep=2, keep_chars=25)
    for number in range(4):
        said(log, b"%d" % number * 10)
    assert [sent.stdout.text[0] for sent in log.sent] == ["2", "3"]


@pytest.mark.parametrize(
    "text",
    [
        '<nvpair id="f-passwd" name="passwd" value="hunter2"/>',
        '<nvpair value="hunter2" id="f" name="ipmi_password"/>',
        "<graphics type='vnc' passwd='hunter2'/>",
        "password = hunter2",
        "api_key: hunter2",
        "fence_ipmilan --password hunter2 --ip x",
        "-----BEGIN RSA PRIVATE KEY-----\nhunter2\n-----END RSA PRIVATE KEY-----",
        "-----BEGIN PRIVATE KEY-----\nhunter2",
        '<nvpair name="passwd" value="hunter2',
        '<nvpair name="passwd" value="hunter2"/> failed: no login with hunter2',
        "crm_resource --resource f --set-parameter passwd --parameter-value hunter2",
        "crm_resource -r f -p passwd -v 'x hunter2'",
        "pcs stonith create f fence_ipmilan passwd='it'\"'\"'s hunter2'",
        "fence_ipmilan -a 10.0.0.1 -l admin -p hunter2 -o status",
        "Executing: /usr/bin/ipmitool -I lanplus -p 623 -U admin -P hunter2 chassis power status",
        "+  /cib/configuration/resources/primitive[@id='f']/instance_attributes[@id='f-i']"
        "/nvpair[@id='f-i-passwd']:  @value=x, hunter2",
    ],
)
def test_a_secret_is_never_shown(text: str) -> None:
    assert REDACTED in masked(text) and "hunter2" not in masked(text)


def test_a_secret_is_neither_in_the_text_nor_in_what_a_traceback_would_print() -> None:
    log = CommandLog()
    said(log, b'<nvpair name="passwd" value="hunter2"/>')
    assert log.sent[0].stdout.text == f'<nvpair name="passwd" value="{REDACTED}"/>'
    assert "hunter2" not in repr(log.sent)


def test_a_secret_in_a_tag_that_is_cut_is_not_shown() -> None:
    tag = b'<nvpair value="hunter2" name="passwd"/>'
    log = CommandLog()
    for cut in range(1, len(tag)):
        said(log, b"x" * (EACH_BYTES - cut) + tag)
        kept = log.sent[-1].stdout
        assert kept is not None and "hunter" not in kept.text


@pytest.mark.parametrize(
    "text",
    [
        '<nvpair id="w-mem" name="memory" value="4096"/> passed: 3 of 4',
        "crm_resource --resource web1 --set-parameter migration_downtime --parameter-value 800",
        "+  /cib/configuration/resources/primitive[@id='token']/nvpair[@id='mem']:  @value=4096",
        "Result of monitor operation for f on alpha: ok (fence_ipmilan)",
        "totem.token = 3000",
    ],
)
def test_what_is_no_secret_stays(text: str) -> None:
    assert masked(text) == text


def test_a_command_is_kept_without_its_secrets_also_while_it_runs() -> None:
    log = CommandLog()
    with log.record("alpha", "crm_resource --set-parameter passwd --parameter-value hunter2"):
        running = log.sent
    for (sent,) in (running, log.sent):
        assert "--parameter-value ******" in sent.command


def test_what_a_domain_passes_to_its_guest_is_not_shown() -> None:
    log = CommandLog()
    said(log, b"<sysinfo type='fwcfg'><entry name='opt/login'>hunter2</entry></sysinfo>")
    assert "hunter2" not in log.sent[0].stdout.text


@pytest.mark.parametrize("password", ["Typo&pa;ss x<8", "a b", "it's: mine"])
@pytest.mark.parametrize(
    "line",
    [
        "aborted by ipmi-password doing modify password={}: Configuration change | cib=0.9.0",
        "aborted by ipmi-password doing create password={}",
        '++ <nvpair name="password" value="{}"/>',
    ],
)
def test_a_former_password_is_masked_to_its_end(line: str, password: str) -> None:
    assert masked(line.format(password)) == line.replace("{}:", "{}").format(REDACTED)


def test_polling_does_not_push_out_a_change():
    log = CommandLog(keep=4)
    for number in range(9):
        with log.record("alpha", f"command {number}", writes=number == 1):
            pass
    assert [sent.command[-1] for sent in log.sent] == ["1", "6", "7", "8"]
