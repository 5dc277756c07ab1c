"""The kinds of rescue."""

from __future__ import annotations

from enum import StrEnum


class RescueMode(StrEnum):
    """What a rescue does about the VM's migration. Journals store these values."""

    ABORT = "abort"
    """End the memory copy now."""
    GUARD = "guard"
    """Let the memory copy go on, but prevent a restart when it times out."""
    RECOVER = "recover"
    """The migration has failed already, and the VM is blocked."""
    CUT = "cut"
    """End the memory copy of a guarded VM. Its guard does the rest."""
