"""Measure a migration with virsh: the guest beforehand, and libvirt's completed job afterwards."""

from __future__ import annotations

import re
import shlex
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from weakref import WeakKeyDictionary

from backends.analysis.moves.basis import (
    Copy,
    list_copies,
    list_references,
    speed_limit_bytes_per_s,
    used_bytes,
)
from backends.analysis.moves.batches import at_once
from backends.analysis.moves.convergence import pause_budget_ms
from backends.analysis.moves.estimate import estimate_migration
from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.cluster import VM
from backends.model.commands.guest_commands import LIBVIRT_URI, VIRSH
from backends.model.findings import NO_ANSWER, Probe
from backends.model.migration import (
    USUAL_ROUTE,
    Estimate,
    GuestSample,
    MigrationPolicy,
    MigrationResult,
)
from backends.model.vm_settings import Options

Trip = tuple[VM, str]
"""A running VM and its target."""

_GUESTS = "guest sample"
_LINKS = "link speeds"
_SYSTEM = f"export VIRSH_DEFAULT_CONNECT_URI={LIBVIRT_URI}\n"
# The arguments are virsh's commands for other guests, then domains quoted for virsh. A guest with a
# job is left alone, since the calculation would wait for that. The default mode is page-sampling;
# dirty-bitmap crashes QEMU 7.2. `event` is how virsh waits.
_DIRTY_RATE = r"""
stats=$1 ask='' begin=''; shift
for domain; do ask="$ask echo @; domjobinfo --domain $domain;"; done
jobs=$(virsh "$ask")
for domain; do
  jobs=${jobs#*@}
  case ${jobs%%@*} in *'Job type:'*' None'*)
    begin="$begin domdirtyrate-calc --domain $domain --seconds 1;"
    stats="$stats domstats --nowait --dirtyrate --balloon --domain $domain;"
  esac
done
[ -n "$begin" ] || exit 0
answer=$(virsh "$begin event --event watchdog --timeout 1; $stats")
for pause in 0.1 0.3 1; do
  case $answer in *calc_status=1*) sleep $pause; answer=$(virsh "$stats") ;; esac
done
printf '%s\n' "$answer"
"""
_MEASURED = 2
"""`VIR_DOMAIN_DIRTYRATE_MEASURED`"""

SAMPLE_HOLDS_S = 30.0
_Key = tuple[str, ...]
_answers: WeakKeyDictionary[Backend, dict[_Key, tuple[float, str]]] = WeakKeyDictionary()
"""About each guest and each link, with their times. A plan that is made again, as a dialog does for
each of its choices, thus neither waits nor differs."""


async def estimate_migrations(
    backend: Backend,
    journal: Journal,
    trips: Sequence[Trip],
    policy: MigrationPolicy,
    limit: int | None = None,
) -> tuple[Estimate, ...]:
    """The forecast for each trip. `limit`: how many may leave a node at once, if not as usual."""
    results, leaving = journal.results.read(backend.cluster), Counter(vm.node for vm, _ in trips)
    copies = list_copies(backend.cluster, results, _find_route)
    samples = await _sample(backend, trips, copies)
    return tuple(
        estimate_migration(
            vm,
            target,
            sample,
            results,
            copies,
            pause_budget_ms(vm, policy),
            sharing=min(leaving[vm.node], max(1, limit or at_once(backend.cluster))),
        )
        for (vm, target), sample in zip(trips, samples, strict=True)
    )


async def sample_guests(backend: Backend, vms: Sequence[VM]) -> None:
    """Ask ahead what the forecasts of these VMs will need, whatever their targets."""
    nodes = [node.name for node in backend.cluster.nodes if node.can_host]
    trips = [(vm, node) for vm in vms for node in nodes if node != vm.node]
    copies = list_copies(backend.cluster, (), _find_route)
    await _ask(backend, trips, list_references(copies, backend.cluster))


async def _ask(
    backend: Backend, trips: Sequence[Trip], references: Mapping[str, Sequence[VM]]
) -> Mapping[_Key, tuple[float, str]]:
    """Ask each source, in one command, what it has not said lately. It takes a second to sample the
    dirty rates; a read-only backend does without them."""
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.doctor.checks.resource.timeouts import link_probe

    oldest = time.monotonic() - SAMPLE_HOLDS_S
    known = {key: each for key, each in _answers.get(backend, {}).items() if each[0] > oldest}
    guests, links = defaultdict[str, dict[_Key, VM]](dict), defaultdict[str, set[_Key]](set)
    for vm, target in trips:
        if (key := _guest_key(vm)) not in known:
            guests[vm.node or ""][key] = vm
        if (key := _link_key(vm, target)) not in known:
            links[vm.node or ""].add(key)
    probes = defaultdict[str, list[Probe]](list)
    for node, keys in links.items():
        probes[node].append(link_probe(host for _, host in keys))
    for node, vms in guests.items():
        probes[node] += _guest_probes(backend, [*vms.values()], references.get(node, ()))
    for node, facts in (await backend.examine({n: p for n, p in probes.items() if p})).items():
        for name, asked in ((_GUESTS, guests[node]), (_LINKS, links[node])):
            answer = facts.outputs.get(name, NO_ANSWER).stdout
            known |= dict.fromkeys(asked, (time.monotonic(), answer))
    _answers[backend] = known
    return known


async def _sample(
    backend: Backend, trips: Sequence[Trip], copies: Sequence[Copy]
) -> list[GuestSample]:
    from backends.doctor.checks.resource.timeouts import link_bytes_per_s

    references = list_references(copies, backend.cluster)
    known = await _ask(backend, trips, references)
    parse = lru_cache(_parse_domstats)

    def read(vm: VM, target: str) -> GuestSample:
        domains = parse(known.get(_guest_key(vm), (0, ""))[1])
        stats, link = domains.get(vm.domain or vm.id, {}), _link_key(vm, target)
        is_measured = stats.get("dirtyrate.calc_status") == _MEASURED
        dirty_mib = stats.get("dirtyrate.megabytes_per_second") if is_measured else None
        return GuestSample(
            None if dirty_mib is None else dirty_mib << 20,
            _resident_bytes(stats),
            link_bytes_per_s(known[link][1]).get(link[1]),
            _find_route(vm),
            {
                each.id: used_bytes(each, _resident_bytes(domains.get(each.domain or each.id, {})))
                for each in references.get(vm.node or "", ())
            },
        )

    return [read(*trip) for trip in trips]


def _guest_key(vm: VM) -> _Key:
    return vm.id, vm.domain or vm.id, vm.state, vm.node or ""


def _link_key(vm: VM, target: str) -> _Key:
    return vm.node or "", _find_host(vm.settings.route, target)


def _find_route(vm: VM) -> str:
    return _find_host(vm.settings.route, USUAL_ROUTE)


@lru_cache(maxsize=256)
def _find_host(parameters: Options, target: str) -> str:
    """The host to which the agent sends the memory."""
    from backends.doctor.resources import Resource
    from backends.doctor.uris import host_of, memory_host, remote_uri

    resource = Resource("", "", dict(parameters))
    return memory_host(resource, target) or host_of(remote_uri(resource, target))


def _guest_probes(backend: Backend, vms: Sequence[VM], references: Iterable[VM]) -> list[Probe]:
    """Of the `references`, only the resident memory is asked."""
    vms = [vm for vm in vms if backend.cluster.migration(vm.id) is None]
    if not vms:
        return []
    names, limit_s = {vm.id for vm in vms}, 8 + len(vms) // 4
    others = [vm for vm in references if vm.id not in names]
    if backend.writer is None:
        return [Probe(_GUESTS, shlex.join((*VIRSH, _ask_resident([*vms, *others]))), limit_s)]
    domains, stats = shlex.join(map(_quote, vms)), shlex.quote(_ask_resident(others))
    return [Probe(_GUESTS, f"set -- {stats} {domains}\n{_SYSTEM}{_DIRTY_RATE}", limit_s)]


def _quote(vm: VM) -> str:
    """Its domain as a word of a command string of virsh, which quotes like a shell."""
    return shlex.quote(vm.domain or vm.id)


def _ask_resident(vms: Iterable[VM]) -> str:
    """One command for each, since a domain that is gone would fail it for all."""
    return "".join(f"domstats --nowait --balloon --domain {_quote(vm)};" for vm in vms)


def _resident_bytes(stats: Mapping[str, int]) -> int | None:
    return stats.get("balloon.rss", 0) << 10 or None


def _parse_domstats(text: str) -> Mapping[str, Mapping[str, int]]:
    parts = (each.partition("'\n") for each in text.split("Domain: '")[1:])
    return {domain: _parse_numbers(lines) for domain, _, lines in parts}


def _parse_numbers(text: str) -> Mapping[str, int]:
    pairs = re.findall(r"^ *([\w.]+)(?:=|: )(\d{1,20})$", text, re.MULTILINE)
    return {name: int(value) for name, value in pairs}


async def record_result(
    backend: Backend, journal: Journal, vm: VM, source: str, target: str
) -> MigrationResult | None:
    """Read what the migration that has just ended took, and keep it for the next forecast. `None`
    if libvirt does not say. Only the target still knows the domain."""
    stats = await _read_completed_job(backend, vm, target)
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
        resident_bytes=_resident_bytes(stats),
        route=_find_route(vm),
        ended_at=backend.cluster.taken_at,
    )
    journal.results.add(backend.cluster, result)
    return result


async def _read_completed_job(backend: Backend, vm: VM, node: str) -> Mapping[str, int]:
    """Ask the open connection to libvirt, and probe the node only if that does not answer."""
    domain = vm.domain or vm.id
    if (stats := await backend.read_completed_job(node, domain)) is not None:
        return stats
    job = f"domjobinfo --completed --keep-completed --rawstats --domain {_quote(vm)}"
    probe = Probe.of(f"completed {domain}", *VIRSH, f"{job}; {_ask_resident([vm])}")
    facts = await backend.collect(node, [probe])
    return _parse_numbers(facts.outputs.get(probe.name, NO_ANSWER).stdout)


async def read_pause_ms(backend: Backend, vm: VM, source: str) -> int | None:
    """The pause that the running migration is allowed now, whoever has set it."""
    domain = vm.domain or vm.id
    probe = Probe.of(f"pause {domain}", *VIRSH, "migrate-getmaxdowntime", "--domain", domain)
    answer = (await backend.collect(source, [probe])).outputs.get(probe.name, NO_ANSWER).stdout
    return int(answer) if answer.strip().isdecimal() else None
