"""What a guest can lose besides its uptime.

The journal stores the losses that an operator has accepted, so kinds and fields keep their names.
Their wording may change.
"""

from __future__ import annotations

from enum import StrEnum, auto

from msgspec import Struct


class LossKind(StrEnum):
    DEVICE = auto()
    DISK = auto()
    IMAGE = auto()
    BACKING_CHAIN = auto()
    DISK_DATA = auto()
    LOCAL_WRITES = auto()
    UNREPLICATED_WRITES = auto()
    TPM = auto()
    UEFI_VARIABLES = auto()
    NVDIMM = auto()
    CRASH_LOG = auto()
    SAVED_MEMORY = auto()
    SAVE_FILE = auto()
    VCPUS = auto()
    VLAN = auto()
    KILLED = auto()
    CRASH = auto()


_TEXTS = {
    LossKind.DEVICE: "its {device}",
    LossKind.DISK: "its {device} ({source})",
    LossKind.IMAGE: "all that was written to {source} (disk {device})",
    LossKind.BACKING_CHAIN: "the current backing chain of its disk {device}",
    LossKind.DISK_DATA: "the data of {device}",
    LossKind.LOCAL_WRITES: "what was written to its local disk {device}",
    LossKind.UNREPLICATED_WRITES: "the writes that were not replicated",
    LossKind.TPM: "the state of its TPM",
    LossKind.UEFI_VARIABLES: "its UEFI variables",
    LossKind.NVDIMM: "the content of its NVDIMM",
    LossKind.CRASH_LOG: "its crash log",
    LossKind.SAVED_MEMORY: "its saved memory",
    LossKind.SAVE_FILE: "the file it is saved to (snapshot)",
    LossKind.VCPUS: "its hot-plugged vCPUs",
    LossKind.VLAN: "its connection to {source}",
    LossKind.KILLED: "its unsaved data, and stays down",
    LossKind.CRASH: "its unsaved data if QEMU crashes",
}


class Loss(Struct, frozen=True, omit_defaults=True):
    """One thing that a guest loses. As text, it completes "web loses …"."""

    kind: LossKind
    device: str = ""
    """Which of its devices, in the names of the domain XML."""
    source: str = ""
    """The image or the network behind the device."""

    def __str__(self) -> str:
        return _TEXTS[self.kind].format(device=self.device, source=self.source)
