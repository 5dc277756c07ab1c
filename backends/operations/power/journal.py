"""The journal entry of a shutdown or a start. The CIB has all that a repetition needs."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from backends.journal.intents import PowerIntent
from backends.model.errors import VmferryError
from backends.operations.core.run import Run
from backends.operations.core.spec import OperationSpec
from backends.operations.core.steps import Stage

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


async def _close(run: Run, intent: PowerIntent) -> None:
    """Send nothing: the power may be back, and a colleague may have started the cluster since."""
    run.entry.close("interrupted")
    run.say(Stage.DONE, f"only `vmferry {intent.kind}` continues {DOING[intent.kind]}")


POWER = OperationSpec(
    PowerIntent,
    lambda intent: DOING[intent.kind],
    _close,
    undo="use `vmferry start-cluster` or `vmferry shutdown-cluster` instead",
)
