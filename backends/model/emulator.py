"""What a QEMU can do in a migration, and the probes that find it out."""

from __future__ import annotations

import re
import shlex

from msgspec import Struct

from backends.model.findings import Probe

Version = tuple[int, ...]

# libvirt tells the version of a running QEMU only through its monitor, which taints the domain.
# The process keeps its program even after an update has replaced the file. It also maps its
# libraries and the guest's kernel privately, but keeps only the files with memory open.
_RUNNING = r"""
read -r pid <"/run/libvirt/qemu/$1.pid"
grep -a -o -e 'QEMU emulator version [0-9.]*' -e ZSTD_compressStream2 "/proc/$pid/exe"
readlink "/proc/$pid/exe" && grep Cpus_allowed: "/proc/$pid/status"
echo "flash: $(grep -a -c pflash "/proc/$pid/cmdline")"
readlink "/proc/$pid/fd"/* | awk '!is_map { is_open[$0]; files++; next }
{ path = substr($0, index($0, "/")); maps++ }
$2 ~ /w/ && $6 ~ /^\// && ($2 ~ /s/ || path in is_open) { print "maps " path }
END { if (files && maps) print "end of maps" }' - is_map=1 "/proc/$pid/maps"
"""
_NO_LASTING_MEMORY = re.compile(
    r"(/memfd:.*|/\[aio]|/dev/zero|/SYSV\w+|.*/qemu_back_mem\.[^/]*) \(deleted\)"
    r"|/dev/(vfio/|vhost-|dri/|infiniband/|nvidia).*"
)
"""Files that each QEMU makes anew, as for huge pages, and the registers of devices. Any other file
may still exist on the target, even if somebody has deleted it here."""
_USUAL_PATH = re.compile(r"^/usr/(libexec/qemu-kvm|bin/qemu-system-)", re.MULTILINE)
INSTALLED_ZSTD = Probe(
    "installed zstd",
    'grep -a -l -s ZSTD_decompressStream /usr/libexec/qemu-kvm "/usr/bin/qemu-system-$(uname -m)"',
)
"""Prints the path of the node's default QEMU if that has zstd. libvirt's capabilities omit it."""


class Emulator(Struct, frozen=True):
    """The QEMU that runs a guest. After an update, that is not the installed one."""

    version: Version | None = None
    has_zstd: bool = False
    """False for a QEMU in an unusual place, since nothing is known of its twin on the target."""
    cpus: int = 0
    """On how many CPUs the threads of a migration may run. `emulatorpin` confines them."""
    memory_files: tuple[str, ...] | None = None
    """The files with memory of the guest that outlast QEMU; `None` if they are not known."""
    has_flash: bool = True
    """Whether it may have UEFI, whose code and variables a target loads from its own files."""

    @property
    def arrives_in_empty_memory(self) -> bool:
        """Whether a target is known to begin with nothing but zeros. Parallel streams rely on that,
        and do not write the pages that are empty (QEMU's commit 5ef7e26bdb)."""
        return self.memory_files == () and not self.has_flash


def running_probe(domain: str) -> Probe:
    """Return the probe whose answer `parse_emulator` reads. It needs root."""
    return Probe(f"running-qemu {domain}", f"set -- {shlex.quote(domain)}{_RUNNING}")


def parse_emulator(text: str) -> Emulator:
    version = re.search(r"^QEMU emulator version (\d.*)", text, re.MULTILINE)
    mask = re.search(r"^Cpus_allowed:\s*([0-9a-f][0-9a-f,]*)$", text, re.MULTILINE)
    mapped, lines = re.findall(r"^maps (.*)", text, re.MULTILINE), text.splitlines()
    files = {path for path in mapped if not _NO_LASTING_MEMORY.fullmatch(path)}
    return Emulator(
        parse_version(version and version[1]),
        "ZSTD_compressStream2" in text and _USUAL_PATH.search(text) is not None,
        int(mask[1].replace(",", ""), 16).bit_count() if mask else 0,
        memory_files=tuple(sorted(files)) if "end of maps" in lines else None,
        has_flash="flash: 0" not in lines,
    )


def parse_version(text: str | None) -> Version | None:
    """Return the numbers of a text such as `9.2.1`; `None` if it has none."""
    found = re.search(r"(\d{1,4})\.(\d{1,4})\.(\d{1,4})", text or "")
    return tuple(map(int, found.groups())) if found else None


def loses_cleared_pages(version: Version) -> bool:
    """Return whether this QEMU corrupts a guest's memory when it sends it compressed. It drops each
    packet that has only pages of zeros, which then keep their old content on the target."""
    return (9, 0, 0) <= version < (9, 1, 3) or version == (9, 2, 0)
