"""What vmferry takes from a report."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from backends.history.inputs.pe_files import PeFile


class ReportContents(Struct, frozen=True):
    """`ended_at`: the report's "now", in epoch seconds. `cib`: the newest CIB, with a status if any
    has one. `inputs`: still compressed. `logs`: by node, then by path within the node's folder.
    `fencing_history`: the XML of stonith_admin, which only vmferry's own archives have. `damage`: a
    sentence for each thing that could not be read."""

    name: str
    ended_at: float
    cib: bytes
    inputs: Mapping[PeFile, bytes] = {}
    logs: Mapping[str, Mapping[str, bytes]] = {}
    fencing_history: bytes | None = None
    damage: tuple[str, ...] = ()
