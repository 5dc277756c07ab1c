"""Keeps a dialog about a running migration true while it is open."""

from __future__ import annotations

from functools import partial

from textual.content import Content

from backends.analysis.moves.forecast import reboots_in_s
from backends.model.cluster import Cluster, Phase
from backends.model.replace import replace
from backends.model.text import duration_text
from tui.dialogs.content import Confirmation, Line, heading, plain
from tui.session.runner import ActionRunner
from widgets.base.content import styled
from widgets.base.marks import Tone


def following_migration(dialog: Confirmation, runner: ActionRunner, vm: str) -> Confirmation:
    """The dialog below a line that counts down until the guest is rebooted, if it will be. Once the
    copy has ended, what became of the VM takes its place."""
    if not _copies(runner.backend.cluster, vm):
        return dialog
    lines = dialog.lines
    if countdown(runner.backend.cluster, vm):
        lines = (Line(Content(""), renew=lambda: countdown(runner.backend.cluster, vm)), *lines)
    return replace(dialog, lines=lines, replacement=partial(_too_late, runner, vm))


def countdown(cluster: Cluster, name: str) -> Content:
    """The time left until Pacemaker reboots the guest; empty if it will not."""
    vm, migration = cluster.vm(name), cluster.migration(name)
    left_s = reboots_in_s(vm, migration) if vm is not None and migration is not None else None
    if left_s is None:
        return Content("")
    text = f"⚠ Pacemaker will reboot {name} in {duration_text(left_s)} unless it has migrated."
    return styled(text, Tone.BAD)


def _copies(cluster: Cluster, vm: str) -> bool:
    migration = cluster.migration(vm)
    return migration is not None and migration.phase is Phase.COPYING


def _too_late(runner: ActionRunner, vm: str) -> Confirmation | None:
    if _copies(runner.backend.cluster, vm):
        return None
    ended = f"The migration of {vm} ended while this dialog was open. Nothing was sent."
    events = Line(Content(""), renew=partial(runner.latest_events, vm))
    return Confirmation((plain(ended, Tone.WARN), heading("What happened"), events), bad=True)
