"""Reports unexpected errors of workers."""

from __future__ import annotations

from textual.app import App
from textual.worker import Worker, WorkerState

from tui.bugs import save_bug
from widgets.base.text import escape_control


def report_worker_error(app: App[None], event: Worker.StateChanged) -> None:
    """Tell the operator, and save the traceback."""
    error = event.worker.error
    if event.state is not WorkerState.ERROR or error is None:
        return
    text = f"{event.worker.name}: {type(error).__name__}: {error}; {save_bug(error)}"
    app.notify(
        escape_control(text), title="A bug in vmferry", severity="error", timeout=60, markup=False
    )
