"""Whether a migration copies the disks of a domain. Pure.

Copying is right for local disks, and wrong for shared ones.

Source: `qemuMigrationSrcNBDStorageCopy` of libvirt 9. It copies every disk that is neither
read-only, empty nor `<shareable/>`, or only those in `--migrate-disks`. It does not check whether
source and target are the very same disk. If a file is missing on the target, libvirt creates it; it
does not create block devices.
"""

from __future__ import annotations

import re

from backends.doctor.checks.storage.paths import Sharing
from backends.doctor.resources import Resource
from backends.domain.model import Disk

_COPYING = re.compile(r"--copy-storage-(?:all|inc)(?!\S)")
_NAMED = re.compile(r"--migrate-disks[ =](\S+)")


def is_copied(resource: Resource, disk: Disk) -> bool:
    """Whether the options for virsh make it copy this disk."""
    options = resource.parameters.get("migrate_options", "")
    named = _NAMED.search(options)
    listed = named is None or disk.target in named[1].split(",")
    copying = _COPYING.search(options) is not None
    return copying and listed and disk.writable and not disk.shareable


def is_the_same(how: Sharing) -> bool:
    """Whether the copy would overwrite its own source."""
    return how is Sharing.SHARED
