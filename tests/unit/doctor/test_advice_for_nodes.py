"""Advice names the node's own packages, and uses its cluster shell."""

from __future__ import annotations

import pytest

from backends.doctor.check import Check
from backends.doctor.examine import judge
from backends.doctor.probes import SHELLS
from backends.doctor.text import fix_lines
from backends.model.cluster_shell import ClusterShell, in_shell
from backends.model.commands import (
    constraint_commands,
    history_commands,
    op_commands,
    resource_commands,
)
from backends.model.distribution import Package, advise_install, install_fixes
from backends.model.findings import NO_ANSWER, Finding, Fix, State, Topic
from backends.model.impact import HARMLESS
from backends.model.replace import replace
from support.doctor.cases import make, resource

ALLOW = resource_commands.set_meta("web1", "allow-migrate", "true")


def report_of(context, fixes, nodes=("alpha",)):
    finding = Finding(Topic.RESOURCE, "any", State.WARNING, "seen", fixes=fixes, impact=HARMLESS)
    findings = [replace(finding, node=node) for node in nodes]
    return judge(context, [Check(Topic.RESOURCE, "any", lambda _: findings)])


def printed(report):
    return [str(line) for line in fix_lines(report, report.findings)]


@pytest.mark.parametrize(
    ("release", "package", "line"),
    [
        ("ID=debian", Package.VIRTUAL_DOMAIN, "apt-get install resource-agents"),
        (
            "ID=ubuntu\nID_LIKE=debian",
            Package.VIRTUAL_DOMAIN,
            "apt-get install resource-agents-extra",
        ),
        ('ID="ol"\nID_LIKE="fedora"', Package.QEMU_RBD, "dnf install qemu-kvm-block-rbd"),
        ("ID=fedora", Package.QEMU_RBD, "dnf install qemu-block-rbd"),
        ('ID="sles_sap"\nID_LIKE="suse"', Package.QEMU_TOOLS, "zypper install qemu-tools"),
    ],
)
def test_known_distribution_gets_only_its_own_package(release, package, line):
    context = make({"*": {"os-release": release}})
    distribution = context.distribution("alpha")
    assert printed(report_of(context, install_fixes(package, distribution))) == [
        f"on alpha: {line}"
    ]
    assert advise_install(package, distribution) == f"run `{line}`"


def test_unknown_distribution_gets_the_packages_of_all():
    debian, rhel, suse = printed(report_of(make(), install_fixes(Package.VIRTUAL_DOMAIN, None)))
    assert debian.endswith("install resource-agents    # on Ubuntu: resource-agents-extra")
    assert "(RHEL, Fedora) dnf" in rhel and "(SUSE) zypper" in suse
    assert "resource-agents-extra (Ubuntu)" in advise_install(Package.VIRTUAL_DOMAIN, None)


def test_each_node_is_advised_in_its_own_shell():
    context = make({"alpha": {SHELLS.name: "/sbin/pcs\n"}, "bravo": {SHELLS.name: "/sbin/crm\n"}})
    assert printed(report_of(context, Fix.of(ALLOW), ("alpha", "bravo"))) == [
        "on alpha: pcs resource meta web1 allow-migrate=true",
        "on bravo: crm resource meta web1 set allow-migrate true",
    ]


def test_fix_for_any_node_uses_the_shell_of_the_queried_one_and_keeps_its_command():
    context = make()
    context = replace(context, cluster=replace(context.cluster, shell=ClusterShell.PCS))
    report = report_of(context, Fix.of(ALLOW), (None,))
    assert printed(report) == ["pcs resource meta web1 allow-migrate=true"]
    assert report.findings[0].fixes[0].command == ALLOW


@pytest.mark.parametrize("answer", [NO_ANSWER, "", "/sbin/pcs\n/sbin/crm\n"])
def test_unknown_shell_gives_pacemakers_tools_and_no_finding(answer):
    report = report_of(make({"*": {SHELLS.name: answer}}), Fix.of(ALLOW))
    assert printed(report) == [f"on alpha: {ALLOW}"]
    assert len(report.findings) == 1


def test_fence_device_is_enabled_with_pcs_stonith():
    device = resource("ipmi", agent="stonith:fence_ipmilan")
    context = make({"*": {SHELLS.name: "/sbin/pcs\n"}}, others=[device])
    report = report_of(context, Fix.of(resource_commands.delete_meta("ipmi", "target-role")))
    assert printed(report) == ["on alpha: pcs stonith enable ipmi"]


@pytest.mark.parametrize(
    ("shell", "command"),
    [
        (ClusterShell.PCS, op_commands.set_operation("web1", {"name": "stop", "timeout": "90s"})),
        (ClusterShell.PCS, resource_commands.set_maintenance("libvirtd")),
        (ClusterShell.PCS, resource_commands.set_parameter("web1", "CRM_shutdown_mode", "acpi")),
        (ClusterShell.PCS, resource_commands.set_parameter("web1", "migrate_options", "")),
        (ClusterShell.PCS, "crm_resource --clear --resource $VM"),
        (ClusterShell.CRM, constraint_commands.clear_move("web1", "alpha")),
        (ClusterShell.CRM, resource_commands.set_parameter("web1", "config", "/it's.xml")),
        (ClusterShell.CRM, history_commands.reprobe("web1", "alpha")),
    ],
)
def test_command_stays_if_the_shell_would_do_something_else(shell, command):
    assert in_shell(str(command), shell) == str(command)
