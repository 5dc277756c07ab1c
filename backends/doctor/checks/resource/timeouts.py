"""Whether the timeouts of a live migration leave enough time to copy the guest's memory.

The timeouts that count are those of the operations, or of op_defaults. Those in the agent's
metadata are only advice, and Pacemaker's default is 20 s. If a migration fails or takes longer,
Pacemaker "recovers" the VM: it stops the guest on both nodes and starts it again.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cache, partial

from backends.analysis.moves.verdict import DEFAULT_TIMEOUT_S
from backends.doctor.check import Check
from backends.doctor.checks.resource.fixes import set_operation
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import memory_bytes
from backends.doctor.resources import Resource
from backends.doctor.uris import routes, suffix_of, target_name, with_suffix
from backends.model.cluster import VM
from backends.model.findings import Code, Finding, MigrationPath, Probe, State, Topic
from backends.model.impact import MIGRATION_FAILS, MIGRATION_RISKY, MIGRATION_UNKNOWN
from backends.pacemaker.config.options import timeout_s
from backends.pacemaker.dates import parse_duration
from backends.pacemaker.xml import number

MiB = 1 << 20
GiB = 1 << 30
_ROOM = 2.0
"""A factor for the time: a running guest changes its memory, so parts are copied more than once."""
_ROUND_S = 30


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    names = {
        target_name(route, other) for other in context.others(node) for route, _ in routes(context)
    }
    if names:
        yield link_probe(names)


def link_probe(names: Iterable[str]) -> Probe:
    """Asks for the speed of the links to these hosts."""
    return Probe("link speeds", _LINKS.format(names=shlex.join(sorted(names))))


_LINKS = r"""
find_fastest() {{
  speed=$(cat "/sys/class/net/$1/speed" 2>/dev/null)
  if [ "${{speed:-0}}" -gt 0 ]; then
    [ "$speed" -le "${{fastest:-0}}" ] || fastest=$speed
    return
  fi
  for below in "/sys/class/net/$1"/lower_*; do
    [ -e "$below" ] && [ ! -e "$below/tun_flags" ] && find_fastest "${{below##*/lower_}}"
  done
}}
for name in {names}; do
  address=$(getent ahosts "$name")
  route=$(ip -o route get "${{address%% *}}" 2>/dev/null)
  link=${{route#* dev }} fastest=''
  [ "$link" = "$route" ] || find_fastest "${{link%% *}}"
  printf '%s %s\n' "$name" "$fastest"
done
"""


def link_bytes_per_s(text: str) -> dict[str, int]:
    """Parse the output of the probe, by name of the target. Links without a speed (−1) are left
    out.

    A bridge has the speed of the fastest link below it, not counting guests' interfaces, because
    older kernels report no speed for bridges.
    """
    found: dict[str, int] = {}
    for line in text.splitlines():
        name, _, said = line.partition(" ")
        speed = number(said)
        if speed is not None and speed > 0:
            found[name] = speed * 1_000_000 // 8
    return found


def judge(context: CheckContext) -> Iterator[Finding]:
    speeds = cache(partial(_speeds, context))  # many VMs use the same links
    for vm, resource in context.vms:
        if resource.allow_migrate is not False:
            yield _judge_migrate_to(context, vm, resource, speeds)
            yield from _judge_migrate_from(vm, resource)


def _judge_migrate_to(
    context: CheckContext, vm: VM, resource: Resource, speeds_from: _Speeds
) -> Finding:
    check = "timeout of migrate_to"
    operation = resource.operations.get("migrate_to", {})
    limit_s = timeout_s(operation)
    if limit_s is None:
        return Finding(
            Topic.RESOURCE,
            check,
            State.UNKNOWN,
            f"it {_BY_RULE}",
            vm=vm.id,
            impact=MIGRATION_UNKNOWN,
        )
    given = parse_duration(operation.get("timeout"))
    told = f"{limit_s:.0f} s" + ("" if given else " (Pacemaker's default, since none is set)")
    if vm.node is None or (vm.id in context.barred and not context.targets(vm.id)):
        why = "its node is not known" if context.cluster.limitation else "it is not running"
        seen = f"{told}; {'it has no node to go to' if vm.node else why}"
        return Finding(Topic.RESOURCE, check, State.NOT_USED, seen, vm=vm.id)
    speeds = speeds_from(vm.node, _limit_bytes_per_s(resource), suffix_of(resource))
    if vm.id in context.barred:
        speeds = {node: speeds[node] for node in context.targets(vm.id) if node in speeds}
    size = memory_bytes(context, vm)
    if size is None or not speeds:
        missing = "the size of its RAM" if size is None else "the speed of the link"
        seen = f"{told}; {missing} is not known"
        return Finding(
            Topic.RESOURCE, check, State.UNKNOWN, seen, vm=vm.id, impact=MIGRATION_UNKNOWN
        )
    speed = min(speeds.values())
    needed_s = size / speed
    seen = f"{told}; {size / GiB:.1f} GiB at {speed / MiB:.0f} MiB/s takes {_duration(needed_s)}"
    if needed_s * _ROOM <= limit_s:
        return Finding(Topic.RESOURCE, check, State.OK, seen, vm=vm.id)
    wrong = needed_s > limit_s
    better_s = max(_ROUND_S * (int(needed_s * 2 * _ROOM) // _ROUND_S + 1), 120)
    return Finding(
        Topic.RESOURCE,
        check,
        State.WRONG if wrong else State.WARNING,
        seen,
        "when the timeout expires, Pacemaker stops the guest and starts it again"
        if wrong
        else "a guest that keeps dirtying its memory may not arrive in time, and is then rebooted",
        vm=vm.id,
        fixes=set_operation(resource, "migrate_to", timeout=f"{better_s}s"),
        impact=MIGRATION_FAILS if wrong else MIGRATION_RISKY,
        paths=tuple(
            MigrationPath(target=node) for node, each in speeds.items() if size / each > limit_s
        ),
    )


def _duration(needed_s: float) -> str:
    return f"at least {needed_s:.0f} s" if needed_s >= 1 else "less than 1 s"


_Speeds = Callable[[str, int, str], Mapping[str, int]]


def _speeds(context: CheckContext, home: str, limit: int, suffix: str) -> Mapping[str, int]:
    """Bytes per second to each other node: the lower of the VM's own limit and the speed of the
    link. Targets for which neither is known are left out."""
    found: dict[str, int] = {}
    for source in [home] if home in context.nodes else context.nodes:
        links = _links(context).get(source, {})
        for target in context.others(source):
            known = (limit, links.get(with_suffix(target, suffix)), found.get(target))
            if any(known):
                found[target] = min(filter(None, known))
    return found


@cached_per_context
def _links(context: CheckContext) -> Mapping[str, Mapping[str, int]]:
    """The speed of each node's links in bytes per second, by name of the target."""
    return {
        node: link_bytes_per_s(context.output(node, "link speeds").stdout) for node in context.nodes
    }


_BANDWIDTH = re.compile(r"--bandwidth[ =](\d{1,9})(?!\S)")


def _limit_bytes_per_s(resource: Resource) -> int:
    """The lower of the agent's `migration_speed` and virsh's `--bandwidth`; 0 if neither is set."""
    option = _BANDWIDTH.search(resource.parameters.get("migrate_options", ""))
    said = (resource.parameters.get("migration_speed"), option[1] if option is not None else None)
    return min(filter(None, map(number, said)), default=0) * MiB


def _judge_migrate_from(vm: VM, resource: Resource) -> Iterator[Finding]:
    operation, check = resource.operations.get("migrate_from", {}), "timeout of migrate_from"
    limit_s = timeout_s(operation)
    if limit_s is None:
        yield Finding(
            Topic.RESOURCE,
            check,
            State.UNKNOWN,
            f"it {_BY_RULE}",
            vm=vm.id,
            impact=MIGRATION_UNKNOWN,
        )
    elif limit_s <= DEFAULT_TIMEOUT_S:
        given = parse_duration(operation.get("timeout"))
        told = f"{given:.0f} s" if given else "none is set: Pacemaker's default of 20 s"
        scripted = resource.parameters.get("monitor_scripts")
        awaited = " and its monitor_scripts succeed" if scripted else ""
        yield Finding(
            Topic.RESOURCE,
            check,
            State.WARNING,
            told,
            f"unless the guest runs on the target{awaited} within that time, it is rebooted",
            vm=vm.id,
            fixes=set_operation(resource, "migrate_from", timeout="60s"),
            code=Code.ARRIVAL_TIMEOUT,
            impact=MIGRATION_RISKY,
        )


_BY_RULE = "depends on a rule that only Pacemaker can evaluate"


CHECK = Check(
    Topic.RESOURCE,
    "timeout of migrate_to",
    judge,
    probes,
    in_plan=("timeout of migrate_to", "timeout of migrate_from"),
    code=Code.MIGRATION_TIMEOUT,
    unanswered=MIGRATION_UNKNOWN,
)
