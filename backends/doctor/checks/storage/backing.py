"""Storage: copies of a backing file on the nodes must be identical. Only their sizes are compared.

QEMU opens whatever has its name. Images are too large to be read.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence

from backends.doctor.checks.storage.paths import PathInfo, Sharing, sharing
from backends.doctor.context import CheckContext
from backends.domain.model import Disk
from backends.model.cluster import VM
from backends.model.findings import Code, Doubt, Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import DATA_UNKNOWN, Effect, Impact, Start
from backends.model.loss import Loss, LossKind
from backends.model.replace import replace

SIZES = "storage backing files"


def probe(paths: Sequence[str]) -> Probe:
    return Probe.of(SIZES, "stat", "-L", "-c", "%s %n", "--", *paths)


def judge(
    context: CheckContext,
    vm: VM,
    disk: Disk,
    places: Mapping[str, PathInfo],
    same_groups: frozenset[str],
) -> Iterator[Finding]:
    """Compare a backing file with its namesakes. `places`: by node, where it exists."""
    home = vm.node or ""
    for node in (each for each in places if each != home):
        ends = {each: places[each] for each in (home, node)}
        how, evidence = sharing(ends, same_groups)
        if how is Sharing.SHARED:
            continue
        doubt = Finding(
            Topic.STORAGE,
            "disks",
            State.UNKNOWN,
            f"{disk.target}: {disk.path} is {evidence}",
            "on a backing file with other content, the guest's disk is corrupt",
            node,
            vm.id,
            (Fix((f"sha256sum {shlex.quote(places[node].path)}    # compare with {home}",)),),
            impact=DATA_UNKNOWN,
            paths=(MigrationPath(target=node),),
            doubt=Doubt.CANNOT_JUDGE,
            file=disk.path,
        )
        own, other = (_read_size(context, each, place) for each, place in ends.items())
        if places[node].is_block:
            yield doubt
        elif own and other and own != other:
            seen = f"{disk.target}: {disk.path} has {other} bytes, but {own} on {home}"
            impact = Impact(
                Effect.HARMS, Start.WRONG_DATA, lost=Loss(LossKind.DISK_DATA, disk.target)
            )
            yield replace(
                doubt, state=State.WRONG, seen=seen, impact=impact, code=Code.DISK_DIFFERS
            )


def _read_size(context: CheckContext, node: str, place: PathInfo) -> str | None:
    return context.parse_once(_parse, context.output(node, SIZES).stdout).get(place.path)


def _parse(text: str) -> dict[str, str]:
    return {path: size for size, path in re.findall(r"^(\d+) (.+)$", text, re.MULTILINE)}
