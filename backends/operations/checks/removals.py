"""Decides which recorded constraints may end without anybody's consent."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from backends.analysis.constraints import clearing_recorded, find_owner
from backends.analysis.states import immovable_text
from backends.backend import Backend
from backends.model.plan import Command
from backends.model.record import Record
from backends.pacemaker.cib.move_bans import list_unbanned


async def list_harmless_removals(
    backend: Backend, records: Iterable[Record], edits: Sequence[Command]
) -> tuple[Command, ...]:
    """Return the removals of those constraints of the records that make no difference to what
    Pacemaker does after `edits`. Raises what `Backend.simulate` raises."""
    cluster = backend.cluster
    edited = {name for edit in edits for name in list_unbanned(edit)}
    pins = []
    for record in records:
        vm = find_owner(cluster, record.resource) if record.prefers else None
        # The scheduler does not tell what a VM will do once it is started, or managed again.
        if vm and vm.id not in edited and vm.nodes and not (vm.failed or immovable_text(vm)):
            pins.append(record)
    if not clearing_recorded(cluster, pins):
        return ()

    anyway = {action.what for action in await backend.simulate(edits)}
    acted_on = {action.resource for action in anyway if not action.revives}
    pins = [each for each in pins if each.resource not in acted_on]

    async def is_harmless(ended: Sequence[Record]) -> bool:
        actions = await backend.simulate((*edits, *clearing_recorded(cluster, ended)))
        return {action.what for action in actions} == anyway

    if await is_harmless(pins):
        return clearing_recorded(cluster, pins)
    ended: list[Record] = []
    for record in pins if len(pins) > 1 else ():  # One that has to stay does not keep the others.
        if await is_harmless([*ended, record]):
            ended.append(record)
    return clearing_recorded(cluster, ended)
