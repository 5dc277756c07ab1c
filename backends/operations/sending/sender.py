"""The part of a `Run` that journals and sends what has been checked."""

from __future__ import annotations

import asyncio
from collections.abc import (
    Callable,
    Sequence,
)
from contextlib import suppress
from typing import Any

from backends.aio.threads import run_in_thread
from backends.journal.store import Journal, JournalEntry
from backends.model.cluster import Cluster
from backends.model.errors import (
    NotPermitted,
    Outdated,
    Refused,
    TimedOut,
    Unreachable,
    VmferryError,
)
from backends.model.meaning import REPEATABLE
from backends.model.plan import Command
from backends.model.record import Record
from backends.operations.checks.safeguards import (
    Safeguards,
)
from backends.operations.progress import Progress, ProgressCallback, Stage, sending
from backends.operations.sending.baseline import Baseline, require_only_patched
from backends.operations.sending.heartbeat import SignOfLife
from backends.operations.sending.waiter import (
    SHOWN_WITHIN_S,
    Waiter,
)
from backends.pacemaker.cib.editor import Editor
from backends.writer import Writer

_WRITES_PER_CHECK = 6
"""How often a write is made for a new epoch before the answers of the nodes count as too old."""
_AGAIN_AFTER_S = 1.0
"""The cluster state may not show yet that the node which took the command is lost."""


class Sender(Waiter, frozen=True):
    """Only `Run` calls the methods that send, after its checks."""

    journal: Journal
    report: ProgressCallback
    life: SignOfLife
    entries: tuple[JournalEntry, ...] = ()
    subject: str = ""
    """The VM that its reports are about, if not that of its entry."""

    @property
    def entry(self) -> JournalEntry:
        return self.entries[0]

    def say(self, stage: Stage, text: str, **more: Any) -> None:
        self.report(Progress(self._subject, stage, text, **more))

    @property
    def _epoch(self) -> int | None:
        return None if self.cluster.version is None else self.cluster.version.epoch

    async def _commit(
        self,
        baseline: Baseline,
        may_write: Callable[[Cluster], bool],
        wanted: Sequence[Command],
        guards: Sequence[Command],
        safeguards: Safeguards,
        taken_back: Sequence[Record],
        stage: Stage,
    ) -> bool:
        """Write for the newest epoch, and again if an irrelevant change was faster. Return `False`
        if the checks have to be made again."""
        tried = None
        for _ in range(_WRITES_PER_CHECK):
            baseline.add(await self.backend.configuration())
            is_valid = await baseline.advance(wanted)
            if not is_valid or baseline.cib is tried or not may_write(self.cluster):
                break
            with suppress(Outdated):
                await self._write(
                    tried := baseline.cib, wanted, guards, safeguards, taken_back, stage
                )
                return True
            await self.backend.wait_for_answer()
            await self.backend.refresh()
        return False

    async def _write(
        self,
        cib: bytes,
        wanted: Sequence[Command],
        guards: Sequence[Command],
        safeguards: Safeguards,
        taken_back: Sequence[Record],
        stage: Stage,
    ) -> None:
        """Send all edits in one conditional write, then the other commands. Raises `Outdated`."""
        was_migrating = bool(self.cluster.migrations)
        edits = [each for each in wanted if each.edit is not None]
        rest = [each for each in wanted if each.edit is None]
        all_edits = (*edits, *guards)

        def make_patch(
            cib: bytes, parts: Sequence[Command] = all_edits
        ) -> tuple[Command | None, int]:
            editor = Editor(cib, self.life.owner)
            patch = editor.write(parts, taken_back, safeguards.denied, followed_by=rest)
            return patch, editor.epoch

        patch, epoch = await run_in_thread(make_patch, cib)
        if patch is not None:
            if any(each.edit and not each.edit.lasts for each in all_edits):
                await self.life.show()
            try:
                own_stage = Stage.PREPARING if rest and not edits else stage
                await self._patch(patch, epoch, edits, own_stage)
                if rest and self._epoch != epoch + 1:
                    await require_only_patched(self.backend, cib, patch, rest)
            except (Unreachable, TimedOut) as error:
                # Only the answer may have been lost. A patch takes effect whole, and only once.
                await self.backend.wait_for_answer()
                await self.backend.refresh()
                if self.cluster.stale_pacemaker() is not None:
                    raise
                now = await self.backend.configuration()
                missing, _ = await run_in_thread(make_patch, now, edits or guards)
                if missing is not None:
                    raise Outdated(error.what) from error
            except NotPermitted as error:
                is_one = any(each.edit and each.edit.write for each in wanted)
                if (guards and safeguards.doubt is None) or not wanted or is_one:
                    raise
                if guards:
                    self.say(
                        Stage.PREPARING,
                        f"the migration is not protected: {error.what}",
                        is_note=True,
                    )
                rest = [*wanted]  # Pacemaker's tools may be allowed, and they write no record
        if rest and patch is not None and self.cluster.migrations and not was_migrating:
            raise Outdated("a migration has begun meanwhile")
        for command in rest:
            await self._use_tool(command, stage)

    async def _use_tool(self, command: Command, stage: Stage) -> None:
        """Send a command. Raises `Outdated` if its answer was lost and it is safe to repeat."""
        try:
            await self._send(command, stage)
        except Unreachable as error:
            if command.meaning.verb not in REPEATABLE:
                raise
            if (await self.backend.wait_for_answer()).stale_pacemaker() is not None:
                raise
            self.say(stage, f"trying again: {error}")
            await asyncio.sleep(_AGAIN_AFTER_S)
            raise Outdated(error.what) from error

    async def _patch(
        self, patch: Command, epoch: int, edits: Sequence[Command], stage: Stage
    ) -> None:
        """Send a patch, and wait until the cluster state shows the new epoch."""
        await self._send(patch, stage, edits)
        with suppress(VmferryError):
            await self.backend.refresh()
        if not await self.until(lambda _: (self._epoch or 0) > epoch, within_s=SHOWN_WITHIN_S):
            raise Outdated(f"{patch.name} has had no effect")

    async def _send(self, command: Command, stage: Stage, edits: Sequence[Command] = ()) -> None:
        writer = self.backend.writer
        if not isinstance(writer, Writer):
            raise read_only_error()
        self.report(sending(self._subject, stage, command))
        for entry in self.entries:
            entry.note(
                stage,
                command.purpose,
                command=str(command),
                node=command.node,
                edits=tuple(map(str, edits)),
                sent=tuple(each.meaning for each in (command, *edits)),
            )
        await writer.send(command)

    @property
    def _subject(self) -> str:
        return self.subject or (self.entry.intent.resource if self.entries else "")


def read_only_error() -> Refused:
    return Refused("vmferry was started read-only", fix="start it without --read-only")
