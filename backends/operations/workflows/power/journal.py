"""The journal entry of a shutdown or a start. The CIB has all that a repetition needs."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from backends.journal.intents import PowerIntent
from backends.model.errors import VmferryError
from backends.operations.planning.spec import OperationSpec
from backends.operations.sending.run import Run

DOING = {"shutdown-cluster": "shutting the cluster down", "start-cluster": "starting the cluster"}


@contextmanager
def journaled(run: Run, kind: str) -> Iterator[Run]:
    """Yield a run with a journal entry, which stays open only after an interruption."""
    with run.begin(PowerIntent(kind=kind, confirmed=tuple(run.stoppable))) as part:
        try:
            yield part
        except VmferryError as error:
            part.entry.close(f"failed: {error.what}")
            raise
        part.entry.close("done")


POWER = OperationSpec(
    PowerIntent,
    lambda intent: DOING[intent.kind],
    "a shutdown or start of the cluster was interrupted; run the same command again to continue",
    is_reported_once=True,
    undo="use `vmferry start-cluster` or `vmferry shutdown-cluster` instead",
)
