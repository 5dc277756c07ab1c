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
    values: Mapping[str, str]
    warnings: tuple[str, ...]


def derive_utilization(cluster: Cluster, peers: Sequence[Resource], guest: Domain) -> Utilization:
    """Return a value or a warning for each attribute that most of the other VMs have."""
    values, warnings = {}, []
    for name in dict.fromkeys(name for each in peers for name in each.utilization):
        examples = [
            (value, cluster.vm(each.id))
            for each in peers
            if (value := number(each.utilization.get(name))) is not None
        ]
        if 2 * len(examples) <= len(peers):
            continue
        own, is_sure = _derive(name, examples, guest)
        if own is None:
            warnings.append(f"set its utilization {name} yourself: until then it counts as 0")
            continue
        values[name] = str(own)
        if not is_sure:
            warnings.append(f"check its utilization {name}={own}: it is estimated from other VMs")
    return Utilization(values, tuple(warnings))


def _derive(
    name: str, examples: Sequence[tuple[int, VM | None]], guest: Domain
) -> tuple[int | None, bool]:
    """Return the value, and whether it follows from a rule that the examples show."""
    cpus, memory = guest.current_vcpus, guest.memory_bytes or 0
    by_cpus = [Fraction(n * cpus, vm.vcpus) for n, vm in examples if vm and vm.vcpus]
    by_memory = [
        Fraction(n * memory, vm.memory_bytes) for n, vm in examples if vm and vm.memory_bytes
    ]
    constant = examples[0][0] if len({value for value, _ in examples}) == 1 else None
    if re.search("mem|ram", name, re.IGNORECASE):
        scaled = by_memory
    elif re.search("cpu|core", name, re.IGNORECASE):
        scaled = by_cpus
    elif constant is not None:
        return constant, len({*by_cpus}) > 1 and len({*by_memory}) > 1
    else:
        fits = {each[0] for each in (by_cpus, by_memory) if each[1:] and len({*each}) == 1}
        return (math.ceil(max(fits)) if fits else None), len(fits) == 1
    if (usual := majority(scaled)) is not None:
        return math.ceil(usual), True
    of_agent = {"cpu": cpus, "hv_memory": memory >> 20, "host_memory": memory >> 20}
    if name in of_agent:
        return of_agent[name], True
    return (constant or math.ceil(median_high(scaled)) if scaled else None), False
