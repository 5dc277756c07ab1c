"""Clears a VM's old operation history on its target before it migrates there.

`history_commands.clear_node_history` says why that history is a danger.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial

from backends.analysis.moves.batches import earlier_stays
from backends.analysis.moves.histories import list_deletions
from backends.analysis.op_history import was_only_probed
from backends.backend import Backend
from backends.model.cluster import VM
from backends.model.commands import history_commands
from backends.model.effects import probed_by
from backends.model.errors import CommandFailed, NotPermitted, Outdated, Refused, WorkflowFailed
from backends.model.meaning import Verb
from backends.model.plan import Action, Command
from backends.model.text import all_of
from backends.operations.checks.safeguards import Safeguards
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.sending.sender import Sender
from backends.operations.states import has_no_migration

PROBED_WITHIN_S = 30.0
"""How long Pacemaker may take to probe a resource whose history was cleared."""

Stay = tuple[str, str]
"""A VM, and a node on which it has an operation history."""


class HistoryCleaner:
    """Clears VMs' operation histories on their migration targets before one CIB write."""

    def __init__(self, run: Sender, send: Callable[[Command, str | None], Awaitable[None]]) -> None:
        """`send` journals and sends a command, and reports it under the name of the given VM."""
        self._run = run
        self._send = send
        self._cleared: set[Stay] = set()

    async def clear_dangerous(
        self, wanted: Sequence[Command], actions: Sequence[Action], safeguards: Safeguards
    ) -> bool:
        """Clear each VM's old operation history on its migration target, where that could make
        Pacemaker stop a guest. Return whether there was any to clear."""
        stays = list(earlier_stays(self._run.cluster, actions))
        if not stays:
            stays = [each for each in safeguards.list_probes(actions) if each not in self._cleared]
        if not stays:
            return False
        is_paced = any(each.meaning.verb is Verb.SERIALIZE for each in wanted)
        with suppress(Outdated):  # The next attempt finds what is left.
            await self._clear(list(dict.fromkeys(stays)), in_bulk=is_paced)
            self._cleared.update(stays)
        return True

    async def _clear(self, stays: Sequence[Stay], *, in_bulk: bool) -> None:
        """Clear the operation history of these pairs of VM and node, and wait for Pacemaker to
        reprobe them. Raises `Refused` or `Outdated`."""
        await self._require_no_side_effects(stays)
        if in_bulk:
            stays = await self._delete_in_bulk(stays)
        for vm, node in stays:
            if self._run.cluster.migrations:
                raise Outdated("a migration has started in the meantime")
            await self._send(history_commands.clear_node_history(vm, node), vm)
        await self._wait_for_probes(stays)

    async def _require_no_side_effects(self, stays: Sequence[Stay]) -> None:
        """Wait until nothing migrates. Raise `Refused` if clearing the operation history of these
        pairs of VM and node would make Pacemaker act on a resource."""
        refreshes = [history_commands.clear_node_history(vm, node) for vm, node in stays]
        while True:
            await self._run.wait_for_migrations()
            if predicted := await predict_side_effects(self._run.backend, refreshes):
                which = all_of(f"{vm} on {node}" for vm, node in stays)
                effects = " and ".join(map(str, predicted))
                raise Refused(f"clearing the old history of {which} would also {effects}")
            if has_no_migration(self._run.cluster):
                return

    async def _delete_in_bulk(self, stays: Sequence[Stay]) -> Sequence[Stay]:
        """Delete the operation history of many pairs of VM and node with each command. Return the
        pairs that still have to be cleared one by one."""
        for deletion in list_deletions(self._run.cluster, stays):
            # If sudo or an ACL forbids it, they are cleared one by one.
            with suppress(NotPermitted, CommandFailed, WorkflowFailed):
                await self._send(deletion, None)
                deleted = [each for each in stays if each in probed_by([deletion])]
                await self._wait_for_probes(deleted)
                stays = [each for each in stays if each not in deleted]
        return stays

    async def _wait_for_probes(self, stays: Iterable[Stay]) -> None:
        """Wait until each VM's operation history on the given node is cleared, and any new probe
        has ended. Raises `WorkflowFailed`."""
        for vm, node in stays:
            what = f"Pacemaker to clear the history of {vm} on {node}"
            is_cleared = partial(_is_cleared, self._run.backend, node)
            await self._run.until_vm(vm, is_cleared, what, within_s=PROBED_WITHIN_S, idle=True)


def _is_cleared(backend: Backend, node: str, vm: VM) -> bool:
    """Return whether the old history on the node is gone, and the VM was probed there again."""
    if backend.cluster.startup_probes is True and node not in vm.settings.unprobed_nodes:
        return was_only_probed(vm, node)
    # Pacemaker never probes there, so an empty history is enough.
    return not any(operation.node == node for operation in vm.history)
