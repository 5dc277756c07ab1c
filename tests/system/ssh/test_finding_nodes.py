"""Each node is reached by a listed host, by its name, or with the first host's settings."""

import asyncio
import shutil
import socket
import sys

import pytest

from backends.clusters.live.members import ask_node_names
from backends.clusters.ssh import finder
from backends.clusters.ssh.node_name import parse_introduction
from backends.model.errors import (
    HostKeyChanged,
    HostKeyUnknown,
    LoginRefused,
    NotPermitted,
    Unreachable,
    is_denial,
)
from support.paths import ROOT
from support.ssh.sshd import Server

NODES = {"alpha": "127.0.0.11", "bravo": "127.0.0.12", "charlie": "127.0.0.13"}
ALIASES = [f"Host prod{n}\n  HostName {address}" for n, address in enumerate(NODES.values(), 1)]
OTHERS_ARE_REFUSED = ("Host prod? *.dc.test", "  User ops", "Host *", "  User nobody")


@pytest.fixture
async def nodes(site, monkeypatch):
    """Three servers on one port. Only their names resolve, with or without a domain."""
    resolve = socket.getaddrinfo

    def getaddrinfo(host, *rest, **options):
        address = NODES.get(host.removesuffix(".dc.test"), host)
        if not address.startswith("127."):
            raise socket.gaierror(socket.EAI_NONAME, "not known")
        return resolve(address, *rest, **options)

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    monkeypatch.setattr(finder, "LISTED_HEAD_START_S", 600)
    monkeypatch.setattr(finder, "HEAD_START_S", 600)
    site.program("crm_node", '[ "$1" = --list ] || echo "$NODE"')
    servers, port = {}, 0
    for name, address in NODES.items():
        server = servers[name] = Server(site.key, {**site.environment, "NODE": name})
        server.address, server.port = address, port
        await server.start()
        port = server.port
    yield servers
    for server in servers.values():
        await server.stop()


def know(site, nodes, pattern="{name}"):
    for name, server in nodes.items():
        host = pattern.format(name=name, address=server.address)
        site.know(f"[{host}]:{server.port}", server.key)


def use_aliases(site, nodes):
    site.say(*ALIASES, "Host prod?", f"  Port {nodes['alpha'].port}", *OTHERS_ARE_REFUSED)
    know(site, nodes, "{address}")


async def start(pool):
    await pool.start_with(lambda host: ask_node_names(host, pool, lambda _: None))
    return pool


async def ask(pool, node):
    return (await pool.host(node).run(["printenv", "NODE"])).stdout.decode().strip()


async def assert_all_are_reached(pool, nodes):
    assert await asyncio.gather(*(ask(pool, node) for node in NODES)) == list(NODES)
    assert [server.attempts for server in nodes.values()] == [1, 1, 1]


async def test_listed_aliases_are_matched_by_what_they_say(site, nodes, connect):
    use_aliases(site, nodes)
    pool = await start(connect("prod3", "prod1", "prod2"))
    await assert_all_are_reached(pool, nodes)
    assert (await pool.host("bravo").find_access()).host == "prod2"


async def test_each_listed_host_is_asked_once_although_some_are_slow(site, nodes, connect):
    use_aliases(site, nodes)
    pool = await start(connect("prod1", "prod2", "prod3"))
    wait = 'until [ "$NODE" != charlie ] || [ -e ~/go ]; do sleep 0.02; done'
    site.program("crm_node", f'echo "$NODE" >>~/asked; {wait}; echo "$NODE"')
    assert await ask(pool, "bravo") == "bravo"
    await nodes["charlie"].until(lambda: nodes["charlie"].logins == 1)
    (site.home / "go").touch()
    assert await ask(pool, "charlie") == "charlie"
    assert sorted((site.home / "asked").read_text().split()) == ["bravo", "charlie"]


async def test_hosts_that_are_named_like_other_nodes_are_not_taken_for_them(site, nodes, connect):
    for name, address in zip(("bravo", "charlie", "alpha"), NODES.values(), strict=True):
        site.say(f"Host {name}", f"  HostName {address}", f"  Port {nodes['alpha'].port}")
    know(site, nodes, "{address}")
    await assert_all_are_reached(await start(connect(*NODES)), nodes)
    with pytest.raises(Unreachable, match="bravo leads to the node alpha"):
        await ask(await start(connect("alpha")), "bravo")


async def test_user_key_and_port_of_an_alias_are_tried_for_the_others(site, nodes, connect):
    key = site.identity.rename(site.home / "work")
    site.say("Host prod1", "  HostName alpha", f"  Port {nodes['alpha'].port}")
    site.say(f"  IdentityFile {key}", *OTHERS_ARE_REFUSED)
    know(site, nodes)
    pool = await start(connect("prod1"))
    await assert_all_are_reached(pool, nodes)
    access = await pool.host("bravo").find_access()
    assert (access.user, access.port, access.identity) == ("ops", nodes["bravo"].port, key)


@pytest.mark.parametrize(("domain", "user"), [(".dc.test", "ops"), ("", "tester")])
async def test_domain_and_port_of_the_first_host_are_tried(site, nodes, connect, domain, user):
    site.say("Host *.dc.test", "  User ops")
    know(site, nodes, "{name}" + domain)
    pool = await start(connect(f"alpha{domain}:{nodes['alpha'].port}"))
    await assert_all_are_reached(pool, nodes)
    assert set(nodes["bravo"].users) == {user}


async def test_a_node_with_settings_of_its_own_keeps_them(site, nodes, connect):
    site.say("Host bravo charlie", "  User own", f"  Port {nodes['alpha'].port}")
    use_aliases(site, nodes)
    know(site, nodes)
    await assert_all_are_reached(await start(connect("prod1")), nodes)
    assert set(nodes["bravo"].users) == {"own"}


async def test_a_guess_that_leads_to_another_node_is_not_used(site, nodes, connect):
    know(site, nodes)
    know(site, nodes, "{address}")
    nodes["bravo"].environment["NODE"] = "delta"
    pool = await start(connect(f"{NODES['alpha']}:{nodes['alpha'].port}"))
    with pytest.raises(Unreachable, match="leads to the node delta") as failure:
        await ask(pool, "bravo")
    assert is_denial(failure.value)


async def test_a_guess_needs_a_known_host_key(site, nodes, connect):
    know(site, {"alpha": nodes["alpha"]}, "{name}.dc.test")
    port = nodes["alpha"].port
    site.know(f"[charlie.dc.test]:{port}", nodes["alpha"].key)
    site.say("Host charlie", "  StrictHostKeyChecking accept-new")
    pool = await start(connect(f"alpha.dc.test:{port}"))
    with pytest.raises(HostKeyUnknown):
        await ask(pool, "bravo")
    with pytest.raises(HostKeyChanged):
        await ask(pool, "charlie")
    assert not nodes["bravo"].users and not nodes["charlie"].users


async def test_a_refused_guess_is_not_repeated_at_once(site, nodes, connect):
    know(site, nodes)
    nodes["bravo"].login_key = nodes["bravo"].key.convert_to_public()
    pool = await start(connect(f"alpha:{nodes['alpha'].port}"))
    for _ in range(3):
        with pytest.raises(LoginRefused, match="was guessed from the first host") as failure:
            await pool.host("bravo").connect_now()
    assert nodes["bravo"].attempts == 1
    assert "authorized_keys" not in str(failure.value)


async def test_a_listed_host_that_is_down_is_matched_once_it_is_back(site, nodes, connect):
    use_aliases(site, nodes)
    await nodes["bravo"].stop()
    pool = await start(connect("prod2", "prod1", "prod3"))
    assert await ask(pool, "charlie") == "charlie"
    with pytest.raises(Unreachable, match="prod2, which may be this node") as failure:
        await ask(pool, "bravo")
    assert not is_denial(failure.value) and not pool.list_missing_lines()
    for logins in (1, 2):
        await nodes["bravo"].start()
        await pool.host("bravo").wait_connected()
        assert await ask(pool, "bravo") == "bravo"
        assert nodes["bravo"].attempts == logins
        await nodes["bravo"].stop()
        with pytest.raises(Unreachable):
            await ask(pool, "bravo")


async def test_a_silent_listed_host_holds_up_no_other_node(site, nodes, connect, monkeypatch):
    monkeypatch.setattr(finder, "LISTED_HEAD_START_S", 0.01)
    know(site, nodes)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        hosts = f"alpha:{nodes['alpha'].port}", f"127.0.0.1:{silent.getsockname()[1]}"
        pool = await start(connect(*hosts, connect_timeout_s=600))
        assert await ask(pool, "bravo") == "bravo"


async def test_an_address_that_moves_to_another_node_is_noticed(site, nodes, connect):
    use_aliases(site, nodes)
    pool = await start(connect("prod1"))
    nodes["alpha"].environment["NODE"] = "delta"
    await nodes["alpha"].drop()
    for _ in range(3):
        with pytest.raises(Unreachable):
            await ask(pool, "alpha")
    assert await ask(pool, "delta") == "delta"


async def test_hosts_are_matched_while_pacemaker_is_stopped(site, nodes, connect):
    use_aliases(site, nodes)
    site.program("crm_node", "exit 102")
    site.program("uname", 'echo "$NODE.dc.test"')
    await assert_all_are_reached(connect("prod1", "prod2", "prod3"), nodes)


CONF = "nodelist {\n node {\n  ring0_addr: %s\n  name: %s\n }\n node {\n  name: host7\n }\n}"


@pytest.mark.parametrize(
    ("ring", "name", "node"),
    [
        ("10.0.0.2", "bravo", "bravo"),
        ("ring-b", "bravo", "bravo"),
        ("ring-b", "", "ring-b"),
        ("10.0.0.9", "host2.dc.test", "host2.dc.test"),
        ("10.0.0.9", "bravo", None),
        ("127.0.0.1", "node1", None),
    ],
)
def test_corosync_conf_tells_the_name_of_a_stopped_node(ring, name, node):
    lines = ["host host2", "own 1: lo inet 127.0.0.1/8", "own 2: eth0 inet 10.0.0.2/24"]
    lines += [f"conf {line}" for line in (CONF % (ring, name)).splitlines()]
    assert parse_introduction("\n".join([*lines, "ring ring-b 10.0.0.2"])).node == node


async def test_status_prints_the_lines_to_add_once(site, alpha):
    site.program("crm_node", "echo alpha")
    for tool, sample in (("cibadmin", "cib"), ("crm_mon", "crm_mon")):
        text = (ROOT / f"tests/samples/{sample}-before.xml").read_text()
        for node in ("bravo", "charlie"):
            text = text.replace(node, f"{node}.invalid")
        (site.home / sample).write_text(text)
        site.program(tool, f"cat {site.home / sample}")
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "tui.cli", "--ssh-config", site.config, "status", "ops@alpha"),
        *("--timeout-factor", "10"),
        env={"HOME": str(site.home), "PATH": "/usr/bin:/bin", "PYTHONPATH": ":".join(sys.path)},
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
    )
    output = (await process.communicate())[0].decode()
    block = f"\nHost bravo.invalid\n  HostName bravo.invalid\n  User ops\n  Port {alpha.port}\n"
    assert output.count(block) == output.count("\nHost charlie.invalid\n") == 1


async def test_no_key_is_offered_if_the_configuration_says_so(site, alpha, connect):
    site.say("Host alpha", "  PubkeyAuthentication no")
    with pytest.raises(LoginRefused):
        await connect("alpha").first_reachable()
    assert not alpha.users


async def test_a_long_complaint_of_the_login_shell_is_shortened(site, host):
    site.program("sh", f"{shutil.which('yes')} 'Command not found.' | head -n 99 >&2")
    with pytest.raises(NotPermitted) as failure:
        await host.run(["true"])
    assert len(failure.value.what) < 200
