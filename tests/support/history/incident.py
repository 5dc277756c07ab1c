"""An incident: what goes wrong in a cluster on paper, and what is to be told of it.

The real scheduler decides what it leads to. The kinds of incident are in the files beside this one.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from support.history.recorded_histories import Past
from support.history.recorder import Recorder, dummy, nvpairs

CARL = "carl with crm_resource on bravo"


@dataclass(frozen=True, slots=True)
class Told:
    """The answer to `why VM`. `down`: the outage's kind, begin and end; `None` if there is none.

    `because`: regular expressions that the first sentence matches. `press`: those for what still
    stands in the way; nothing else may be named. `others`: the other guests that went down.
    """

    vm: str
    at: float
    down: tuple[str, float, float | None] | None
    because: tuple[str, ...]
    who: str | None = None
    press: tuple[str, ...] = ()
    others: frozenset[str] = frozenset()
    wanted: bool = False

    @property
    def unwanted(self) -> frozenset[str]:
        """All guests that went down though nobody had asked for it."""
        own = {self.vm} if self.down is not None and not self.wanted else set()
        return self.others | own


Incident = Callable[[Path], tuple[Past, Told]]


class Incidents(dict[str, Incident]):
    """Kinds of incident by name."""

    def add(self, play: Incident) -> Incident:
        self[play.__name__] = play
        return play


def calm_again(cluster: Recorder) -> Past:
    """The next decision comes with the recheck, a quarter of an hour later."""
    cluster.rest()
    cluster.run()
    cluster.rest(300)
    return cluster.end()


def rebooted(cluster: Recorder, at: float) -> tuple[str, float, float]:
    return "rebooted", cluster.stopped("web1", at), cluster.started("web1")


def shut_down(cluster: Recorder, at: float, name: str = "web1") -> tuple[str, float, None]:
    return "shut down", cluster.stopped(name, at), None


def location(name: str, score: str, node: str) -> str:
    return f'<rsc_location id="{name}-{node}" rsc="{name}" node="{node}" score="{score}"/>'


HOME = location("web1", "50", "alpha")
FIXED = {"allow-migrate": "false"}
STORAGE = "".join(
    f'<clone id="cl-{name}">{nvpairs("meta_attributes", f"cl-{name}-m", {"interleave": "false"})}'
    f"{dummy(name)}</clone>"
    for name in ("dlm", "shared")
)
ON_STORAGE = (
    '<rsc_order id="o1" first="cl-dlm" then="cl-shared"/><rsc_order id="o2" first="cl-shared" '
    'then="web1"/><rsc_colocation id="c1" rsc="cl-shared" with-rsc="cl-dlm" score="INFINITY"/>'
    '<rsc_colocation id="c2" rsc="web1" with-rsc="cl-shared" score="INFINITY"/>'
)
