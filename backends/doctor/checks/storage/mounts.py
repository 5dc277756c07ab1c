"""Storage: network mounts that hang. `doctor/script.py` tests each one that a probe names."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator
from functools import partial

from backends.doctor.checks.guest import stored
from backends.doctor.checks.storage.disks import Storage, known_disks
from backends.doctor.checks.storage.kind import Question
from backends.doctor.checks.storage.paths import Mount
from backends.doctor.context import CheckContext
from backends.doctor.probes import DOMAINS
from backends.model.cluster import VM
from backends.model.findings import Code, Finding, Fix, Probe, ProbeResult, State, Topic
from backends.model.impact import DATA_UNKNOWN, Effect, Now
from backends.model.replace import replace
from backends.model.text import some_of

Advisor = Callable[[Mount], Fix]
_CHECK = "mount"
_HUNG = re.compile(r"^not asked, since (.+) \((\S+) from (\S+)\) hangs$", re.MULTILINE)
"""What `doctor/script.py` prints for a probe that it has skipped."""


def list_hung_mounts(result: ProbeResult) -> list[tuple[str, str, str]]:
    """Return the mount point, type and source of each mount for which a probe was skipped."""
    return _HUNG.findall(result.stderr) if result.is_skipped else []


def _advise_kernel_log(_mount: Mount) -> Fix:
    return Fix(("journalctl -k -p notice -n 20",))


def ask_about(types: Collection[str], advise: Advisor = _advise_kernel_log) -> Question:
    """Build the question whether the mounts of these types serve I/O."""
    return Question((_CHECK,), partial(_judge, types, advise), further_probes=_probe_stored_disks)


def _probe_stored_disks(context: CheckContext, node: str) -> Iterator[Probe]:
    """Name the disks of the config files if libvirt is silent, so that their mounts are tested."""
    if not context.output(node, DOMAINS).answered:
        guests = (vm for vm, _ in context.vms if vm.node == node)
        if paths := sorted({path for vm in guests for path in _list_paths(context, vm)}):
            yield Probe.of("storage stored disks", "true", *paths)


def _list_paths(context: CheckContext, vm: VM) -> list[str]:
    disks = known_disks(context).get(vm.id)
    if disks is None and (file := stored.identify(context, vm)):
        disks = file.disks
    return [disk.path for disk in disks or () if disk.path and disk.device != "cdrom"]


def _judge(
    types: Collection[str], advise: Advisor, context: CheckContext, _storage: Storage
) -> Iterator[Finding]:
    for node, facts in context.facts.items():
        hung = {mount for result in facts.outputs.values() for mount in list_hung_mounts(result)}
        for target, fstype, source in sorted(hung):
            if fstype in types:
                yield _report(context, node, Mount(source, fstype, target), advise)


def _report(context: CheckContext, node: str, mount: Mount, advise: Advisor) -> Finding:
    hung = Finding(
        Topic.STORAGE,
        _CHECK,
        State.UNKNOWN,
        f"{mount.target} ({mount.source}) hangs",
        "a guest that needs it cannot start or arrive there until it responds",
        node,
        fixes=(advise(mount),),
        impact=replace(DATA_UNKNOWN, now=Now.AT_RISK),
        code=Code.MOUNT_HUNG,
    )
    frozen = tuple(
        vm.id
        for vm, _ in context.vms
        if vm.node == node
        if any(path.startswith(f"{mount.target}/") for path in _list_paths(context, vm))
    )
    if not frozen:
        return hung
    return replace(
        hung,
        state=State.WRONG,
        seen=f"{hung.seen}, which freezes {some_of(frozen)}",
        why="guests continue when it responds again; a forced unmount would take their disks away",
        concerns=frozen,
        impact=replace(DATA_UNKNOWN, migration=Effect.SENDING_FAILS, now=Now.IMPAIRED),
    )
