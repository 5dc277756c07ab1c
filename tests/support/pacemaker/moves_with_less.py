"""Asks the scheduler about moves with a part of the CIB, and with all of it."""

from __future__ import annotations

import subprocess
from collections.abc import Sequence

import pytest

from backends.model.errors import CommandFailed
from backends.model.plan import Action, Prediction
from backends.pacemaker.scheduler import moves
from backends.pacemaker.scheduler.batch import moves_together
from backends.pacemaker.scheduler.probes import without_empty_probes
from support.pacemaker.generated_clusters import Cluster


def run(argv: Sequence[str], stdin: bytes) -> tuple[bytes, bytes]:
    done = subprocess.run(argv, input=stdin, capture_output=True, check=True)
    return done.stdout, done.stderr


def with_a_part(asked: Cluster) -> dict[str, Prediction]:
    request = moves_together(asked.cib, asked.vms, asked.nodes)
    return request.parse(*run(request.argv, request.stdin)) if request is not None else {}


def with_the_whole(asked: Cluster, nodes: Sequence[str]) -> dict[str, Prediction]:
    """Without what the cluster would do anyway."""
    question = moves.moves_question(asked.cib, asked.vms)
    found = question.parse(*run(*question.about(nodes)), nodes)
    anyway = moves.parse_single(*run(*moves.commands_request(asked.cib, ())), 0)
    return {node: each.without(anyway, asked.vms) for node, each in found.items()}


def told(actions: Sequence[Action] | None) -> list[str]:
    return sorted(map(repr, actions or ()))


def same_with_less(asked: Cluster, where: str) -> int:
    """Compares the answers. Returns the number of nodes for which a part was enough."""
    return _compare(asked, with_a_part(asked), where)


def same_without_probes(asked: Cluster, where: str) -> int:
    """Likewise. Returns 0 if nothing can be left out."""
    if (less := without_empty_probes(asked.cib)) == asked.cib:
        return 0
    lighter = Cluster(less, asked.vms, asked.nodes, asked.peculiarities)
    try:
        predictions = with_the_whole(lighter, asked.nodes)
    except CommandFailed:
        # Pacemaker cannot schedule every cluster. Then it must fail with the probes too.
        with pytest.raises(CommandFailed, match="An invalid transition was produced"):
            with_the_whole(asked, asked.nodes)
        return 0
    return _compare(asked, predictions, where)


def _compare(asked: Cluster, less: dict[str, Prediction], where: str) -> int:
    whole = with_the_whole(asked, list(less)) if less else {}
    for node, prediction in less.items():
        what = f"{where}, {asked.vms} to {node}, {asked.peculiarities}"
        assert told(prediction.moved) == told(whole[node].moved), what
        assert told(prediction.cleared) == told(whole[node].cleared), what
    return len(less)
