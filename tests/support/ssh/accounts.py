"""Three nodes behind one sshd that has its own /etc: an account with a password, PAM and sudo.

Pacemaker's tools print samples. The account exists only in the mount namespace of that sshd.
"""

import asyncio
import os
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path

from backends.clusters.ssh import HostPool, Login
from backends.clusters.ssh.credentials import Credentials
from backends.command_log import CommandLog
from lab.system import call, wait, write
from support.paths import ROOT
from support.waiting import PATIENCE_S

NODES = ("alpha", "bravo", "charlie")
PASSWORD = "s3cret 'wörd' $HOME \\n%s"
CODES = ("755224", "287082", "359152", "969429")
"""The first one-time codes of the key in RFC 4226, appendix D."""

PAM_PASSWORD = "auth required pam_unix.so nodelay"
PAM_CODE = "auth required pam_oath.so usersfile=/etc/oath window=5"
_PAM_REST = "\naccount required pam_permit.so\nsession required pam_permit.so\n"

_START = """
set -e
cd "$1"
mount -t tmpfs tmpfs /run
mkdir /run/sshd /run/work
cp -a etc /run/upper
mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work overlay /etc
useradd --no-log-init --no-create-home --home-dir "$1" --shell /bin/sh ferry
chpasswd --crypt-method SHA512
exec /usr/sbin/sshd -D -f "$1/sshd_config" -E "$1/sshd.log"
"""
_TOOLS = {
    "crm_mon": '[ "$1" = -1 ] || exec sleep 600\ncat "${0%/*}/crm_mon-before.xml"',
    "cibadmin": 'cat "${0%/*}/cib-before.xml"',
    "crm_node": '[ "$1" = --list ] || exec echo alpha\nprintf "1 %s member\\n" alpha bravo charlie',
}


class Accounts:
    def __init__(self, home: Path, port: int) -> None:
        self.home, self.port = home, port
        self.key, self.known_hosts = home / "id", home / "known_hosts"
        self.config = home / "config"
        self.environment = {"HOME": str(home), "PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT)}
        self.server: subprocess.Popen | None = None
        for key in (self.key, home / "host"):
            call("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
        self.trust(home / "host.pub")
        self.configure()
        for name, script in _TOOLS.items():
            write(home / "bin" / name, f"#!/bin/sh\n{script}\n", 0o755)
        for name in ("crm_mon-before.xml", "cib-before.xml"):
            shutil.copy(ROOT / "tests/samples" / name, home / "bin")

    def trust(self, public_key: Path) -> None:
        self.known_hosts.write_text(f"{','.join(NODES)} {public_key.read_text()}")

    def configure(self, *lines: str) -> None:
        """Write the client's configuration, with these lines first."""
        aliases = "".join(f"Host {node}\nHostKeyAlias {node}\n" for node in NODES)
        self.config.write_text(
            "\n".join(lines) + f"\n{aliases}Host *\nHostName 127.0.0.1\nPort {self.port}\n"
            f"User ferry\nIdentityFile {self.key}\nUserKnownHostsFile {self.known_hosts}\n"
        )

    def serve(
        self,
        methods: str = "publickey",
        pam: str = PAM_PASSWORD,
        sudoers: str = "ferry ALL=(root) ALL",
    ) -> None:
        home, path = self.home, f"{self.home}/bin:/usr/bin:/bin"
        write(
            home / "sshd_config",
            f"ListenAddress 127.0.0.1:{self.port}\nHostKey {home}/host\nPidFile none\nUsePAM yes\n"
            f"AuthorizedKeysFile {self.key}.pub\nStrictModes no\nAllowUsers ferry\n"
            f"AuthenticationMethods {methods}\nSetEnv PATH={path}\n",
        )
        write(home / "etc/pam.d/sshd", pam + _PAM_REST)
        write(home / "etc/pam.d/sudo", PAM_PASSWORD + _PAM_REST)
        write(home / "etc/oath", f"HOTP ferry - {b'12345678901234567890'.hex()}\n", 0o600)
        defaults = f'timestamp_timeout=0, !fqdn, secure_path="{path}", logfile={home}/sudo.log'
        write(home / "etc/sudoers", f"Defaults {defaults}\n{sudoers}\n", 0o440)
        start = ("unshare", "--mount", "sh", "-c", _START, "sh", home)
        self.server = subprocess.Popen(start, stdin=subprocess.PIPE)
        with self.server.stdin as stdin:
            stdin.write(f"ferry:{PASSWORD}\n".encode())
        wait(lambda: self.count("Server listening"), PATIENCE_S, "sshd listens")

    def change_password(self) -> None:
        inside = ("nsenter", f"--target={self.server.pid}", "--mount")
        call(*inside, "chpasswd", "--crypt-method", "SHA512", stdin="ferry:another\n")

    def count(self, text: str, log: str = "sshd.log") -> int:
        return (self.home / log).read_text().count(text) if (self.home / log).exists() else 0

    def vmferry(self, *words: str) -> list[str]:
        options = ("--ssh-config", str(self.config), "--log", str(self.home / "vmferry.log"))
        return [sys.executable, "-m", "vmferry", *options, *words]


@contextmanager
def open_accounts() -> Iterator[Accounts]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with tempfile.TemporaryDirectory() as directory:  # pytest's own are closed to other users
        Path(directory).chmod(0o755)
        accounts = Accounts(Path(directory), port)
        try:
            yield accounts
        finally:
            if accounts.server is not None:
                accounts.server.terminate()
                accounts.server.wait()


@asynccontextmanager
async def pool_of(accounts, *answers, sudo=False):
    """Each answer must be asked for, and no other. `None` is never given."""
    remaining = list(answers)

    async def ask(_prompt):
        answer = remaining.pop(0)
        return await asyncio.Future() if answer is None else answer

    login = Login(ssh_config=accounts.config, sudo=sudo, credentials=Credentials(ask))
    pool = HostPool(["alpha"], login, CommandLog())
    try:
        yield pool
    finally:
        await pool.close()
    assert not remaining
