"""A file system that Pacemaker mounts on one node at a time must not be mounted by fstab too."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator

from backends.doctor.check import Check
from backends.doctor.checks.storage.disks import managed_mounts
from backends.doctor.checks.storage.filesystem_types import CLUSTERED
from backends.doctor.context import CheckContext
from backends.doctor.probes import unanswered
from backends.model.findings import Finding, Fix, Probe, Report, State, Topic
from backends.model.impact import AT_RISK, NOW_UNKNOWN

_CHECK = "fstab"
_FIND = "findmnt --fstab -n -O nonoauto -o SOURCE,TARGET"
"""It also finds a device under its other names. It exits with 1 if there is no such entry."""
_KERNEL_NAME = re.compile(r"/dev/(?!drbd)[^/]+")
"""Such as /dev/sdb1, which may be a different disk on each node."""


def _list_devices(context: CheckContext, node: str) -> Iterator[tuple[str, str | None, str]]:
    """Yield resource, mount point and device of what only one node may mount. Where the resource
    can never run, its mount point and a kernel's name for its device may mean another disk."""
    configuration = context.configuration
    for path, each in managed_mounts(context).items():
        device = re.sub(r"^(-U|--uuid) *", "UUID=", each.parameters.get("device", ""))
        device = re.sub(r"^(-L|--label) *", "LABEL=", device)
        is_device = re.match(r"/dev/|[A-Z]+=", device)
        if is_device and each.on_one_node and each.parameters.get("fstype") not in CLUSTERED:
            needed = (each.id, *configuration.dependencies.colocated_with(each.id))
            if not any(node in configuration.barred.get(name, ()) for name in needed):
                yield each.id, path, device
            elif not _KERNEL_NAME.fullmatch(device):
                yield each.id, None, device


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    for name, path, device in _list_devices(context, node):
        script = f"{_FIND} -S {shlex.quote(device)}"
        script += f" || {_FIND} -M {shlex.quote(path)}" if path else ""
        yield Probe(f"{_CHECK} {name}", script, needs=("findmnt",))


def judge(context: CheckContext) -> Iterator[Finding]:
    for node in filter(context.answered, context.nodes):
        for name, _, device in _list_devices(context, node):
            output = context.output(node, f"{_CHECK} {name}")
            if output.ok and output.lines:
                entry = " on ".join(output.lines[0].split(maxsplit=1))
                is_drbd = device.startswith("/dev/drbd")  # It refuses a second mount.
                yield Finding(
                    Topic.STORAGE,
                    _CHECK,
                    State.WARNING if is_drbd else State.WRONG,
                    f"/etc/fstab mounts {entry} at boot, but Pacemaker manages that as {name}",
                    "if a node mounts it while another has it in use, its data can be destroyed",
                    node,
                    fixes=(Fix(("# add the option noauto to that line of /etc/fstab",)),),
                    impact=AT_RISK,
                    at_boot=is_drbd,
                )
            elif output.exit_status not in (0, 1) or output.stderr:
                what = f"/etc/fstab was not searched for the file system of {name}"
                yield unanswered(Topic.STORAGE, _CHECK, node, what, output, NOW_UNKNOWN)


def find_objections(node: str, report: Report) -> Iterator[str]:
    """Yield why a node must not boot. Of DRBD, a plan only warns."""
    for each in report.findings:
        if (each.check, each.node, each.state) == (_CHECK, node, State.WRONG):
            yield f"on {node}, {each.seen}; add noauto to that line, or its data can be destroyed"


CHECK = Check(Topic.STORAGE, _CHECK, judge, probes, on_every_node=(_CHECK,), unanswered=NOW_UNKNOWN)
