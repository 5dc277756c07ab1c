"""A VM may move on while an operation is wound up, after its last line was written. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping

from backends.analysis.states import standing_text
from backends.model.cluster import Cluster


def list_places(cluster: Cluster) -> dict[str, str | None]:
    return {vm.id: None if vm.missing else vm.node for vm in cluster.vms}


def bring_up_to_date(text: str, places: Mapping[str, str | None], cluster: Cluster) -> str:
    """`places`: where the VMs were when the text was written."""
    present = list_places(cluster)
    for vm in cluster.vms:
        node, name = places.get(vm.id), rf"\b({re.escape(vm.id)})\b"
        if node not in (None, present[vm.id]) and re.search(name, text) and f" on {node}" in text:
            now = f"{vm.id} is on {vm.node}" if present[vm.id] else standing_text(vm)
            past = re.sub(rf"{name} (is|runs|stays) ", r"\1 was ", text)
            past = past.replace(f"keeps running on {node}", f"kept running on {node}")
            text = f"{past}; now {now}"
    return text
