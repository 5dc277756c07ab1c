"""An operator's machine: a Debian release with a few packages."""

import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from lab import cache, releases, seed
from lab.network import outside_the_lab
from lab.system import LabError, call, write
from support.paths import ROOT

USER, HOME = "op", "/home/op"

ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8"}

ENTER = """
set -e
root=$1 directory=$2
shift 2
mkdir -p "$directory/upper" "$directory/work" "$directory/root"
mount -t overlay operator -o "lowerdir=$root,upperdir=$directory/upper,workdir=$directory/work" \\
    "$directory/root"
mount --rbind /dev "$directory/root/dev"
mount --rbind /proc "$directory/root/proc"
exec chroot "$directory/root" "$@"
"""
"""Each command sees the file system in a mount namespace of its own: nothing is left mounted."""


class Machine:
    """One command at a time: they share the upper layer in `directory`."""

    def __init__(self, release: str, directory: Path, packages: Sequence[str]) -> None:
        self.release = release
        self._directory = directory
        self._root = releases.kept(release, packages)
        for name in ("/etc/resolv.conf", "/etc/ssl/certs/ca-certificates.crt"):
            write(self.path(name), Path(name).read_text())
        self.as_root("useradd", "--create-home", "--shell", "/bin/bash", USER)

    def as_root(self, *words: object) -> None:
        call(*self._enter(*words))

    def trust(self, lab) -> None:
        """Put the lab's nodes into the operator's SSH configuration."""
        config = seed.ssh_config(lab.nodes, f"{HOME}/.ssh/known_hosts")
        self.give(".ssh/config", config.replace(str(cache.key("operator")), "~/.ssh/id_ed25519"))
        self.give(".ssh/known_hosts", lab.known_hosts.read_text())
        self.give(".ssh/id_ed25519", lab.identity.read_text())

    def path(self, name: str) -> Path:
        """Where a file is written for the machine; between two commands."""
        return self._directory / "upper" / name.lstrip("/")

    def command(self, *words: object) -> list[str]:
        """The words that run a command as the operator, at home."""
        shell = 'cd; export PATH="$HOME/.local/bin:$PATH"; exec "$@"'
        login = ("setpriv", f"--reuid={USER}", f"--regid={USER}", "--init-groups", "env")
        return self._enter(*login, f"HOME={HOME}", "bash", "-c", shell, "bash", *words)

    def run(self, *words: object, **environment: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            self.command(*words),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            env={**ENVIRONMENT, **environment},
        )

    def install(self, *words: object) -> None:
        """`pipx install`, from where this machine's pip has packages."""
        done = self.run("pipx", "install", *words, **_pip_settings())
        if done.returncode:
            raise LabError(f"pipx install {words}: {done.stdout}{done.stderr}")

    def give(self, name: str, text: str) -> None:
        """A file in the operator's home directory, which nobody else reads."""
        path = self.path(f"{HOME}/{name}")
        write(path, text, 0o600)
        number = self.path(HOME).stat().st_uid
        for each in (path, path.parent):
            os.chown(each, number, number)

    def _enter(self, *words: object) -> list[str]:
        script = ("unshare", "--mount", "sh", "-c", ENTER, "sh", self._root, self._directory)
        return [str(word) for word in (*script, *words)]


def in_new_machine(
    release: str, directory: Path, packages: Sequence[str], install: Callable[[Machine], None]
) -> Iterator[Machine]:
    """For a fixture. `install` runs outside the lab's network."""
    call("mount", "-t", "tmpfs", "-o", "mode=755,size=4g", "vmferry-machine", directory)
    try:
        machine = outside_the_lab(Machine, release, directory, packages)
        outside_the_lab(install, machine)
        yield machine
    finally:
        call("umount", "--lazy", directory)


def packages_of_the_readme() -> list[str]:
    found = re.search(r"^apt-get install (.*?) *(#.*)?$", (ROOT / "README.md").read_text(), re.M)
    assert found, "the README says which packages to install"
    return found[1].split()


def _pip_settings() -> dict[str, str]:
    """This machine's index, and the way there, as pip's environment variables."""
    listed = call(sys.executable, "-m", "pip", "config", "list", environment=dict(os.environ))
    settings = dict(re.findall(r"^[^=]*\.([a-z-]+)='(.*)'$", listed, re.M))
    wanted = ("index-url", "trusted-host", "proxy", "cert", "timeout")
    proxies = {name: text for name, text in os.environ.items() if name.lower().endswith("_proxy")}
    return proxies | {
        f"PIP_{name.upper().replace('-', '_')}": settings[name]
        for name in wanted
        if name in settings
    }
