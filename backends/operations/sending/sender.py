"""The part of a `Run` that journals and sends what has been checked."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

from msgspec import Struct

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
from backends.operations.checks.safeguards import Safeguards
from backends.operations.progress import Progress, ProgressCallback, Stage, sending
from backends.operations.sending.baseline import Baseline, is_result_of, require_only_patched
from backends.operations.sending.heartbeat import SignOfLife
from backends.operations.sending.waiter import (
    SHOWN_WITHIN_S,
    Waiter,
    expects_migration,
    require_progress,
)
from backends.operations.states import STUCK_AFTER_S, WAITING, has_no_migration, is_busy
from backends.pacemaker.cib.editor import Editor
from backends.writer import Writer

_WRITES_PER_CHECK = 6
"""How often a write is made for a new epoch before the answers of the nodes count as too old."""
_AGAIN_AFTER_S = 1.0
"""The cluster state may not show yet that the node which took the command is lost."""


class Write(Struct, frozen=True):
    """One checked change of the cluster: a patch of the CIB, then commands of Pacemaker's tools."""

    wanted: Sequence[Command]
    """What the operation has asked for."""
    safeguard_edits: Sequence[Command]
    """The protection, tuning, Serialize orders and holds for the migrations that follow."""
    safeguards: Safeguards
    """Those of the whole operation, which tell what this login may write."""
    reverted: Sequence[Record]
    """The records whose temporary settings end with this write."""
    stage: Stage

    @property
    def edits(self) -> list[Command]:
        """The wanted commands that go into the patch."""
        return [each for each in self.wanted if each.edit is not None]

    @property
    def tool_commands(self) -> list[Command]:
        """The wanted commands that are sent as they are, after the patch."""
        return [each for each in self.wanted if each.edit is None]

    @property
    def all_edits(self) -> tuple[Command, ...]:
        """The requested CIB edits, and those that make the resulting migrations safe."""
        return (*self.edits, *self.safeguard_edits)

    @property
    def can_do_without_patch(self) -> bool:
        """Whether the wanted commands may be sent one by one if the patch is not permitted."""
        if self.safeguard_edits and self.safeguards.doubt is None:
            return False  # The operator counts on the safeguards.
        if not self.wanted:
            return False  # Only a patch can revert records.
        must_be_atomic = any(each.edit and each.edit.write for each in self.wanted)
        return not must_be_atomic


class Sender(Waiter, frozen=True):
    """Reports, journals and sends commands. Only `Run` has it send, after its checks."""

    journal: Journal
    report: ProgressCallback
    life: SignOfLife
    """The operation's heartbeat, which also has its id."""
    entries: tuple[JournalEntry, ...] = ()
    """The journal entries in which each command is noted."""
    subject: str = ""
    """The VM that its reports are about, if not that of its entry."""

    @property
    def entry(self) -> JournalEntry:
        """The first of its journal entries, which usually is the only one."""
        return self.entries[0]

    def say(self, stage: Stage, text: str, **more: Any) -> None:
        """Report progress to the operator. `more`: further fields of `Progress`."""
        self.report(Progress(self._subject, stage, text, **more))

    async def wait_for_migrations(self, stage: Stage = Stage.PREPARING) -> None:
        """Wait until a fresh state shows no migration, which a change would endanger.
        Raises `Unreachable` if Pacemaker does not answer; `Refused` if one would never end."""
        while True:
            if self.cluster.migrations:
                self.say(stage, WAITING)
                while not await self.until(has_no_migration, within_s=STUCK_AFTER_S, idle=True):
                    require_progress(self.cluster)
            if silence := (await self.backend.wait_for_answer()).stale_pacemaker():
                raise Unreachable(f"Pacemaker is not responding on any node: {silence.reason}")
            await self.backend.catch_up()
            if expects_migration(self.cluster, self.life.run):
                await self.until(
                    lambda now: not expects_migration(now, self.life.run),
                    within_s=SHOWN_WITHIN_S,
                    idle=True,
                )
            if has_no_migration(self.cluster):
                return

    async def remove_expired(self) -> None:
        """Remove what Pacemaker has ended of other operations' settings. That has no effect, so it
        is left for later if the cluster is busy, or if the write fails."""
        if not self.cluster.records:
            return
        with suppress(VmferryError):
            await self.backend.catch_up()
            cib, now = await self.backend.configuration(), self.backend.read_clock()
            patch = await run_in_thread(lambda: Editor(cib, self.life.owner, now).remove_expired())
            if patch is not None and not is_busy(self.cluster):
                await self._send(patch, Stage.CLEARING)

    @property
    def _epoch(self) -> int | None:
        """The CIB's epoch in the latest cluster state."""
        return None if self.cluster.version is None else self.cluster.version.epoch

    async def _commit(
        self, write: Write, baseline: Baseline, may_write: Callable[[Cluster], bool]
    ) -> bool:
        """Send a checked change for the CIB's newest epoch, and retry if an unrelated change came
        first. Return `False` if the safety checks have to be repeated."""
        tried = None
        for _ in range(_WRITES_PER_CHECK):
            baseline.add(await self.backend.configuration())
            if not await baseline.advance(write.wanted):
                return False  # Somebody has changed what the checks relied on.
            if baseline.cib is tried:
                return False  # The last attempt failed for another reason than a new epoch.
            if not may_write(self.cluster):
                return False
            tried = baseline.cib
            with suppress(Outdated):
                await self._write(write, baseline.cib)
                return True
            await self.backend.wait_for_answer()
            await self.backend.refresh()
        return False

    async def _write(self, write: Write, cib: bytes) -> None:
        """Send all edits as one patch for this CIB, then the other commands. Raises `Outdated`."""
        was_migrating = bool(self.cluster.migrations)
        remaining = write.tool_commands
        if is_temporary := any(each.edit and not each.edit.lasts for each in write.all_edits):
            await self.backend.compare_clocks()
        patch, epoch = await run_in_thread(self._make_patch, write, cib, write.all_edits)
        if patch is not None:
            if is_temporary:
                await self.life.show()  # A record without a heartbeat would look abandoned.
            if not await self._try_patch(write, cib, patch, epoch):
                # Pacemaker's tools may be allowed, and they write no record.
                remaining = list(write.wanted)
            if remaining and self.cluster.migrations and not was_migrating:
                raise Outdated("a migration has started in the meantime")
        for command in remaining:
            await self._send_tool_command(command, write.stage)

    def _make_patch(
        self, write: Write, cib: bytes, edits: Sequence[Command]
    ) -> tuple[Command | None, int]:
        """Return the CIB patch that makes these edits and reverts `write.reverted`, and the epoch
        that it applies to. The patch is `None` if nothing would change."""
        editor = Editor(cib, self.life.owner, self.backend.read_clock(), self.backend.read_lead_s())
        patch = editor.write(
            edits, write.reverted, write.safeguards.denied, followed_by=write.tool_commands
        )
        return patch, editor.epoch

    async def _try_patch(self, write: Write, cib: bytes, patch: Command, epoch: int) -> bool:
        """Send a write's patch. Return `False` if this login may not, and the write can do without
        it. Raises `Outdated` if the write has to be made again."""
        only_prepares = bool(write.tool_commands) and not write.edits
        stage = Stage.PREPARING if only_prepares else write.stage
        try:
            await self._send_patch(patch, epoch, write.edits, stage)
            if write.tool_commands and self._epoch != epoch + 1:
                # Somebody else has written too, and the tools do not check the epoch.
                await require_only_patched(self.backend, cib, patch, write.tool_commands)
        except (Unreachable, TimedOut) as error:
            # Only the answer may have been lost. A patch takes effect whole, and only once.
            await self.backend.wait_for_answer()
            await self.backend.refresh()
            if self.cluster.stale_pacemaker() is not None:
                raise
            if not await self._has_taken_effect(write, cib, patch):
                raise Outdated(error.what) from error
        except NotPermitted as error:
            if not write.can_do_without_patch:
                raise
            if write.safeguard_edits:
                warning = f"the migration is not protected: {error.what}"
                self.say(Stage.PREPARING, warning, is_note=True)
            return False
        return True

    async def _has_taken_effect(self, write: Write, before: bytes, patch: Command) -> bool:
        """Return whether the present CIB already contains the write's edits."""
        cib = await self.backend.configuration()
        if await run_in_thread(is_result_of, cib, before, patch):
            return True  # Made again, a permanent move would displace its own constraint.
        missing, _ = await run_in_thread(self._make_patch, write, cib, write.all_edits)
        return missing is None

    async def _send_tool_command(self, command: Command, stage: Stage) -> None:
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

    async def _send_patch(
        self, patch: Command, epoch: int, edits: Sequence[Command], stage: Stage
    ) -> None:
        """Send a patch, and wait until the cluster state shows the new epoch."""
        await self._send(patch, stage, edits)
        with suppress(VmferryError):
            await self.backend.refresh()
        if not await self.until(lambda _: (self._epoch or 0) > epoch, within_s=SHOWN_WITHIN_S):
            raise Outdated(f"{patch.name} has had no effect")

    async def _send(self, command: Command, stage: Stage, edits: Sequence[Command] = ()) -> None:
        """Report a command, journal it, and hand it to the `Writer`. `edits`: the parts of a
        patch."""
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
        """The VM that progress reports name; empty if there is none."""
        if self.subject:
            return self.subject
        return self.entry.intent.resource if self.entries else ""


def read_only_error() -> Refused:
    """Return the refusal of a change under `--read-only`."""
    return Refused("vmferry was started read-only", fix="start it without --read-only")
