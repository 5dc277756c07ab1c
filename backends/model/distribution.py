"""The distributions, and their names for the packages, units and files that advice mentions.

A distribution of `None` is not known. The advice then covers all of them.
"""

from __future__ import annotations

from enum import Enum

from msgspec import Struct

from backends.model.findings import Family, Fix


class Distribution(Enum):
    """Each stands for its derivatives too, such as Rocky Linux for RHEL."""

    DEBIAN = "Debian"
    UBUNTU = "Ubuntu"
    RHEL = "RHEL"
    FEDORA = "Fedora"
    SUSE = "SUSE"

    @property
    def family(self) -> Family:
        return next(family for family, members in _MEMBERS.items() if self in members)


_MEMBERS = {
    Family.DEBIAN: (Distribution.DEBIAN, Distribution.UBUNTU),
    Family.RHEL: (Distribution.RHEL, Distribution.FEDORA),
    Family.SUSE: (Distribution.SUSE,),
}
_IDS = {
    Distribution.UBUNTU: {"ubuntu"},
    Distribution.DEBIAN: {"debian"},
    Distribution.RHEL: {"rhel", "centos", "rocky", "almalinux", "ol"},
    Distribution.FEDORA: {"fedora"},
    Distribution.SUSE: {"suse", "sles", "opensuse", "opensuse-leap", "opensuse-tumbleweed"},
}
"""A derivative comes before its origin, which it names in ID_LIKE."""


class Names(Struct, frozen=True):
    """What each distribution calls one thing. Ubuntu defaults to Debian, and Fedora to RHEL."""

    debian: str
    rhel: str
    suse: str
    ubuntu: str | None = None
    fedora: str | None = None

    def on(self, distribution: Distribution) -> str:
        return {
            Distribution.DEBIAN: self.debian,
            Distribution.UBUNTU: self.ubuntu or self.debian,
            Distribution.RHEL: self.rhel,
            Distribution.FEDORA: self.fedora or self.rhel,
            Distribution.SUSE: self.suse,
        }[distribution]

    def by_family(self) -> dict[Family, str]:
        return {family: self.on(members[0]) for family, members in _MEMBERS.items()}


class Package(Enum):
    LIBVIRT = Names(
        debian="libvirt-daemon-system libvirt-clients",
        rhel="libvirt-daemon-kvm libvirt-client",
        suse="libvirt-daemon-qemu libvirt-client",
    )
    LVMLOCKD = Names(debian="lvm2-lockd", rhel="lvm2-lockd", suse="lvm2-lockd")
    NETCAT = Names(debian="netcat-openbsd", rhel="nmap-ncat", suse="netcat-openbsd")
    PACEMAKER_TOOLS = Names(
        debian="pacemaker-cli-utils", rhel="pacemaker-cli", suse="pacemaker-cli"
    )
    QEMU_RBD = Names(
        debian="qemu-block-extra",
        rhel="qemu-kvm-block-rbd",
        fedora="qemu-block-rbd",
        suse="qemu-block-rbd",
    )
    QEMU_TOOLS = Names(debian="qemu-utils", rhel="qemu-img", suse="qemu-tools")
    VIRSH = Names(debian="libvirt-clients", rhel="libvirt-client", suse="libvirt-client")
    VIRTUAL_DOMAIN = Names(
        debian="resource-agents",
        ubuntu="resource-agents-extra",
        rhel="resource-agents",
        suse="resource-agents",
    )


CHRONY_UNIT = Names(debian="chrony", rhel="chronyd", suse="chronyd")
ISCSI_LOGIN_UNIT = Names(debian="open-iscsi.service", rhel="iscsi.service", suse="iscsi.service")
SSH_UNIT = Names(debian="ssh", rhel="sshd", suse="sshd")
OPTIONS_FOLDER = Names(debian="/etc/default", rhel="/etc/sysconfig", suse="/etc/sysconfig")
"""Where units read the options of their daemons."""
_INSTALL = Names(debian="apt-get install", rhel="dnf install", suse="zypper install")


def parse_os_release(text: str) -> Distribution | None:
    """Return the distribution that an os-release(5) file describes."""
    words = set[str]()
    for line in text.splitlines():
        name, _, value = line.partition("=")
        if name in ("ID", "ID_LIKE"):
            words.update(value.strip("\"' ").split())
    return next((each for each, ids in _IDS.items() if words & ids), None)


def install_fixes(
    package: Package, distribution: Distribution | None, node: str | None = None
) -> tuple[Fix, ...]:
    """Return a fix for each family. `Report.fixes` picks that of the node."""
    names = package.value
    fixes = []
    for family, members in _MEMBERS.items():
        first, *others = (distribution,) if distribution in members else members
        line = _install_command(package, first)
        for other in others:
            if names.on(other) != names.on(first):
                line += f"    # on {other.value}: {names.on(other)}"
        fixes.append(Fix((line,), family=family, node=node))
    return tuple(fixes)


def advise_install(package: Package, distribution: Distribution | None) -> str:
    """Say how to install a package, as a part of a sentence."""
    if distribution is not None:
        return f"run `{_install_command(package, distribution)}`"
    users: dict[str, list[str]] = {}
    for each in Distribution:
        users.setdefault(package.value.on(each), []).append(each.value)
    choices = (f"{name} ({', '.join(where)})" for name, where in users.items())
    return f"install {' or '.join(choices)}"


def unit_fixes(action: str, unit: Names) -> tuple[Fix, ...]:
    """Return a `systemctl` command for each family."""
    return tuple(
        Fix((f"systemctl {action} {name}",), family=family)
        for family, name in unit.by_family().items()
    )


def _install_command(package: Package, distribution: Distribution) -> str:
    return f"{_INSTALL.on(distribution)} {package.value.on(distribution)}"
