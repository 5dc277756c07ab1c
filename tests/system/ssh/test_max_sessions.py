"""An sshd that allows few sessions and no forwarding, with sudo."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager

import pytest

from backends.aio.race import cancel
from backends.model.errors import TimedOut, Unreachable
from support.ssh.accounts import CODES, PAM_CODE, PASSWORD, open_accounts, pool_of
from support.terminal import Terminal
from support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.root


@pytest.fixture
def accounts():
    with open_accounts() as accounts:
        (accounts.home / "marks").mkdir()
        (accounts.home / "marks").chmod(0o777)
        yield accounts


def limited(method, limit):
    return f"{method}\nMaxSessions {limit}\nDisableForwarding yes"


async def assert_all_are_answered(host):
    calls = (host.run(["echo", str(n)], timeout_s=PATIENCE_S) for n in range(16))
    assert [int(answer.stdout) for answer in await asyncio.gather(*calls)] == list(range(16))


@asynccontextmanager
async def hanging_queries(host, accounts, count):
    marks = accounts.home / "marks"
    argv = ["sh", "-c", f"touch {marks}/$$; exec sleep 1000"]
    calls = [asyncio.create_task(host.run(argv, timeout_s=1000)) for _ in range(count)]
    try:
        await until(lambda: len(list(marks.iterdir())) == count, "all queries run")
        yield
    finally:
        await cancel(*calls)


@pytest.mark.parametrize(("method", "limit"), [("publickey", 4), ("password", 2), ("publickey", 1)])
async def test_watchers_a_shell_queries_and_an_abort_all_get_a_session(accounts, method, limit):
    accounts.serve(limited(method, limit))
    typed = [PASSWORD] * (2 if method == "password" else 1)
    async with pool_of(accounts, *typed, sudo=True) as pool, AsyncExitStack() as stack:
        host = await pool.first_reachable()
        watchers = [await stack.enter_async_context(host.interact(["cat"])) for _ in range(3)]
        shell = await stack.enter_async_context(host.shell((80, 24)))
        assert await shell.read()
        await assert_all_are_answered(host)
        async with hanging_queries(host, accounts, 5):
            assert (await host.run(["echo", "aborted"], writes=True)).stdout == b"aborted\n"
        await assert_all_are_answered(host)
        for watcher in watchers:
            await watcher.write(b"still here")
            assert await watcher.stdout.read(100) == b"still here"
    assert accounts.count("Accepted") <= 10 // limit + 2


async def test_the_default_limit_needs_one_login(accounts):
    accounts.serve()
    async with pool_of(accounts) as pool:
        await assert_all_are_answered(await pool.first_reachable())
    assert accounts.count("Accepted") == 1


async def test_with_a_one_time_code_commands_queue_and_a_watcher_gives_way(accounts):
    accounts.serve(limited("keyboard-interactive", 2), PAM_CODE)
    async with pool_of(accounts, CODES[0]) as pool:
        host = await pool.first_reachable()
        async with host.interact(["cat"]):
            async with host.stream(["cat"]) as newest:
                answered = asyncio.create_task(assert_all_are_answered(host))
                assert [line async for line in newest] == []
            await answered
            with pytest.raises(Unreachable, match="MaxSessions leaves 2"):
                async with host.interact(["cat"]):
                    pass
    assert accounts.count("Accepted") == 1


async def test_an_abort_displaces_a_watcher_and_a_change_that_timed_out_never_runs(accounts):
    accounts.serve(limited("keyboard-interactive", 2), PAM_CODE)
    late = accounts.home / "marks/late"
    async with pool_of(accounts, CODES[0]) as pool:
        host = await pool.first_reachable()
        async with hanging_queries(host, accounts, 1):
            async with host.stream(["cat"]) as watcher:
                with pytest.raises(TimedOut, match="MaxSessions"):
                    await host.run(
                        ["touch", str(late)], writes=True, timeout_s=1 / host.pace.factor
                    )
                abort = asyncio.create_task(host.run(["echo", "aborted"], writes=True))
                assert [line async for line in watcher] == []
            assert (await abort).stdout == b"aborted\n"
    assert not late.exists()


async def test_commands_queue_for_the_sessions_of_a_control_master(accounts):
    accounts.serve(limited("password", 2))
    accounts.configure(f"ControlPath {accounts.home}/master")
    with Terminal(["ssh", "-F", accounts.config, "-MN", "alpha"], accounts.environment) as ssh:
        ssh.until_sees("password:")
        ssh.type(f"{PASSWORD}\r")
        await until((accounts.home / "master").exists, "the master listens")
        async with pool_of(accounts) as pool:
            host = await pool.first_reachable()
            async with host.interact(["cat"]):
                await assert_all_are_answered(host)
