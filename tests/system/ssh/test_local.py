"""Commands on this machine, and sudo here and on nodes."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from pathlib import Path

import psutil
import pytest

from backends.clusters.ssh import Host, LocalHost
from backends.command_log import CommandLog
from backends.model.errors import NotPermitted, TimedOut
from support.ssh.fixtures import Connect
from support.ssh.site import Site
from support.ssh.sshd import Server
from support.waiting import PATIENCE_S


@pytest.fixture
async def local() -> AsyncIterator[LocalHost]:
    host = LocalHost("here", CommandLog())
    yield host
    await host.close()


def running(mark: str) -> list[psutil.Process]:
    return [p for p in psutil.process_iter(["cmdline"]) if mark in (p.info["cmdline"] or [])]


async def test_without_a_host_this_machine_is_read_without_ssh(connect: Connect) -> None:
    fleet = connect()
    host = await fleet.first_reachable()
    assert isinstance(host, LocalHost)
    assert fleet.host(socket.gethostname()) is await fleet.first_reachable()
    assert not isinstance(fleet.host("another-node"), LocalHost)
    answer = await host.run(["sh", "-c", "cat; echo bad >&2; exit 3"], stdin=b"given")
    assert (answer.exit_status, answer.stdout, answer.stderr) == (3, b"given", b"bad\n")


async def test_with_a_host_this_machine_is_a_node_like_any_other(connect: Connect) -> None:
    assert not isinstance(connect("alpha").host(socket.gethostname()), LocalHost)


async def test_a_missing_command_answers_127_as_over_ssh(local: Host) -> None:
    assert (await local.run(["no-such-command"])).exit_status == 127


async def test_words_are_quoted_here_too(local: Host) -> None:
    answer = await local.run(["printf", "%s|", "$(id)", "a b", "", "it's", ";"])
    assert answer.stdout == b"$(id)|a b||it's|;|"


async def test_megabytes_and_ignored_input(local: Host) -> None:
    much = b"x" * 4_000_000
    assert (await local.run(["cat"], stdin=much)).stdout == much
    assert (await local.run(["true"], stdin=much)).exit_status == 0


@pytest.mark.parametrize("trap", ["", "trap '' TERM;"])
async def test_a_command_that_takes_too_long_ends_with_its_children(
    local: Host, tmp_path: Path, trap: str
) -> None:
    mark = str(tmp_path)
    script = f"{trap} tail -f /dev/null {mark}/a & tail -f /dev/null {mark}/b; wait"
    with pytest.raises(TimedOut):
        await local.run(["sh", "-c", script, mark], timeout_s=0.3)
    await local.close()
    assert not running(mark)
    assert not running(f"{mark}/a")


async def test_a_cancelled_command_ends(local: Host, tmp_path: Path) -> None:
    started = tmp_path / "started"
    call = asyncio.create_task(local.run(["sh", "-c", f"echo > {started}; tail -f {started}"]))
    async with local.stream(["tail", "-F", str(started)]) as lines:
        await anext(lines)
    call.cancel()
    await asyncio.wait([call])
    await local.close()
    assert call.cancelled()
    assert not running(str(started))


@pytest.fixture(params=["over SSH", "here"])
async def sudoer(
    request: pytest.FixtureRequest,
    alpha: Server,
    connect: Connect,
    site: Site,
    monkeypatch: pytest.MonkeyPatch,
) -> Host:
    """A machine where every command goes through sudo."""
    monkeypatch.setenv("PATH", site.environment["PATH"])
    return await connect(
        *(["alpha"] if request.param == "over SSH" else []), sudo=True
    ).first_reachable()


async def test_every_command_goes_through_sudo(sudoer: Host, site: Site) -> None:
    site.program("sudo", '[ "$1 $2" = "-n --" ] && shift 2 && exec "$@"')
    assert (await sudoer.run(["echo", "as", "root"])).stdout == b"as root\n"
    assert site.log.sent[-1].command == "sudo -n -- echo as root"


@pytest.mark.parametrize(
    "words",
    [
        "sudo: a password is required",
        "sudo: interactive authentication is required",
        "sudo: Ein Passwort ist notwendig",
        "Leider darf der Benutzer op »/bin/id« als root auf vm nicht ausführen.",
    ],
)
async def test_a_refusal_by_sudo_is_known_in_any_language(
    sudoer: Host, site: Site, words: str
) -> None:
    site.program("sudo", f"echo '{words}' >&2; exit 1")
    with pytest.raises(NotPermitted, match=words) as failure:
        await sudoer.run(["id"])
    assert "NOPASSWD" in str(failure.value)
    with pytest.raises(NotPermitted):
        async with sudoer.stream(["id"]) as lines:
            await anext(lines)


async def test_sudo_permission_is_checked_without_running_the_command(
    sudoer: Host, site: Site
) -> None:
    site.program("crm_resource", "touch ran")
    site.program("cibadmin", "touch ran")
    site.program("sudo", '[ "$1 $2 $3 $4" = "-n -l -- crm_resource" ]')
    assert not await sudoer.forbids(["crm_resource", "--move"])
    assert await sudoer.forbids(["cibadmin", "--modify"])


async def test_a_command_that_sudo_does_not_find_answers_127(sudoer: Host, site: Site) -> None:
    site.program("sudo", "echo 'sudo: no-such: Befehl nicht gefunden' >&2; exit 1")
    assert (await sudoer.run(["no-such"])).exit_status == 127


async def test_a_failing_command_is_not_taken_for_sudos_refusal(sudoer: Host, site: Site) -> None:
    warns = "echo 'sudo: unable to resolve host x' >&2"
    site.program("sudo", f'{warns}; [ "$2" = -l ] && exit; shift 2; exec "$@"')
    answer = await sudoer.run(["sh", "-c", "echo broken >&2; exit 1"])
    assert (answer.exit_status, answer.stderr) == (1, b"broken\n")


async def test_children_of_a_sudo_shell_end_with_it(
    sudoer: Host, site: Site, tmp_path: Path
) -> None:
    """sudo passes a signal on to one process only, and nobody else may send root's any."""
    site.program("sudo", 'shift 2; setsid "$@" & trap "kill $!" TERM; wait $!; wait $!')
    mark = str(tmp_path / "followed")
    with pytest.raises(TimedOut):
        await sudoer.run(["sh", "-c", f"tail -F {mark} | cat"], timeout_s=0.5)
    async with asyncio.timeout(PATIENCE_S):
        while running(mark):  # noqa: ASYNC110 - another program's processes tell nobody
            await asyncio.sleep(0.02)


async def test_without_sudo_there_it_is_not_permitted(
    sudoer: Host, site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    (site.bin / "sh").symlink_to("/bin/sh")
    site.environment["PATH"] = str(site.bin)
    monkeypatch.setenv("PATH", str(site.bin))
    with pytest.raises(NotPermitted, match="sudo is not installed"):
        await sudoer.run(["true"])
