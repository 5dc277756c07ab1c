"""What the later steps of each workflow need, and why a cluster may not provide it. Pure.

Some steps cannot be undone: once Pacemaker has deleted the history of a VM, it must probe to find
out where the guest runs. An option, a missing permission or a node that does not answer can prevent
that. So each workflow lists here what its steps need, and is refused before the first step if
something is missing. What a workflow needs only when something goes wrong becomes a warning in its
plan.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from enum import StrEnum

from msgspec import Struct

from backends.model.cluster import VM, Cluster, Node
from backends.model.cluster_shell import in_shell
from backends.model.commands import cib_commands, history_commands, node_commands
from backends.model.plan import Command
from backends.model.text import all_of

FIRST_WITH_XML = (2, 1)
"""The first release whose crm_simulate reports its prediction as XML (`--output-as`, 2.1.0)."""

_RELEASE = re.compile(r"(\d+)\.(\d+)(?:\.\d+)?")


class Workflow(StrEnum):
    """The workflows that rescue a guest."""

    ABORT = "abort"
    GUARD = "guard"
    RECOVER = "recover"
    END_COPY = "cut"
    """The abort of a VM that is already guarded. It only ends the copy, and the guard does the
    rest."""


class Need(StrEnum):
    MAINTENANCE = "the VM can be put into maintenance mode"
    PROBES = "Pacemaker can probe where the VM is running"
    JOB = "libvirt on the source can be told to abort the migration"
    """Only the node itself can tell: `backends.operations.supervising.rescue.jobs` asks it."""


_SAVES_GUEST = (Need.MAINTENANCE, Need.PROBES)

NEEDED: Mapping[Workflow, tuple[Need, ...]] = {
    Workflow.ABORT: (*_SAVES_GUEST, Need.JOB),
    Workflow.GUARD: _SAVES_GUEST,
    Workflow.RECOVER: _SAVES_GUEST,
    Workflow.END_COPY: (Need.JOB,),
}
"""A workflow is refused if one of these is missing."""


class Unmet(Struct, frozen=True):
    """A need that is not met: the option responsible, what would follow, and the fix."""

    option: str
    effect: str
    fix: str

    @property
    def reason(self) -> str:
        return f"{self.option}: {self.effect}"

    def __str__(self) -> str:
        return f"{self.option} ({self.effect}); {self.fix}"


def unmet(cluster: Cluster, vm: VM, workflow: Workflow) -> Iterator[Unmet]:
    """The needs of this workflow that the cluster's options do not meet, the first to fix first."""
    yield from _missing(cluster, vm, NEEDED[workflow])


def unprotected(cluster: Cluster, vm: VM) -> Unmet | None:
    """Why vmferry could not protect the guest if its migration went wrong; `None` if it could."""
    return next(_missing(cluster, vm, _SAVES_GUEST), None)


def _missing(cluster: Cluster, vm: VM, needs: tuple[Need, ...]) -> Iterator[Unmet]:
    if Need.MAINTENANCE in needs:
        yield from _maintenance(vm)
    if Need.PROBES in needs:
        yield from _probes(cluster, vm)


def _maintenance(vm: VM) -> Iterator[Unmet]:
    ids = vm.settings.maintenance_in_the_way
    if ids:
        remove = " and ".join(str(cib_commands.delete_nvpair(each)) for each in ids)
        yield Unmet(
            f"maintenance of {vm.id} is set in several places or under a rule ({', '.join(ids)})",
            "vmferry cannot reliably switch it on",
            f"remove it there first: {remove}",
        )


def _probes(cluster: Cluster, vm: VM) -> Iterator[Unmet]:
    forgets = (
        f"once its history is cleared, Pacemaker would consider {vm.id} stopped and start it a "
        "second time"
    )
    if cluster.startup_probes is not True:
        said = "false" if cluster.startup_probes is False else "unknown, because a rule sets it"
        enable = in_shell(
            str(cib_commands.set_option("enable-startup-probes", "true")), cluster.shell
        )
        is_migrating = cluster.migration(vm.id) is not None
        first = "wait until the migration has ended, then" if is_migrating else "first"
        yield Unmet(
            f"enable-startup-probes is {said}",
            forgets,
            f"{first} switch it on: {enable}",
        )
    migration = cluster.migration(vm.id)
    ends = {migration.source, migration.target} if migration is not None else set()
    ends |= {op.target for op in vm.history if op.task == "migrate_to"} | {*vm.nodes}
    if silent := sorted(ends.intersection(vm.settings.unprobed_nodes), key=str):
        yield Unmet(
            (
                f"resource-discovery prevents Pacemaker from probing {vm.id} on "
                f"{all_of(map(str, silent))}"
            ),
            forgets,
            f"remove resource-discovery from the location constraints of {vm.id} first",
        )


def standby_unset(node: Node) -> Unmet | None:
    """Why no command can put a node into standby; `None` if one can."""
    if node.standby_off_until_reboot:
        repeat = node_commands.repeat_standby_until_reboot(node.name, on=False)
        return Unmet(
            f"standby of {node.name} is off until its next reboot",
            "that would override the standby at the end of an evacuation",
            f"remove it first: {repeat} && {node_commands.delete_standby(node.name)}",
        )
    return _standby_unchangeable(node)


def _standby_unchangeable(node: Node) -> Unmet | None:
    if not node.standby_in_the_way:
        return None
    remove = " and ".join(str(cib_commands.delete_nvpair(each)) for each in node.standby_in_the_way)
    return Unmet(
        f"standby of {node.name} is set in several places or under a rule "
        f"({', '.join(node.standby_in_the_way)})",
        "vmferry cannot reliably change it",
        f"remove it there first: {remove}",
    )


def standby_unended(cluster: Cluster, node: Node) -> Unmet | None:
    """Why no command can end the standby of a node; `None` if one can."""
    if not node.standby_on_fail:
        return None if node.standby_until_reboot else _standby_unchangeable(node)
    failed = dict.fromkeys(f.resource for f in cluster.failures if f.node == node.name)
    names = [name for name in failed if cluster.vm(name) is None] or ["RESOURCE"]
    cleanup = " and ".join(
        in_shell(str(history_commands.cleanup(name, node.name)), cluster.shell) for name in names
    )
    return Unmet(
        f"{node.name} is in standby because an operation with on-fail=standby failed there "
        f"({', '.join(failed) or 'see crm_mon'})",
        "no standby attribute keeps it there",
        f"fix the cause, then clean up the failure: {cleanup}",
    )


def ending_standby(node: Node) -> tuple[Command, ...]:
    """The commands that end a standby. No attribute is left behind."""
    delete = node_commands.delete_standby(node.name)
    if node.standby_until_reboot:
        return node_commands.repeat_standby_until_reboot(node.name, on=True), delete
    return (delete,)


def why_unsupported(cluster: Cluster) -> str | None:
    """Why this release cannot predict the effect of a change, so that nothing may be changed.

    `None` if it can, or if the cluster does not report its release. In that case the output of
    crm_simulate will show it. A report is simulated by the tools on this machine.
    """
    if cluster.report is not None:
        return None
    found = _RELEASE.match(cluster.pacemaker_version or "")
    if found is None or (int(found[1]), int(found[2])) >= FIRST_WITH_XML:
        return None
    needed = ".".join(map(str, FIRST_WITH_XML))
    return f"Pacemaker {found[0]} cannot simulate changes; {needed}.0 or newer is required"
