"""The Debian packages that a lab needs, installed where they are missing."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from lab.system import ENVIRONMENT, LabError, call, write

NODE = (
    "pacemaker",
    "pacemaker-cli-utils",
    "corosync",
    "crmsh",
    "resource-agents",
    "libvirt-daemon-system",
    "libvirt-daemon-driver-qemu",
    "libvirt-clients",
    "sanlock",
    "libvirt-sanlock",
    "lvm2",
    "qemu-system-x86",
    "qemu-utils",
    "ovmf",
    "swtpm",
    "swtpm-tools",
    "openssh-server",
    "openssh-client",
    "iproute2",
    "sudo",
)
"""What every node has, whatever it stands on: names that all releases know. From Debian 13 on
libvirt-sanlock holds nothing itself, and brings the plugin in which libvirt's half of it is."""
OF_A_ROOT = ("procps", "psmisc", "python3", "pcs")
"""What the root of another release needs besides."""
OF_THE_HOST = (
    "busybox-static",
    "corosync-qdevice",
    "corosync-qnetd",
    "debian-archive-keyring",
    "drbd-utils",
    "gcc",
    "iptables",
    "libc6-dev",
    "libpam-oath",
    "mmdebstrap",
    "pcs",
    "virtinst",
)
"""What this machine needs besides: for a quorum device, guests, one-time codes, other releases, a
colleague's commands, and LINBIT's agents."""

REACH = ("Acquire::http", "Acquire::https", "Acquire::ftp", "Acquire::Check-Date")
NO_RECOMMENDS = 'APT::Install-Recommends "false";'
APT_ENVIRONMENT = {**ENVIRONMENT, "DEBIAN_FRONTEND": "noninteractive"} | {
    name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")
}


def install(log: Path, names: Sequence[str] = (*NODE, *OF_THE_HOST)) -> None:
    """Install what is missing; what apt-get says goes to `log`."""
    wanted = missing(names)
    if not wanted:
        return
    with _no_daemons(), log.open("a") as output:
        for command in (["update"], ["install", "-y", "--no-install-recommends", *wanted]):
            done = subprocess.run(
                ["apt-get", *command],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                env=APT_ENVIRONMENT,
            )
            if done.returncode:
                raise LabError(f"apt-get {command[0]} failed, see {log}")


def missing(wanted: Sequence[str]) -> list[str]:
    """The packages that are not installed."""
    listed = call(
        "dpkg-query", "-W", "-f", "${db:Status-Abbrev} ${Package}\n", *wanted, check=False
    )
    installed = {line.split()[-1] for line in listed.splitlines() if line.startswith("ii")}
    return [package for package in wanted if package not in installed]


def mirror() -> str:
    """Where this machine's apt has Debian from. Raises LabError where it has it from nowhere."""
    listed = ("apt-get", "indextargets", "--format", "$(LABEL)|$(COMPONENT)|$(REPO_URI)")
    for attempt in ("as it is", "updated"):
        if attempt == "updated":
            call("apt-get", "update", "-qq", environment=APT_ENVIRONMENT)
        for line in call(*listed, "Created-By: Packages").splitlines():
            label, component, uri = line.split("|")
            if (label, component) == ("Debian", "main"):
                return uri
    raise LabError("this machine's apt has no source of Debian: other releases cannot be fetched")


def apt_options() -> str:
    """How this machine's apt reaches its sources, for an apt elsewhere; in the form of apt.conf.

    The signed list of a release that is never released may be out of date.
    """
    settings = call("apt-config", "dump", "--no-empty", '--format=%f "%v";%n', "Acquire")
    kept = [line for line in settings.splitlines() if line.startswith(REACH)]
    return "\n".join((*kept, 'Acquire::Check-Valid-Until "false";', NO_RECOMMENDS, ""))


@contextmanager
def _no_daemons() -> Iterator[None]:
    """Keep maintainer scripts from starting daemons on the host."""
    policy = Path("/usr/sbin/policy-rc.d")
    if policy.exists():
        yield
        return
    write(policy, "#!/bin/sh\nexit 101\n", 0o755)
    try:
        yield
    finally:
        policy.unlink()
