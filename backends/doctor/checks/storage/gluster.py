"""Storage: Gluster.

Source: `volume heal … info` in gluster(8).
"""

from __future__ import annotations

import re

from backends.doctor.checks.storage.kind import Answers, Daemons, Kind, Need, Service, Spare
from backends.model.findings import NO_ANSWER, Probe

HEALS = Probe(
    "gluster heals",
    "volumes=$(gluster volume list) || exit\n"
    'for volume in $volumes; do gluster volume heal "$volume" info || status=1; done\n'
    'exit "${status:-0}"',
    60,
)
_BRICK_DOWN = re.compile(r"^Status: (?!Connected)", re.MULTILINE)
_HEALING = re.compile(r"^Number of entries: (?!0$)", re.MULTILINE)


def _judge_bricks(_daemons: Daemons, answers: Answers) -> Need | None:
    answer = answers.get(HEALS.name, NO_ANSWER)
    if _BRICK_DOWN.search(answer.stdout):
        return Need(Spare.NO, "a brick is down")
    if _HEALING.search(answer.stdout):
        return Need(Spare.NOT_YET, "a brick is still healing")
    return None if answer.ok and "Number of entries" in answer.stdout else Need(Spare.UNKNOWN)


KIND = Kind(
    "Gluster",
    services=(
        Service(
            ("glusterfsd",),
            frozenset({"gluster", "fuse.glusterfs"}),
            lambda _: (HEALS,),
            _judge_bricks,
            "gluster volume status",
        ),
    ),
)
