"""Reads the sentences in which release 0.3.0 stored the losses that an operator had accepted.

The patterns are that release's wording, and do not follow today's. Pure.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from backends.model.consent import AcceptedLoss
from backends.model.loss import Loss, LossKind

_PATTERNS = {
    LossKind.IMAGE: r"all that was written to (?P<source>.*) \(disk (?P<device>\w+)\)",
    LossKind.BACKING_CHAIN: r"the current backing chain of its disk (?P<device>\w+)",
    LossKind.DISK_DATA: r"the data of (?P<device>\w+)",
    LossKind.LOCAL_WRITES: r"what was written to its local disk (?P<device>\w+)",
    LossKind.UNREPLICATED_WRITES: "the writes that were not replicated",
    LossKind.TPM: "the state of its TPM",
    LossKind.UEFI_VARIABLES: "its UEFI variables",
    LossKind.NVDIMM: "the content of its NVDIMM",
    LossKind.CRASH_LOG: "its crash log",
    LossKind.SAVED_MEMORY: "its saved memory",
    LossKind.SAVE_FILE: r"the file it is saved to \(snapshot\)",
    LossKind.VCPUS: "its hot-plugged vCPUs",
    LossKind.VLAN: "its connection to (?P<source>.*)",
    LossKind.KILLED: "its unsaved data, and stays down",
    LossKind.CRASH: "its unsaved data if QEMU crashes",
    LossKind.DISK: r"its (?P<device>(?:disk|lun) \w+) \((?P<source>.*)\)",
    LossKind.DEVICE: "its (?P<device>.*)",  # Last, because it matches most of the others.
}
_OF_ADOPTION = re.compile(" at a (failover|later stop)$")


def parse_losses(sentences: Iterable[str]) -> tuple[AcceptedLoss, ...]:
    """Return what these sentences accept. One that cannot be read accepts nothing."""
    return tuple(filter(None, map(_parse_loss, sentences)))


def _parse_loss(sentence: str) -> AcceptedLoss | None:
    guest, _, what = _OF_ADOPTION.sub("", sentence).partition(" loses ")
    for kind, pattern in _PATTERNS.items():
        if match := re.fullmatch(pattern, what, re.DOTALL):
            return AcceptedLoss(guest, Loss(kind, **match.groupdict()))
    return None
