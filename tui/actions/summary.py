"""What every dialog for several live migrations says at its end."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from backends.analysis.moves.batches import move_commands
from backends.analysis.moves.queue import Move
from backends.analysis.moves.risks import warnings
from backends.model.cluster import Cluster
from tui.dialogs.content import Line, commands_lines, heading, warning


def risks_and_commands(cluster: Cluster, moves: Sequence[Move]) -> Iterator[Line]:
    vms = [vm for vm in (cluster.vm(move.vm) for move in moves) if vm is not None]
    texts = tuple(warnings(cluster, vms))
    if texts:
        yield heading("Risks")
    yield from map(warning, texts)
    yield from commands_lines(move_commands(cluster, {move.vm: move.node for move in moves}))
