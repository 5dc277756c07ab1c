"""Tells whether the guest or its config file has changed, where the two differ.

The guest has booted from the file. So what it had then, and the file lacks now, was edited out of
the file. What it did not have then, it got while it ran.
"""

from __future__ import annotations

import re
from enum import StrEnum

from msgspec import Struct

from backends.domain.boots import Process
from backends.domain.comparison import Difference, compare
from backends.domain.model import Disk, Domain
from backends.domain.parser import parse_document
from backends.domain.values import text


class Origin(StrEnum):
    GUEST = "guest"
    """The file is outdated."""
    FILE = "file"
    """An edit waits for the next start."""
    UNKNOWN = "unknown"


class FileHistory(Struct, frozen=True):
    """When a config file was last changed, in epoch seconds."""

    modified_at: float
    """Its mtime, which `cp -p` sets back."""
    touched_at: float
    """Its ctime, which `chmod` moves on."""
    fixed_at: float = 0
    """When `fix` last replaced it."""
    before_fix: Domain | None = None


class Evidence(Struct, frozen=True):
    process: Process | None = None
    """The guest's earliest known process."""
    file: FileHistory | None = None

    @property
    def is_untouched(self) -> bool:
        """Whether the file is known to be older than the guest's boot."""
        if self.process is None or self.file is None or self.process.is_incoming:
            return False
        return self.file.touched_at < self.process.started_at


def find_origins(guest: Domain, file: Domain, evidence: Evidence) -> dict[Difference, Origin]:
    """Return the differences, each with the side that has made it."""
    return {each: _find_origin(each, guest, file, evidence) for each in compare(guest, file)}


def _find_origin(difference: Difference, guest: Domain, file: Domain, evidence: Evidence) -> Origin:
    if not difference.lost:
        return Origin.FILE
    if evidence.is_untouched:
        return Origin.GUEST
    if difference.tag == "uuid":  # No running guest changes it, but libvirt makes up a missing one.
        return Origin.FILE if file.uuid else Origin.GUEST
    process, history = evidence.process, evidence.file
    if process is None or history is None:
        return Origin.GUEST if difference.is_overlay else Origin.UNKNOWN
    i, k = difference.guest_index, difference.definition_index
    if difference.is_of_disk and i is not None and k is not None:
        return _judge_image(difference, guest.drives[i], file.drives[k], process, history)
    was_there = _was_there(difference, guest, file, process)
    if was_there is None:
        return Origin.UNKNOWN
    if was_there:
        return Origin.FILE if _is_edited(process, history) else Origin.UNKNOWN
    if process.started_at < history.fixed_at < history.modified_at:
        return Origin.UNKNOWN  # `fix` may have saved it, and somebody has taken it out again.
    return Origin.GUEST


def _is_edited(process: Process, history: FileHistory) -> bool:
    return not process.is_incoming and history.modified_at > process.started_at


def _judge_image(
    difference: Difference, disk: Disk, stored: Disk, process: Process, history: FileHistory
) -> Origin:
    """Judge a disk whose image in the file is not that of the guest."""
    if disk.source == stored.source:
        return Origin.GUEST  # A block job has changed the backing chain.
    is_as_booted = _has_image(process, disk)
    if difference.is_overlay:
        is_reverted = is_as_booted and _is_edited(process, history)
        # A revert cannot be told from an old copy of the file that was deployed again.
        return Origin.UNKNOWN if is_reverted else Origin.GUEST
    if _has_image(process, stored):
        return Origin.GUEST  # A block commit or copy has taken the guest off that image.
    if history.fixed_at > process.started_at and _was_written_by_fix(stored, history):
        return Origin.GUEST  # An overlay that `fix` had saved is merged.
    # The file may name a new image, or an overlay that somebody had saved and that is merged now.
    return Origin.UNKNOWN


def _was_written_by_fix(stored: Disk, history: FileHistory) -> bool:
    if history.before_fix is None or history.modified_at > history.fixed_at:
        return False
    return all(each.source != stored.source for each in history.before_fix.drives)


def _was_there(
    difference: Difference, guest: Domain, file: Domain, process: Process
) -> bool | None:
    """Return whether the process began with what the file lacks; `None` if that does not show."""
    index = difference.guest_index
    if index is None:
        found = re.search(r"^-smp (\d{1,5})", process.arguments, re.MULTILINE)
        count = int(found[1]) if found else None
        is_either = count in (guest.current_vcpus, file.current_vcpus)
        return count == guest.current_vcpus if is_either else None
    if difference.is_of_disk:
        disk = guest.drives[index]
        return any(_has_image(process, layer) for layer in (disk, *disk.backing))
    device = parse_document(guest.xml).findall(f"devices/{difference.tag}")[index]
    if mac := text(device, "self::*[@type!='hostdev']/mac/@address"):
        return mac.lower() in process.arguments
    if alias := text(device, "alias/@name"):
        return _has_value(process, '"id":"|,id=', alias)
    return None


def _has_image(process: Process, disk: Disk) -> bool:
    if disk.path:
        return _has_value(process, '"filename":"|file=', disk.path)
    # QEMU gets a volume as a path, and the name of a network disk in parts.
    name = re.split("[/ ]", disk.source or "")[-1]
    return _has_value(process, '(?:"image"|"path"|"export"|"lun"):"?|/', name)


def _has_value(process: Process, key: str, value: str) -> bool:
    """Look for a whole value after the pattern `key`, in QEMU's JSON or in its older syntax."""
    quoted = re.escape(value.replace("'", "'\\''"))  # The log quotes as a shell would.
    return re.search(rf"""(?:{key}){quoted}(?:["',:}}]| \\)""", process.arguments) is not None
