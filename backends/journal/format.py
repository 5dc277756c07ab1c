"""The lines of a journal file, as they are on disk. Pure.

Format 2 begins with a line that names the format and the vmferry that wrote it. Format 1 had no
such line. The intent follows, then notes, and finally the outcome, once the workflow has ended.
Fields, tags and kinds must keep their names, because files of every earlier version are read. A new
field with a default needs no new format. A change that an older vmferry must not ignore does.
"""

from __future__ import annotations

import msgspec

from backends.journal.fingerprint import Fingerprint, Recorded
from backends.model.change import Hold, Step
from backends.model.cluster import Constraint
from backends.model.plan import Command
from backends.model.reboot import RollingReboot
from backends.model.vm_settings import BlockedOperation

FORMAT = 2

Calls = tuple[tuple[str, str, int, float | None], ...]
"""A VM's operation history: node, task, call id, and time in epoch seconds."""
Trip = tuple[str, str | None, str | None]
"""A VM, its node before, and its node afterwards; `None` where it was stopped."""


class Header(msgspec.Struct, frozen=True, tag="journal"):
    """The first line, since format 2."""

    format: int = FORMAT
    vmferry: str = ""
    """The version that wrote the file."""


class Evacuee(msgspec.Struct, frozen=True):
    """A VM that was on the node when its evacuation began."""

    vm: str
    target: str | None
    """Where it was to go; `None` if it was not to be moved."""
    reboot: bool
    """Whether the operator confirmed that its guest is stopped."""
    calls: Calls = ()


class Intent(msgspec.Struct, frozen=True, tag="intent"):
    """What a workflow is to do: enough to finish it without the process that began it."""

    kind: str
    cluster: str | None
    vm: str
    source: str | None
    target: str | None
    reboot: bool
    at: float
    calls: Calls = ()
    """The VM's operation history when the workflow began."""
    maintenance: str | None = None
    """The VM's own maintenance attribute when the workflow began. It is restored at the end."""
    confirmed: tuple[str, ...] = ()
    """The VMs whose guests may be stopped by a move or after it, as the operator confirmed."""
    keep: bool = False
    """Whether a move leaves its constraint. The evacuation that it is part of removes it."""
    way: str | None = None
    """Of an evacuation: by standby or VM by VM. Its `source` is the node, and its `vm` is empty.
    The guards that it sets have the same `way`. Of a fix: when it is applied."""
    evacuees: tuple[Evacuee, ...] = ()
    commands: tuple[Command, ...] = ()
    """Of a fix: all commands that are to be sent."""
    steps: tuple[Step, ...] = ()
    """Of a change, such as a restart: its commands, and what proves each of them."""
    undo: tuple[Step, ...] = ()
    """Of a change: what takes it back."""
    undoes: float | None = None
    """Of a change or a move that takes back an earlier action: its `queued_at`, or its `at`."""
    undo_until: float | None = None
    """When the constraint that `undo` sets again expires."""
    removed: tuple[Constraint, ...] = ()
    """Of a move: the earlier bans and preferences of its VM, which are removed with its own."""
    queued_at: float | None = None
    """Of a move: the same for all that were confirmed together."""
    fingerprint: Fingerprint | None = None
    """Of the cluster when the workflow began; `None` in format 1."""
    rolling_reboot: RollingReboot | None = None

    @property
    def consented(self) -> tuple[str, ...]:
        """All guests whose stop the operator has confirmed."""
        own = self.confirmed or ((self.vm,) if self.reboot and self.vm else ())
        return (*own, *(each.vm for each in self.evacuees if each.reboot))

    @property
    def recorded(self) -> tuple[Recorded, ...]:
        """The complete operation histories of the VMs concerned, when the workflow began."""
        histories = ((self.vm, self.calls), *((each.vm, each.calls) for each in self.evacuees))
        return tuple((vm, *call) for vm, calls in histories for call in calls)


class Note(msgspec.Struct, frozen=True, tag="note"):
    """What is about to be done, or what was seen."""

    at: float
    stage: str
    text: str
    command: str | None = None
    node: str | None = None
    places: tuple[tuple[str, str], ...] = ()
    """VMs, and the nodes where they were."""
    accepted: tuple[str, ...] = ()
    """The problems that the operator has accepted, as `Problem.key`."""
    blocked: tuple[BlockedOperation, ...] = ()
    """The operations that have `on-fail=block` until the end of a rolling reboot."""
    trips: tuple[Trip, ...] = ()
    """The VMs that a change has moved, stopped or started."""
    fingerprint: Fingerprint | None = None
    """Replaces that of the intent, whose operations are deleted by the reboots of the nodes."""
    holds: tuple[Hold, ...] = ()
    """The resources that a rescue puts into maintenance besides its VM."""


class Closed(msgspec.Struct, frozen=True, tag="closed"):
    at: float
    outcome: str


Entry = Intent | Note | Closed

encode = msgspec.json.Encoder().encode
_decode = msgspec.json.Decoder(Header | Entry).decode


class Contents(msgspec.Struct, frozen=True):
    """The contents of a journal file, as far as this version understands them."""

    entries: tuple[Entry, ...] = ()
    """The intent comes first; without one there are no entries."""
    whole: bytes = b""
    """The bytes of the file, without a last line that a crash has cut off. Nothing was sent for
    such a line, since a line is completely on disk before its command is sent."""
    trouble: str | None = None
    """Why this version cannot finish the workflow."""
    is_damaged: bool = False
    """Whether a line in the middle cannot be read."""

    @property
    def has_ended(self) -> bool:
        return bool(self.entries) and isinstance(self.entries[-1], Closed)


def read(data: bytes) -> Contents:
    """Parse a whole file."""
    lines = data.splitlines(keepends=True)
    read_lines = list(map(_read_line, lines))
    if lines and isinstance(read_lines[-1], str) and not lines[-1].endswith(b"\n"):
        del lines[-1], read_lines[-1]
    whole = b"".join(lines)
    if read_lines and isinstance(header := read_lines[0], Header):
        if header.format > FORMAT:
            by = f"vmferry {header.vmferry}" if header.vmferry else "a later version of vmferry"
            return Contents(whole=whole, trouble=f"{by} wrote it in another format")
        del read_lines[0]
    if not read_lines:
        return Contents(whole=whole, trouble="its first line is truncated" if data else None)
    if not isinstance(read_lines[0], Intent):
        why = read_lines[0] if isinstance(read_lines[0], str) else "its beginning is missing"
        return Contents(whole=whole, trouble=f"it is damaged: {why}")
    renewed = [e.fingerprint for e in read_lines if isinstance(e, Note) and e.fingerprint]
    if renewed:
        read_lines[0] = msgspec.structs.replace(read_lines[0], fingerprint=renewed[-1])
    entries = tuple(each for each in read_lines if isinstance(each, Intent | Note | Closed))
    return Contents(entries, whole, is_damaged=len(entries) < len(read_lines))


def _read_line(line: bytes) -> Header | Entry | str:
    """The parsed line, or why it cannot be parsed."""
    try:
        return _decode(line)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        return str(error)
