"""Derives the utilization of a new VM from how the site counts its other guests. Pure."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from fractions import Fraction
from statistics import median_high

from msgspec import Struct

from backends.doctor.resources import Resource
from backends.domain.model import Domain
from backends.model.cluster import VM, Cluster
from backends.operations.workflows.fixes.habits import majority
from backends.pacemaker.xml import number


class Utilization(Struct, frozen=True):
    """The utilization attributes of a new VM, and warnings about those that are in doubt."""

    values: Mapping[str, str]
    warnings: tuple[str, ...]


def derive_utilization(cluster: Cluster, peers: Sequence[Resource], guest: Domain) -> Utilization:
    """Derive the new VM's value for each utilization attribute that most other VMs have, with a
    warning where that is a guess or impossible."""
    values, warnings = {}, []
    for name in dict.fromkeys(name for each in peers for name in each.utilization):
        examples = []
        for peer in peers:
            value = number(peer.utilization.get(name))
            if value is not None:
                examples.append((value, cluster.vm(peer.id)))
        if 2 * len(examples) <= len(peers):
            continue  # Most VMs do without it.
        own, is_sure = _derive_value(name, examples, guest)
        if own is None:
            warnings.append(
                f"set the utilization attribute {name} yourself; until then it counts as 0"
            )
            continue
        values[name] = str(own)
        if not is_sure:
            warnings.append(
                f"check the utilization {name}={own}, which was estimated from other VMs"
            )
    return Utilization(values, tuple(warnings))


def _derive_value(
    name: str, examples: Sequence[tuple[int, VM | None]], guest: Domain
) -> tuple[int | None, bool]:
    """Scale one utilization attribute from the other VMs' values (`examples`) to this guest's CPUs
    or memory. Return the value, and whether it is certain."""
    cpus, memory = guest.current_vcpus, guest.memory_bytes or 0
    # What the guest would get if it were counted like each example, per CPU and per byte.
    by_cpus, by_memory = [], []
    for value, vm in examples:
        if vm and vm.vcpus:
            by_cpus.append(Fraction(value * cpus, vm.vcpus))
        if vm and vm.memory_bytes:
            by_memory.append(Fraction(value * memory, vm.memory_bytes))
    values = {value for value, _ in examples}
    constant = values.pop() if len(values) == 1 else None
    if re.search("mem|ram", name, re.IGNORECASE):
        scaled = by_memory
    elif re.search("cpu|core", name, re.IGNORECASE):
        scaled = by_cpus
    else:
        return _derive_without_unit(constant, by_cpus, by_memory)
    usual = majority(scaled)
    if usual is not None:
        return math.ceil(usual), True
    of_agent = {"cpu": cpus, "hv_memory": memory >> 20, "host_memory": memory >> 20}
    if name in of_agent:
        return of_agent[name], True
    if not scaled:
        return None, False
    return constant or math.ceil(median_high(scaled)), False


def _derive_without_unit(
    constant: int | None, by_cpus: Sequence[Fraction], by_memory: Sequence[Fraction]
) -> tuple[int | None, bool]:
    """Return the value of a utilization attribute whose name suggests neither CPUs nor memory, and
    whether the value is certain. `constant`: the value that all other VMs have, if they agree."""
    if constant is not None:
        # Only guests of different sizes show that it does not depend on the size.
        return constant, len(set(by_cpus)) > 1 and len(set(by_memory)) > 1
    proportional = set()
    for scaled in (by_cpus, by_memory):
        if len(scaled) > 1 and len(set(scaled)) == 1:
            proportional.add(scaled[0])
    if not proportional:
        return None, False
    return math.ceil(max(proportional)), len(proportional) == 1
