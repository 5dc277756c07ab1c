"""Ask both ends of a migration what decides whether its options are safe, and save time."""

from __future__ import annotations

import math
import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from weakref import WeakKeyDictionary

from backends.analysis.moves.compression import may_compress, without_compression
from backends.analysis.moves.estimate import fit_options
from backends.backend import Backend
from backends.model.cluster import VM, Cluster
from backends.model.emulator import (
    INSTALLED_ZSTD,
    Version,
    parse_emulator,
    parse_version,
    running_probe,
)
from backends.model.findings import NO_ANSWER, Probe, ProbeResult
from backends.model.migration import Ends, Estimate, uses_streams
from backends.model.replace import replace

Trip = tuple[VM, str]
"""A running VM and its target."""
SAMPLE_HOLDS_S = 30.0
"""How long a measurement is reused."""

_CAN_CLOSE = Probe(
    "can close connections",
    r"""[ "$(id -u)" = 0 ] && ss --help 2>&1 | grep -q -e --kill || exit
kernel=$(uname -r)
for file in /proc/config.gz "/boot/config-$kernel" "/lib/modules/$kernel/config"; do
  if gzip -cdf "$file" 2>/dev/null | grep -qx CONFIG_INET_DIAG_DESTROY=y; then echo yes; break; fi
done""",
)
# Only the processes that outlast the half second count. The node's total would include vmferry's
# own probes, which can keep a small node busy just then.
_IDLE_CORES = Probe(
    "idle cores",
    r"""{ cat /proc/[0-9]*/stat; sleep 0.5; cat /proc/[0-9]*/stat; } 2>/dev/null |
awk -v cores="$(nproc)" '{ pid = $1; sub(/.*\) /, ""); now = $12 + $13 }
pid in before { ticks += now - before[pid] }
{ before[pid] = now }
END { print int(cores - ticks / 50) }'""",
)

_answers: WeakKeyDictionary[Backend, dict[tuple[str, str], tuple[float, ProbeResult]]] = (
    WeakKeyDictionary()
)
"""By node and probe, with their times."""


async def read_ends(backend: Backend, trips: Sequence[Trip]) -> dict[str, Ends]:
    """Return the `Ends` of each VM. zstd and idle cores are looked for only if they can matter."""
    cluster, probes = backend.cluster, defaultdict[str, set[Probe]](set)
    for vm, target in trips:
        probes[vm.node or ""] |= {_CAN_CLOSE, running_probe(vm.domain or vm.id)}
        if may_compress(cluster, vm, target):
            probes[vm.node or ""].add(_IDLE_CORES)
            probes[target] |= {_IDLE_CORES, INSTALLED_ZSTD}
    answers = await _ask_nodes(backend, probes)

    def read(node: str | None, probe: Probe) -> ProbeResult:
        return answers.get((node or "", probe.name), NO_ANSWER)

    def count_idle_cores(node: str | None) -> int:
        said = read(node, _IDLE_CORES).stdout.strip()
        return int(said) if said.isdecimal() else 0

    found = {}
    for vm, target in trips:
        qemu = parse_emulator(read(vm.node, running_probe(vm.domain or vm.id)).stdout)
        closing, has_zstd = read(vm.node, _CAN_CLOSE), bool(read(target, INSTALLED_ZSTD).lines)
        found[vm.id] = Ends(
            qemu.version,
            _find_installed_qemu(cluster, target),
            closing.lines == ["yes"] if closing.answered else None,
            qemu.has_zstd and has_zstd and may_compress(cluster, vm, target),
            # One of the emulator's CPUs is left to the guest's disks and network.
            min(count_idle_cores(vm.node), count_idle_cores(target), max(0, qemu.cpus - 1)),
            may_keep_old_pages=not qemu.arrives_in_empty_memory,
        )
    return found


async def _ask_nodes(
    backend: Backend, probes: Mapping[str, set[Probe]]
) -> dict[tuple[str, str], ProbeResult]:
    """Run the probes that have no recent answer, and return all answers by node and probe."""
    known, oldest = _answers.setdefault(backend, {}), time.monotonic() - SAMPLE_HOLDS_S
    missing = defaultdict[str, list[Probe]](list)
    for node, own in probes.items():
        for probe in sorted(own, key=lambda each: each.name):
            if known.get((node, probe.name), (-math.inf,))[0] < oldest:
                known.pop((node, probe.name), None)
                missing[node].append(probe)
    for node, facts in (await backend.examine(missing) if missing else {}).items():
        known |= {(node, name): (time.monotonic(), each) for name, each in facts.outputs.items()}
    return {key: answer for key, (_, answer) in known.items()}


async def confirm_streams(backend: Backend, forecasts: Sequence[Estimate]) -> tuple[Estimate, ...]:
    """Ask each QEMU again that is about to get streams, and return the forecasts without those that
    are no longer safe. Since the plan, a guest may have been restarted, or given more memory."""
    confirmed = {each.vm: each for each in forecasts}
    asked, probes = {}, defaultdict[str, list[Probe]](list)
    for each in forecasts:
        vm = backend.cluster.vm(each.vm)
        if vm is None or vm.settings.migrate_options is None:
            continue  # It has its options already, and its rescue must not wait.
        if uses_streams(" ".join(fit_options(vm, each))):
            asked[vm.id] = running_probe(vm.domain or vm.id)
            probes[each.source].append(asked[vm.id])
    facts = await backend.examine(probes) if probes else {}
    for name, probe in asked.items():
        old = confirmed[name]
        qemu = parse_emulator(facts[old.source].outputs.get(probe.name, NO_ANSWER).stdout)
        if not qemu.arrives_in_empty_memory or qemu.version != old.ends.source_qemu:
            ends = replace(old.ends, source_qemu=qemu.version, may_keep_old_pages=True)
            confirmed[name] = replace(without_compression(old), ends=ends)
    return tuple(confirmed.values())


def redirect_forecast(cluster: Cluster, forecast: Estimate, target: str) -> Estimate:
    """Return the forecast with what is known of the node that the VM now migrates to."""
    if target == forecast.target:
        return forecast
    ends = replace(forecast.ends, target_qemu=_find_installed_qemu(cluster, target))
    return replace(without_compression(forecast), ends=ends)


def _find_installed_qemu(cluster: Cluster, name: str) -> Version | None:
    """Return the version of the QEMU that the node would start for an incoming guest."""
    node = cluster.node(name)
    return parse_version(node.hypervisor.emulator) if node else None
