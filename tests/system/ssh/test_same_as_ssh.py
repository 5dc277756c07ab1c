"""vmferry connects wherever `ssh HOST` does: each configuration is tried with both."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import asyncssh
import pytest

from backends.model.errors import LoginRefused
from support.ssh.fixtures import Connect
from support.ssh.openssh import OpenSshServer, openssh_server
from support.ssh.site import Site
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.root


@dataclass
class User:
    """Files of a user: `key` opens the server, and is in no file that ssh looks for by itself."""

    directory: Path
    key: asyncssh.SSHKey
    server: OpenSshServer

    def private(self, name: str, passphrase: str = "") -> None:
        path = self.directory / name
        self.key.write_private_key(str(path))
        path.chmod(0o600)
        if passphrase:
            change = ("-p", "-P", "", "-N", passphrase, "-f", path)
            subprocess.run(["ssh-keygen", "-q", *change], check=True, stdout=subprocess.DEVNULL)

    def public(self, name: str) -> None:
        self.key.write_public_key(str(self.directory / name))

    def into_agent(self, others: int = 0) -> None:
        """Put the key into the agent, behind others that the server does not know."""
        for number in range(others):
            path = self.directory / f"other{number}"
            asyncssh.generate_private_key("ssh-ed25519").write_private_key(str(path))
            path.chmod(0o600)
            subprocess.run(["ssh-add", "-q", path], check=True)
        self.private("to-add")
        self.only_in_agent("to-add")

    def only_in_agent(self, name: str) -> None:
        path = self.directory / name
        subprocess.run(["ssh-add", "-q", path], check=True)
        path.unlink()

    def known(self, name: str, names: str | None = None, *, comment: bytes = b"") -> None:
        text = self.server.key.export_public_key().strip()
        host = names or f"[127.0.0.1]:{self.server.port}"
        path = self.directory / name
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(host.encode() + b" " + text + b" " + comment + b"\n")


@pytest.fixture
def agent(tmp_path: Path, site: Site, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """An agent without a key."""
    path = tmp_path / "agent"
    process = subprocess.Popen(["ssh-agent", "-D", "-a", path], stdout=subprocess.DEVNULL)
    monkeypatch.setenv("SSH_AUTH_SOCK", str(path))
    while subprocess.run(["ssh-add", "-l"], capture_output=True, check=False).returncode == 2:
        assert process.poll() is None
    yield
    process.terminate()
    process.wait()


@pytest.fixture
async def user(
    tmp_path: Path, site: Site, agent: None, unused_tcp_port: int
) -> AsyncIterator[User]:
    signers = f"TrustedUserCAKeys {tmp_path}/authorized"
    async with openssh_server(tmp_path, unused_tcp_port, site.key, signers) as server:
        user = User(tmp_path, site.key, server)
        user.known("known")
        yield user


def in_agent(user: User) -> None:
    user.into_agent()


def last_in_agent(user: User) -> None:
    user.into_agent(others=7)


def key_file(user: User) -> None:
    user.private("key")


def encrypted_key_file(user: User) -> None:
    user.private("key", "secret")


def public_file(user: User) -> None:
    user.public("key.pub")


def signed_key(user: User) -> None:
    """A key that opens the server only with its certificate."""
    key = asyncssh.generate_private_key("ssh-ed25519")
    path = user.directory / "signed"
    key.write_private_key(str(path))
    key.write_public_key(f"{path}.pub")
    path.chmod(0o600)
    certificate = user.key.generate_user_certificate(key, "operator", principals=["root"])
    certificate.write_certificate(f"{path}-cert.pub")


def tell_known_hosts(user: User) -> None:
    """A program that knows the server by name and port only."""
    user.known("told")
    script = f"[ $1 != [127.0.0.1]:{user.server.port} ] || cat {user.directory}/told"
    (user.directory / "tell").write_text(script)


CASES: dict[str, tuple[Any, ...]] = {
    # The lines for the host, and what the user has.
    "a key file that is not there, the key in the agent": ("IdentityFile {dir}/missing", in_agent),
    "the public half alone, the key in the agent": (
        "IdentityFile {dir}/key.pub\n IdentitiesOnly yes",
        last_in_agent,
        public_file,
    ),
    "the name of a key of which only the public half is there": (
        "IdentityFile {dir}/key\n IdentitiesOnly yes",
        last_in_agent,
        public_file,
    ),
    "eight keys in the agent, of which the configuration names the last": (
        "IdentityFile {dir}/key",
        last_in_agent,
        key_file,
    ),
    "an encrypted key that is in the agent": (
        "IdentityFile {dir}/key\n IdentitiesOnly yes",
        last_in_agent,
        encrypted_key_file,
    ),
    "an agent of its own": ("IdentityAgent {dir}/agent", in_agent),
    "no agent": ("IdentityAgent none\n IdentityFile {dir}/key", key_file),
    "comments, units and equals signs": (
        "IdentityFile {dir}/key   # of the cluster\n ConnectTimeout 5s\n ServerAliveInterval=1m",
        key_file,
    ),
    "a Latin-1 letter": (
        " # f\N{LATIN SMALL LETTER U WITH DIAERESIS}r\n IdentityFile {dir}/key",
        key_file,
    ),
    "a path with a blank, and one with tokens": (
        'IdentityFile "{dir}/my key"\n IdentityFile {dir}/%r-%p',
        lambda user: user.private("my key"),
    ),
    "tokens in the name of a key": (
        "IdentityFile {dir}/%r-%p-%n",
        lambda user: user.private(f"root-{user.server.port}-alpha"),
    ),
    "a variable in the name of a key": ("IdentityFile ${{HOME}}/key", key_file),
    "Match exec": ('Match exec "test $(id -u) = 0"\n IdentityFile {dir}/key', key_file),
    "Match final": ("Match final host 127.0.0.1\n IdentityFile {dir}/key", key_file),
    "known hosts named after the host": (
        "IdentityFile {dir}/key\n UserKnownHostsFile {dir}/known.d/%h",
        key_file,
        lambda user: user.known("known.d/127.0.0.1"),
    ),
    "known hosts in a path with a blank": (
        'IdentityFile {dir}/key\n UserKnownHostsFile {dir}/none "{dir}/my hosts/known"',
        key_file,
        lambda user: user.known("my hosts/known"),
    ),
    "known hosts with a comment in Latin-1": (
        "IdentityFile {dir}/key\n UserKnownHostsFile {dir}/latin",
        key_file,
        lambda user: user.known("latin", comment=b"B\xfcro"),
    ),
    "only the system's known hosts": (
        "IdentityFile {dir}/key\n UserKnownHostsFile none\n GlobalKnownHostsFile {dir}/known",
        key_file,
    ),
    "known hosts told by a command": (
        "IdentityFile {dir}/key\n UserKnownHostsFile {dir}/none\n"
        " KnownHostsCommand /bin/sh {dir}/tell %H",
        key_file,
        tell_known_hosts,
    ),
    "an alias for the host key": (
        "IdentityFile {dir}/key\n HostKeyAlias cluster  # all nodes\n UserKnownHostsFile {dir}/a",
        key_file,
        lambda user: user.known("a", "cluster"),
    ),
    "algorithms of which asyncssh knows some": (
        "IdentityFile {dir}/key\n Ciphers aes256-ctr\n MACs umac-128@openssh.com,hmac-sha2-256\n"
        " KexAlgorithms sntrup761x25519-sha512@openssh.com,curve25519-sha256",
        key_file,
    ),
    "a ProxyCommand that needs a shell and talks on stderr": (
        'IdentityFile {dir}/key\n ProxyCommand ssh -v -F {dir}/config -W "$(echo %h)":%p jump',
        key_file,
    ),
    "a jump host": ("IdentityFile {dir}/key\n ProxyJump jump", key_file),
    "an address to begin at": (
        "IdentityFile {dir}/key\n BindAddress 127.0.0.1\n AddressFamily inet",
        key_file,
    ),
    "a certificate beside its key": ("IdentityFile {dir}/signed", signed_key),
    "a certificate for a key in the agent": (
        "CertificateFile {dir}/signed-cert.pub\n IdentityFile {dir}/signed.pub",
        signed_key,
        lambda user: user.only_in_agent("signed"),
    ),
}


@pytest.mark.parametrize("case", CASES)
async def test_where_ssh_connects_vmferry_connects(
    case: str, user: User, site: Site, connect: Connect
) -> None:
    lines, *steps = CASES[case]
    for step in steps:
        step(user)
    text = (
        f"Host alpha jump\n HostName 127.0.0.1\n User root\n Port {user.server.port}\n"
        f"Host jump\n IdentityFile {{dir}}/key\n"
        f"Host alpha\n {lines}\n"
        f"Match all\n UserKnownHostsFile {{dir}}/known\n"
    )
    site.config.write_bytes(text.format(dir=user.directory).encode("latin1"))
    ssh = await asyncio.create_subprocess_exec(
        *("ssh", "-F", str(site.config), "-o", "BatchMode=yes", "alpha", "echo in"),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        env={**os.environ, "HOME": str(user.directory)},
    )
    async with asyncio.timeout(PATIENCE_S):
        assert (await ssh.communicate())[0] == b"in\n"
    host = await connect("alpha").first_reachable()
    assert (await host.run(["echo", "in"])).stdout == b"in\n"


async def test_too_many_keys_are_said_with_the_fix(
    user: User, site: Site, connect: Connect
) -> None:
    user.into_agent(others=7)
    site.config.write_text(
        f"Host alpha\n HostName 127.0.0.1\n User root\n Port {user.server.port}\n"
        f" UserKnownHostsFile {user.directory}/known\n IdentityFile none\n"
    )
    with pytest.raises(LoginRefused, match=r"MaxAuthTries.*IdentityFile"):
        await connect("alpha").first_reachable()


async def test_the_systems_configuration_counts(user: User, unused_tcp_port: int) -> None:
    """Aliases, jump hosts and known hosts that a company gives to all."""
    user.private("key")
    (user.directory / "system").write_text(
        f"Host corporate\n HostName 127.0.0.1\n Port {user.server.port}\n User root\n"
        f" IdentityFile {user.directory}/key\n GlobalKnownHostsFile {user.directory}/known\n"
    )
    mount = f"mount --bind {user.directory}/system /etc/ssh/ssh_config"
    process = await asyncio.create_subprocess_exec(
        *("unshare", "--mount", "sh", "-c", f'{mount} && exec "$@"', "sh"),
        *(sys.executable, "-m", "tui.cli", "status", "corporate"),
        env={**os.environ, "PYTHONPATH": ":".join(sys.path)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    output, _ = await process.communicate()
    assert b"Pacemaker" in output, output.decode()  # that is not there, but the host was asked
