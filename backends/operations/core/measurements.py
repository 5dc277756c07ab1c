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
from backends.model.findings import NO_ANSWER, Facts, Probe
from backends.model.migration import USUAL_ROUTE, Estimate, MigrationPolicy, MigrationResult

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
_samples: WeakKeyDictionary[Backend, dict[tuple[str, ...], tuple[float, Facts]]] = (
    WeakKeyDictionary()
)
"""With the time of each. A plan that is made again, as a dialog does for each of its choices, thus
neither waits nor differs."""
_LINKS = "link speeds"


async def estimate_migrations(
    backend: Backend,
    journal: Journal,
    trips: Sequence[Trip],
    policy: MigrationPolicy,
    limit: int | None = None,
) -> tuple[Estimate, ...]:
    """The forecast for each trip. `limit`: how many may leave a node at once, if not as usual."""
    samples = await sample_guests(backend, [vm for vm, _ in trips])
    earlier, leaving = journal.results.read(backend.cluster), Counter(vm.node for vm, _ in trips)
    return tuple(
        estimate_migration(
            vm,
            target,
            _read_sample(samples[vm.id], vm, target),
            earlier,
            pause_budget_ms(vm, policy),
            sharing=min(leaving[vm.node], max(1, limit or at_once(backend.cluster))),
        )
        for vm, target in trips
    )


async def sample_guests(backend: Backend, vms: Sequence[VM]) -> dict[str, Facts]:
    """What its node says about each VM. It takes a second to sample the dirty rates; a read-only
    backend does without them."""
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.doctor.checks.resource.timeouts import link_probe

    oldest = time.monotonic() - SAMPLE_HOLDS_S
    samples = {key: each for key, each in _samples.get(backend, {}).items() if each[0] > oldest}
    missing = [vm for vm in vms if _key(vm) not in samples]
    ways = {vm.settings.route: vm for vm in missing}.values()
    links = link_probe({_find_host(vm, node.name) for vm in ways for node in backend.cluster.nodes})
    facts = await backend.examine(
        {
            node: (links, _guest_probe(backend, [vm for vm in missing if vm.node == node]))
            for node in {vm.node or "" for vm in missing}
        }
    )
    samples |= {_key(vm): (time.monotonic(), facts[vm.node or ""]) for vm in missing}
    _samples[backend] = samples
    return {vm.id: samples[_key(vm)][1] for vm in vms}


def _key(vm: VM) -> tuple[str, ...]:
    return vm.id, vm.domain or vm.id, vm.state, vm.node or ""


def _find_host(vm: VM, target: str) -> str:
    """The host to which the agent sends the memory."""
    from backends.doctor.resources import Resource
    from backends.doctor.uris import host_of, memory_host, remote_uri

    resource = Resource(vm.id, "", dict(vm.settings.route))
    return memory_host(resource, target) or host_of(remote_uri(resource, target))


def _read_sample(facts: Facts, vm: VM, target: str) -> GuestSample:
    from backends.doctor.checks.resource.timeouts import link_bytes_per_s

    stats = _parse_domstats(facts.outputs.get(_GUESTS, NO_ANSWER).stdout, vm.domain or vm.id)
    is_measured = stats.get("dirtyrate.calc_status") == _MEASURED
    dirty_mib = stats.get("dirtyrate.megabytes_per_second") if is_measured else None
    return GuestSample(
        None if dirty_mib is None else dirty_mib << 20,
        stats.get("balloon.rss", 0) << 10 or None,
        link_bytes_per_s(facts.outputs.get(_LINKS, NO_ANSWER).stdout).get(_find_host(vm, target)),
        _find_host(vm, USUAL_ROUTE),
    )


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
        route=_find_host(vm, USUAL_ROUTE),
    )
    journal.results.add(backend.cluster, result)
    return result


async def read_pause_ms(backend: Backend, vm: VM, source: str) -> int | None:
    """The pause that the running migration is allowed now, whoever has set it."""
    domain = vm.domain or vm.id
    probe = Probe.of(f"pause {domain}", *VIRSH, "migrate-getmaxdowntime", "--domain", domain)
    answer = (await backend.collect(source, [probe])).outputs.get(probe.name, NO_ANSWER).stdout
    return int(answer) if answer.strip().isdecimal() else None
