"""The same promises with OpenSSH's own server, which may differ from the test server."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from backends.clusters.ssh import Host
from backends.clusters.ssh.remote import SshHost
from backends.model.errors import NotPermitted, TimedOut, Unreachable
from support.ssh.fixtures import Connect
from support.ssh.openssh import openssh_server
from support.ssh.site import Site
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.root


@pytest.fixture
async def sshd(site: Site, tmp_path: Path, unused_tcp_port: int) -> AsyncIterator[psutil.Process]:
    """Alpha, with OpenSSH's default of ten sessions a connection."""
    async with openssh_server(tmp_path, unused_tcp_port, site.key) as server:
        site.say("Host alpha", "  HostName 127.0.0.1", f"  Port {server.port}", "  User root")
        site.know(f"[127.0.0.1]:{server.port}", server.key)
        yield server.process


@pytest.fixture
async def real(sshd: psutil.Process, connect: Connect) -> Host:
    host = connect("alpha").host("alpha")
    await host.wait_connected()
    return host


def mine(sshd: psutil.Process, *command: str) -> list[psutil.Process]:
    found = []
    for process in sshd.children(recursive=True):
        try:
            if process.cmdline() == list(command):
                found.append(process)
        except psutil.NoSuchProcess:
            continue
    return found


async def gone(sshd: psutil.Process, *command: str) -> None:
    async with asyncio.timeout(PATIENCE_S):
        while mine(sshd, *command):  # noqa: ASYNC110 - another program's processes tell nobody
            await asyncio.sleep(0.02)


async def there(sshd: psutil.Process, count: int, *command: str) -> None:
    async with asyncio.timeout(PATIENCE_S):
        while len(mine(sshd, *command)) < count:  # noqa: ASYNC110 - as above
            await asyncio.sleep(0.02)


async def test_many_callers_never_meet_its_limit_of_sessions(real: Host) -> None:
    answers = await asyncio.gather(*(real.run(["echo", str(n)]) for n in range(60)))
    assert [int(answer.stdout) for answer in answers] == list(range(60))


async def test_timeouts_and_cancellations_leave_no_process_and_no_session(
    real: Host, sshd: psutil.Process
) -> None:
    late = [real.run(["sleep", "1001"], timeout_s=0.3) for _ in range(12)]
    for outcome in await asyncio.gather(*late, return_exceptions=True):
        assert isinstance(outcome, TimedOut)
    calls = [asyncio.create_task(real.run(["sleep", "1001"], timeout_s=99)) for _ in range(8)]
    await there(sshd, 8, "sleep", "1001")
    for call in calls:
        call.cancel()
    await asyncio.wait(calls)
    await gone(sshd, "sleep", "1001")
    answers = await asyncio.gather(*(real.run(["echo"], timeout_s=60) for _ in range(20)))
    assert all(answer.exit_status == 0 for answer in answers)


async def test_a_stream_ends_with_its_context(real: Host, sshd: psutil.Process) -> None:
    for _ in range(12):
        async with real.stream(["sh", "-c", "echo on; exec cat"]) as lines:
            assert await anext(lines) == "on"
    await gone(sshd, "cat")


async def test_a_lost_server_is_noticed_and_found_again(real: Host, sshd: psutil.Process) -> None:
    call = asyncio.create_task(real.run(["sleep", "1001"], timeout_s=99))
    await there(sshd, 1, "sleep", "1001")
    for child in sshd.children():
        with suppress(psutil.NoSuchProcess):
            child.send_signal(signal.SIGKILL)
    with pytest.raises(Unreachable, match="connection was lost"):
        await call
    await real.wait_connected()
    assert (await real.run(["true"])).exit_status == 0


def running(*command: str) -> list[psutil.Process]:
    """Also without a parent."""
    return [each for each in psutil.process_iter(["cmdline"]) if each.info["cmdline"] == [*command]]


async def none_runs(*command: str) -> None:
    async with asyncio.timeout(PATIENCE_S):
        while running(*command):  # noqa: ASYNC110 - as above
            await asyncio.sleep(0.02)


async def test_remote_processes_end_when_the_connection_is_lost(
    real: Host, sshd: psutil.Process
) -> None:
    """As when vmferry is killed: nothing can be sent any more."""
    command = ["sleep", "1002"]
    calls = [
        asyncio.create_task(real.run(["sh", "-c", "sleep 1002 | cat"], timeout_s=99)),
        asyncio.create_task(anext_of(real, ["sh", "-c", "sleep 1002; echo"])),
    ]
    await there(sshd, 2, *command)
    assert isinstance(real, SshHost)
    (await real.connection()).abort()
    for outcome in await asyncio.gather(*calls, return_exceptions=True):
        assert isinstance(outcome, Unreachable)
    await none_runs(*command)


async def anext_of(host: Host, argv: list[str]) -> str:
    async with host.stream(argv) as lines:
        return await anext(lines)


async def test_remote_processes_end_when_vmferry_exits_after_a_timeout(
    real: Host, sshd: psutil.Process
) -> None:
    with pytest.raises(TimedOut):
        await real.run(["sh", "-c", "sleep 1003 | cat"], timeout_s=0.3)
    await real.close()
    await none_runs("sleep", "1003")


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
async def test_remote_processes_end_when_vmferry_gets_a_signal(
    sshd: psutil.Process, site: Site, number: signal.Signals
) -> None:
    for tool in ("crm_mon", "cibadmin", "crm_node"):
        site.program(tool, "sleep 1005 | cat")
    vmferry = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "tui.cli", "--ssh-config", site.config, "status", "alpha"),
        env={**os.environ, "PYTHONPATH": ":".join(sys.path)},
        stderr=asyncio.subprocess.DEVNULL,
    )
    await there(sshd, 1, "sleep", "1005")
    vmferry.send_signal(number)
    await vmferry.wait()
    await none_runs("sleep", "1005")


async def test_a_change_ends_there_by_itself_when_nothing_can_be_sent(
    real: Host, sshd: psutil.Process, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("backends.clusters.ssh.host.LEEWAY_S", 0.0)
    call = asyncio.create_task(real.run(["sleep", "1004"], timeout_s=1.0, writes=True))
    await there(sshd, 1, "sleep", "1004")
    sessions = sshd.children()
    for session in sessions:
        session.suspend()
    try:
        with pytest.raises(TimedOut):
            await call
        await none_runs("sleep", "1004")
    finally:
        for session in sessions:
            session.resume()


async def test_login_shell_output_is_stripped(real: Host, tmp_path: Path) -> None:
    (tmp_path / ".bashrc").write_text("printf '*** authorised use only ***'; echo careful >&2\n")
    answer = await real.run(["sh", "-c", "echo one; echo two >&2"])
    assert (answer.stdout, answer.stderr) == (b"one\n", b"two\n")
    async with real.stream(["echo", "one"]) as lines:
        assert [line async for line in lines] == ["one"]
    (tmp_path / ".bashrc").write_text("echo This account is closed.; exit 1\n")
    with pytest.raises(NotPermitted, match=r"did not run the command.*This account is closed"):
        await real.run(["true"])


async def test_a_socket_is_forwarded(real: Host, tmp_path: Path) -> None:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write((await reader.readline()).upper())
        writer.close()
        await writer.wait_closed()

    async with await asyncio.start_unix_server(answer, tmp_path / "echo"):
        async with real.forward(str(tmp_path / "echo")) as path:
            reader, writer = await asyncio.open_unix_connection(path)
            writer.write(b"hello\n")
            assert await reader.read() == b"HELLO\n"
            writer.close()
            await writer.wait_closed()
        with pytest.raises(Unreachable, match="/no/such"):
            async with real.forward("/no/such"):
                pass
