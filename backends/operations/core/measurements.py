"""Measure a migration with virsh: the guest beforehand, and libvirt's completed job afterwards."""

from __future__ import annotations

import re
import shlex
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from weakref import WeakKeyDictionary

from backends.analysis.moves.batches import at_once
from backends.analysis.moves.convergence import pause_budget_ms
from backends.analysis.moves.estimate import (
    GuestSample,
    estimate_migration,
    speed_limit_bytes_per_s,
)
from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.cluster import VM
from backends.model.commands import LIBVIRT_URI, VIRSH
from backends.model.findings import NO_ANSWER, Probe
from backends.model.migration import Estimate, MigrationPolicy, MigrationResult

Trip = tuple[VM, str]
"""A running VM and its target."""

_GUESTS = "guest sample"
_SYSTEM = f"export VIRSH_DEFAULT_CONNECT_URI={LIBVIRT_URI}\n"
_RESIDENT = _SYSTEM + 'for domain; do virsh domstats --nowait --balloon --domain "$domain"; done'
# Only page-sampling: dirty-bitmap crashes QEMU 7.2. Before libvirt 8.1 it is the only mode.
_DIRTY_RATE = (
    _SYSTEM
    + r"""
for domain; do
  shift
  virsh domjobinfo --domain "$domain" | grep -q '^Job type: *None' &&
    { virsh domdirtyrate-calc --domain "$domain" --seconds 1 --mode page-sampling ||
      virsh domdirtyrate-calc --domain "$domain" --seconds 1; } >/dev/null &&
    set -- "$@" "$domain"
done
[ $# -gt 0 ] || exit 0
for pause in 1.05 0.3 1; do
  sleep $pause
  stats=$(virsh domstats --nowait --dirtyrate --balloon -- "$@")
  case $stats in *calc_status=1*) ;; *) break ;; esac
done
printf '%s\n' "$stats"
"""
)
_MEASURED = 2
"""`VIR_DOMAIN_DIRTYRATE_MEASURED`"""


SAMPLE_HOLDS_S = 30.0
_samples: WeakKeyDictionary[Backend, dict[tuple[str, ...], tuple[float, GuestSample]]] = (
    WeakKeyDictionary()
)
"""With the time of each. A plan that is made again, as a dialog does for each of its choices, thus
neither waits nor differs."""


async def estimate_migrations(
    backend: Backend, journal: Journal, trips: Sequence[Trip], policy: MigrationPolicy
) -> tuple[Estimate, ...]:
    """The forecast for each trip. It takes a second to sample the dirty rates; a read-only backend
    does without them."""
    oldest = time.monotonic() - SAMPLE_HOLDS_S
    samples = {key: each for key, each in _samples.get(backend, {}).items() if each[0] > oldest}
    missing = [trip for trip in trips if _key(*trip) not in samples]
    for trip, sample in zip(missing, await _sample_guests(backend, missing), strict=True):
        samples[_key(*trip)] = time.monotonic(), sample
    _samples[backend] = samples
    earlier, leaving = journal.results.read(backend.cluster), Counter(vm.node for vm, _ in trips)
    return tuple(
        estimate_migration(
            vm,
            target,
            samples[_key(vm, target)][1],
            earlier,
            pause_budget_ms(vm, policy),
            sharing=min(leaving[vm.node], max(1, at_once(backend.cluster))),
        )
        for vm, target in trips
    )


def _key(vm: VM, target: str) -> tuple[str, ...]:
    return vm.id, vm.state, vm.node or "", target


async def _sample_guests(backend: Backend, trips: Sequence[Trip]) -> list[GuestSample]:
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.doctor.checks.resource.timeouts import link_bytes_per_s, link_probe

    links = link_probe({target for _, target in trips})
    facts = await backend.examine(
        {
            node: (links, _guest_probe(backend, [vm for vm, _ in trips if vm.node == node]))
            for node in {vm.node or "" for vm, _ in trips}
        }
    )
    samples = []
    for vm, target in trips:
        outputs = facts[vm.node or ""].outputs
        stats = _parse_domstats(outputs.get(_GUESTS, NO_ANSWER).stdout, vm.domain or vm.id)
        is_measured = stats.get("dirtyrate.calc_status") == _MEASURED
        dirty_mib = stats.get("dirtyrate.megabytes_per_second") if is_measured else None
        sample = GuestSample(
            None if dirty_mib is None else dirty_mib << 20,
            stats.get("balloon.rss", 0) << 10 or None,
            link_bytes_per_s(outputs.get(links.name, NO_ANSWER).stdout).get(target),
        )
        samples.append(sample)
    return samples


def _guest_probe(backend: Backend, vms: Sequence[VM]) -> Probe:
    domains = [vm.domain or vm.id for vm in vms if backend.cluster.migration(vm.id) is None]
    script = _RESIDENT if backend.writer is None else _DIRTY_RATE
    return Probe(_GUESTS, f"set -- {shlex.join(domains)}\n{script}", limit_s=8 + len(domains) // 4)


def _parse_domstats(text: str, domain: str) -> Mapping[str, int]:
    return _parse_numbers(text.partition(f"Domain: '{domain}'\n")[2].partition("Domain: '")[0])


def _parse_numbers(text: str) -> Mapping[str, int]:
    pairs = re.findall(r"^ *([\w.]+)(?:=|: )(\d{1,20})$", text, re.MULTILINE)
    return {name: int(value) for name, value in pairs}


async def record_result(
    backend: Backend, journal: Journal, vm: VM, source: str, target: str
) -> MigrationResult | None:
    """Read what the migration that has just ended took, and keep it for the next forecast. `None`
    if libvirt does not say. Only the target still knows the domain."""
    domain = vm.domain or vm.id
    options = ("--completed", "--keep-completed", "--rawstats", "--domain", domain)
    probe = Probe.of(f"completed {domain}", *VIRSH, "domjobinfo", *options)
    resident = Probe("resident memory", f"set -- {shlex.quote(domain)}\n{_RESIDENT}")
    facts = await backend.collect(target, [probe, resident])
    stats = _parse_numbers("\n".join(output.stdout for output in facts.outputs.values()))
    # The gross times include the difference between the clocks of both nodes.
    elapsed_ms = stats.get("time_elapsed_net", stats.get("time_elapsed"))
    if elapsed_ms is None or "data_processed" not in stats:
        return None
    result = MigrationResult(
        vm.id,
        source,
        target,
        duration_s=elapsed_ms / 1000,
        sent_bytes=stats["data_processed"],
        pause_ms=stats.get("downtime_net", stats.get("downtime")),
        passes=stats.get("memory_iteration"),
        speed_limit_bytes_per_s=speed_limit_bytes_per_s(vm),
        resident_bytes=stats.get("balloon.rss", 0) << 10 or None,
    )
    journal.results.add(backend.cluster, result)
    return result


async def read_pause_ms(backend: Backend, vm: VM, source: str) -> int | None:
    """The pause that the running migration is allowed now, whoever has set it."""
    domain = vm.domain or vm.id
    probe = Probe.of(f"pause {domain}", *VIRSH, "migrate-getmaxdowntime", "--domain", domain)
    answer = (await backend.collect(source, [probe])).outputs.get(probe.name, NO_ANSWER).stdout
    return int(answer) if answer.strip().isdecimal() else None
