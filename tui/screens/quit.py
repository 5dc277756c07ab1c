"""The question before quitting while an action runs, or a guest is off or about to be rebooted."""

from __future__ import annotations

from collections.abc import Iterator

from textual.content import Content
from textual.widgets import Button

from backends.analysis.moves.queue import ItemState
from backends.model.keys import own_key
from backends.model.text import all_of
from backends.operations.workflows.reboot.journal import describe_interruption, name_with_verb
from tui.actions.live_dialog import countdown
from tui.dialogs.notice import Dialog, Shown
from tui.screens.controller import Controller
from widgets.base.content import styled
from widgets.base.marks import Tone

_WAIT = (
    "The board closes, but vmferry supervises running migrations until they end. "
    "Then it cleans up and exits."
)
_AT_ONCE = (
    "Running migrations continue unsupervised. If one fails, its VM may stay blocked or be "
    "rebooted. vmferry cleans up at its next start."
)
_EITHER_WAY = (
    "Either way, moves that have not begun are cancelled, and any evacuation or rolling reboot is "
    "interrupted."
)
_PREVENT = (
    "To prevent the reboot, stay and press {finish} to finish or guard the migration, "
    "or {abort} to abort it."
)


def reasons_to_stay(controller: Controller) -> list[Content]:
    """Empty if quitting needs no question."""
    cluster, under_way = controller.runner.backend.cluster, controller.runner.under_way
    late = (vm for vm, forecast in controller.migration_warnings.forecasts.items() if forecast.bad)
    lines = [line for vm in late if (line := countdown(cluster, vm))]
    if lines and not controller.runner.read_only:
        lines += [styled(_PREVENT.format(finish=own_key("D"), abort=own_key("a")))]
    if off := controller.reboot.list_left_off(cluster):
        lines += [
            styled(f"✖ {name_with_verb(off)} still OFF.", Tone.BAD),
            styled(f"Stay and press {own_key('Z')} to resume or cancel the rolling reboot."),
        ]
    if lines and under_way:
        lines += [Content("")]
    return lines + [styled(f"➜ {action.what}") for action in under_way]


def describe_dropped(controller: Controller) -> Iterator[str]:
    """Name what was confirmed but is not carried out, because the board has closed."""
    runner, queue = controller.runner, controller.queue.state
    cluster = runner.backend.cluster
    for action in runner.unsent:
        yield f"vmferry has quit before {action.what}"
    # The write of such a move may have reached the cluster without showing yet.
    journaled = {intent.resource for _, intent in runner.journal.unfinished(cluster)}
    cancelled: dict[str, list[str]] = {}
    for item in queue.having(ItemState.QUEUED, ItemState.RUNNING) if queue else ():
        vm = cluster.vm(item.vm)
        may_have_begun = item.migration is not None or item.vm in journaled
        if vm is not None and vm.node != item.move.node and not may_have_begun:
            cancelled.setdefault(item.move.node, []).append(vm.id)
    for node, vms in cancelled.items():
        moves, were = ("move", "was") if len(vms) == 1 else ("moves", "were")
        yield f"the {moves} of {all_of(vms)} to {node} {were} cancelled"
    if reboot := describe_interruption(runner.journal, cluster):
        yield reboot


def explain_no_switch(controller: Controller) -> Content | None:
    """Say why this cluster cannot be left for another now; `None` if it can."""
    lines = [line for line in reasons_to_stay(controller) if line.plain]
    if not lines:
        return None
    advice = styled("Switch clusters when that has finished, or use a second terminal.")
    return Content("\n").join([*lines, Content(""), advice])


def quit_dialog(controller: Controller) -> Dialog:
    """Confirming it waits for what is under way. A further button quits at once."""

    def current() -> Shown:
        lines = reasons_to_stay(controller) or [styled("Nothing is running any more.")]
        if controller.runner.under_way:
            lines += _explain_choices()
        else:
            lines += [styled(f"Press {own_key('q')} again to quit.")]
        return Content("\n").join(lines), ("D", "a")

    text, keys = current()
    can_wait = bool(controller.runner.under_way)
    return Dialog(
        "Quit vmferry?",
        text,
        confirm="Wait and quit" if can_wait else "Quit",
        others=[Button("Quit at once", action="app.quit_at_once")] if can_wait else [],
        close="Stay",
        confirm_key="q",
        keys=keys,
        renew=current,
    )


def _explain_choices() -> list[Content]:
    return [
        Content(""),
        Content.assemble((f"Wait and quit ({own_key('q')}). ", "bold"), _WAIT),
        Content(""),
        Content.assemble(("Quit at once. ", "bold"), _AT_ONCE),
        Content(""),
        styled(_EITHER_WAY),
    ]
