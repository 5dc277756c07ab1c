"""Where a secret goes, and how often a refused one is sent."""

import asyncio
import subprocess

import pytest

from backends.clusters.ssh.sudo import prefix
from backends.model.errors import LoginAbandoned, NotPermitted
from support.ssh.accounts import NODES, PASSWORD, open_accounts, pool_of
from support.terminal import Terminal
from support.waiting import until

pytestmark = pytest.mark.root


@pytest.fixture
def accounts():
    with open_accounts() as accounts:
        yield accounts


async def test_a_password_that_was_changed_is_sent_once_more_and_never_again(accounts):
    accounts.serve("password")
    async with pool_of(accounts, PASSWORD, "", "") as pool:
        await pool.first_reachable()
        accounts.change_password()
        for _ in range(2):
            logins = (pool.host(node).wait_connected() for node in NODES[1:])
            errors = await asyncio.gather(*logins, return_exceptions=True)
            assert set(map(type, errors)) == {LoginAbandoned}
    assert accounts.count("Failed password") == 1


async def test_three_refusals_end_a_login_whatever_the_methods(accounts):
    accounts.serve("password keyboard-interactive")
    async with pool_of(accounts, "one", "two", "three") as pool:
        with pytest.raises(LoginAbandoned, match="password or code of ferry was refused"):
            await pool.host("alpha").wait_connected()


async def test_the_password_of_a_jump_host_is_not_sent_to_a_node(accounts):
    accounts.serve("password")
    accounts.configure("Host alpha", "ProxyJump bravo")
    async with pool_of(accounts, PASSWORD, PASSWORD) as pool:
        assert (await pool.first_reachable()).connected


async def test_a_server_that_stopped_waiting_is_tried_again_only_on_request(accounts):
    accounts.serve("password\nLoginGraceTime 3")
    async with pool_of(accounts, None, "no") as pool:
        with pytest.raises(LoginAbandoned, match="skipped"):
            await pool.host("alpha").wait_connected()


async def test_a_command_gets_its_input_and_not_the_password_for_sudo(accounts):
    accounts.serve()
    async with pool_of(accounts, PASSWORD, sudo=True) as pool:
        host = await pool.first_reachable()
        result = await host.run(["sh", "-c", "id -u; cat; exit 7"], stdin=b"a\nb\n")
        assert (result.exit_status, result.stdout, result.stderr) == (7, b"0\na\nb\n", b"")
        assert not await host.forbids(["id"])
        async with host.stream(["env"]) as lines:
            assert not [line async for line in lines if PASSWORD[:6] in line]

        accounts.change_password()
        for _ in range(2):
            with pytest.raises(NotPermitted):
                await host.run(["cat"], stdin=b"a\nb\n")
    assert accounts.count("incorrect", "sudo.log") == accounts.count("1 incorrect", "sudo.log") == 1


async def test_a_control_master_carries_jumps_and_shells_until_it_ends(accounts):
    accounts.serve("password")
    accounts.configure(f"ControlPath {accounts.home}/master-%n", "Host bravo", "ProxyJump alpha")
    async with pool_of(accounts, PASSWORD) as pool:
        with Terminal(["ssh", "-F", accounts.config, "-MN", "alpha"], accounts.environment) as ssh:
            ssh.until_sees("password:")
            ssh.type(f"{PASSWORD}\r")
            await until((accounts.home / "master-alpha").exists, "the master listens")
            alpha = await pool.first_reachable()
            for host in (alpha, pool.host("bravo")):
                assert (await host.run(["cat"], stdin=b"\n~.\0")).stdout == b"\n~.\0"
            async with alpha.shell((80, 24)) as shell:
                assert await shell.read()
        await until(lambda: not alpha.connected, "the end of the master is noticed")


def test_sudo_is_not_started_if_the_input_ends_before_the_password(site):
    site.program("sudo", "echo started")
    for typed, output in ((b"half", b""), (b"whole\n", b"started\n")):
        ended = subprocess.run(prefix("x"), input=typed, env=site.environment, capture_output=True)
        assert ended.stdout == output


def test_the_password_reaches_a_sudo_that_adds_words_to_the_prompt(site):
    """As sudo-rs does. The second question gets no answer."""
    ask = '"$SUDO_ASKPASS" "[sudo: $3] Password: " 4<&- 5<&-'
    site.program("sudo", f"{ask}; {ask}; echo input; cat")
    typed = f"{PASSWORD}\nmore\n".encode()
    ended = subprocess.run(prefix("x"), input=typed, env=site.environment, capture_output=True)
    assert ended.stdout.decode() == f"{PASSWORD}\ninput\nmore\n"
