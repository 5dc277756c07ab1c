"""Whether a migration is compressed, and in how many streams. Pure.

On a slow link, zstd sends a server's memory in a third of the time. On a fast one, or without idle
cores, it costs time.
"""

from __future__ import annotations

import math
import re
from collections.abc import Sequence

from backends.analysis.moves.basis import SHOWS_RATE_BYTES, Basis, Copy, MiB
from backends.analysis.moves.link import Link
from backends.analysis.moves.worst_case import ONE_STREAM
from backends.model.cluster import VM, Cluster, Migration, Node
from backends.model.emulator import loses_cleared_pages, parse_version
from backends.model.migration import SAFE_STREAMS_SINCE, WORTHWHILE_RATIO, Ends, Estimate
from backends.model.replace import replace

_LIBVIRT_SINCE = (9, 4)
_STREAM_BYTES_PER_S = 300 * MiB
"""The memory that one core compresses in a second."""
_LEAST_SPEEDUP, _FULL_SPEEDUP = 2, 4
"""The streams have to be able to take this many times what the link carries, and need no more."""
_SHORTEST_S = 3.0
"""A shorter copy has too little to gain."""
_TELLING_COPIES = 2
"""After this many guests have gained nothing, the others are expected to gain nothing either."""
_OWN_CHOICE = re.compile(r"--(parallel|tunnell?ed|postcopy|comp|copy-storage)|rdma|unix:")


def may_add_streams(vm: VM) -> bool:
    """Return whether the VM's own options leave the streams and their compression open."""
    own, uri = vm.settings.migrate_options, dict(vm.settings.route).get("migrateuri", "")
    return own is not None and not _OWN_CHOICE.search(f"{own} {uri}")


def may_compress(cluster: Cluster, vm: VM, target: str) -> bool:
    """Return whether the installed releases and the VM's options allow compression. Only then is it
    worth asking the nodes for the rest."""
    ends = (cluster.node(vm.node or ""), cluster.node(target))
    return may_add_streams(vm) and all(node is not None and _is_recent(node) for node in ends)


def is_harmless_leftover(cluster: Cluster, *, keeps_block: bool) -> bool:
    """Return whether Pacemaker could migrate a VM between any two nodes with the options that a
    killed vmferry has left. `keeps_block`: whether a failure would still only block the VM."""
    return all(
        not loses_cleared_pages(version) and (keeps_block or _is_recent(node))
        for node in cluster.nodes
        if (version := parse_version(node.hypervisor.emulator))
    )


def _is_recent(node: Node) -> bool:
    libvirt, qemu = map(parse_version, (node.hypervisor.libvirt, node.hypervisor.emulator))
    return (libvirt or ()) >= _LIBVIRT_SINCE and (qemu or ()) >= SAFE_STREAMS_SINCE


def count_usable_streams(ends: Ends) -> int:
    """Return how many compressed streams are safe, and would each have an idle core."""
    return min(ends.safe_streams, ends.idle_cores) if ends.has_zstd else 0


def find_link_speed(nominal: float | None, measured: float | None) -> float | None:
    """Return what the link carries. An uncompressed copy shows that only if it was slower than one
    stream of QEMU can be."""
    return measured if measured and measured < ONE_STREAM[0] else nominal


def choose_streams(forecast: Estimate, link_bytes_per_s: float | None) -> int:
    """Return in how many streams to compress this migration; 0 unless that saves time."""
    size = forecast.copied_bytes or 0
    if not link_bytes_per_s or size < max(SHOWS_RATE_BYTES, _SHORTEST_S * link_bytes_per_s):
        return 0
    cores = link_bytes_per_s / _STREAM_BYTES_PER_S
    streams = min(forecast.usable_streams, math.ceil(_FULL_SPEEDUP * cores))
    return streams if streams >= _LEAST_SPEEDUP * cores else 0


def has_gained_nothing(
    vm: str, copies: Sequence[Copy], basis: Basis | None, link_bytes_per_s: float | None
) -> bool:
    """Return whether these compressed copies have saved too few bytes, or have been slower than the
    link. `basis`: what they say about the next one of this VM."""
    names = {each.vm for each in copies}
    if basis is None or (vm not in names and len(names) < _TELLING_COPIES):
        return False
    is_slow = basis.line_bytes_per_s is not None and basis.bytes_per_s < (link_bytes_per_s or 0)
    return is_slow or basis.compression_ratio < WORTHWHILE_RATIO


def may_finish_uncompressed(forecast: Estimate, copy: Migration, pause_ms: int) -> bool:
    """Return whether vmferry's compression may be why this copy does not finish.

    QEMU switches over once the whole pages that are left fit into the pause at the compressed rate.
    Pages that compress very well keep that rate far below the link's.
    """
    if not forecast.streams or forecast.plain is None:
        return False
    link = find_link_speed(forecast.link_bytes_per_s, forecast.plain.line_bytes_per_s)
    fastest = min(filter(None, (link, forecast.speed_limit_bytes_per_s)), default=math.inf)
    if any(count.left_bytes <= fastest * pause_ms / 1000 for count in copy.counts):
        return True
    return (copy.steady_rate_bytes_per_s or 0) < fastest  # The cores are slower than the link.


def make_options(streams: int) -> str:
    """Return the options of `virsh migrate`. zstd works only with parallel streams."""
    return f"--parallel --parallel-connections {streams} --compressed --comp-methods zstd"


def with_unknown_gain(plain: Estimate) -> Estimate:
    """Return what still holds of a forecast if the memory is compressed for the first time."""
    return replace(plain, expected_s=None, pause_ms=None, finishes=plain.finishes or None)


def without_compression(forecast: Estimate) -> Estimate:
    """Return the forecast for a migration that vmferry does not compress after all."""
    return replace(forecast.plain or forecast, ends=forecast.ends, usable_streams=0)


def revise_compression(forecast: Estimate, link: Link) -> Estimate:
    """Return the forecast after what the operation's earlier copies have shown."""
    gains_nothing = link.ratios[_TELLING_COPIES - 1 :] and max(link.ratios) < WORTHWHILE_RATIO
    if link.has_refused_compression or gains_nothing:
        return without_compression(forecast)
    streams = choose_streams(forecast, find_link_speed(None, link.plain_bytes_per_s))
    if forecast.streams or not streams:
        return forecast
    return replace(with_unknown_gain(forecast), streams=streams, plain=forecast)


def estimate_saving_s(forecasts: Sequence[Estimate], link: Link) -> float:
    """Return the time that these waiting moves would save if they were revised now."""
    revised = (each for each in forecasts if revise_compression(each, link).streams > each.streams)
    saved_bytes = sum(each.copied_bytes or 0 for each in revised) * (1 - 1 / _LEAST_SPEEDUP)
    return saved_bytes / link.plain_bytes_per_s if saved_bytes else 0.0
