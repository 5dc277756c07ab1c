"""Reports unexpected errors of workers."""

from __future__ import annotations

import logging

from textual.app import App
from textual.worker import Worker, WorkerState

from widgets.base.text import escape_control

log = logging.getLogger(__name__)


def report_worker_error(app: App[None], event: Worker.StateChanged) -> None:
    """Tell the operator, and write the traceback to the log."""
    error = event.worker.error
    if event.state is not WorkerState.ERROR or error is None:
        return
    log.error("%s ended with a bug", event.worker.name, exc_info=error)
    text = f"{event.worker.name}: {type(error).__name__}: {error}"
    app.notify(
        escape_control(text), title="A bug in vmferry", severity="error", timeout=60, markup=False
    )
