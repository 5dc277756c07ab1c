"""What vmferry takes from a report."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from backends.history.inputs.pe_files import PeFile

FORMAT = 1
"""The version of vmferry's own archives. It changes only if older releases would misread them."""
MANIFEST = "vmferry.json"
FENCING_HISTORY = "fencing-history.xml"
PRINTED_LOG = "vmferry-log.txt"
"""In a node's folder of vmferry's own archives, what `logs.script` printed on that node."""
GUEST_ENDS = "vmferry-guest-ends.txt"
"""Likewise, the node's answer to `guest_ends.ASK`."""


class Manifest(Struct, frozen=True):
    """The first file of vmferry's own archives. `missing`: what the cluster did not provide."""

    format: int
    ended_at: float = 0.0
    domains: Mapping[str, str] = {}
    missing: tuple[str, ...] = ()


class ReportContents(Struct, frozen=True):
    """`ended_at`: the report's "now", in epoch seconds. `cib`: the newest CIB, with a status if any
    has one. `inputs`: still compressed. `logs`: by node, then by path within the node's folder.
    `fencing_history`: the XML of stonith_admin, which only vmferry's own archives have. `damage`: a
    sentence for each thing that could not be read. `domains`: by VM, as far as they are known."""

    name: str
    ended_at: float
    cib: bytes
    inputs: Mapping[PeFile, bytes] = {}
    logs: Mapping[str, Mapping[str, bytes]] = {}
    fencing_history: bytes | None = None
    damage: tuple[str, ...] = ()
    domains: Mapping[str, str] = {}
