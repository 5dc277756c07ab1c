"""What runs in a VM of the lab, and what its console prints."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

from lab.files import FILES
from lab.system import call

TICK = re.compile(
    rb"^LAB \S+ boot_id=(?P<boot_id>[0-9a-f-]{36}) boots=(?P<boots>\d+) tick=(?P<ticks>\d+)\r?$",
    re.MULTILINE,
)
TAIL_BYTES = 4096
FREESTANDING = (
    *("-m32", "-O2", "-ffreestanding", "-fno-pic", "-fno-stack-protector", "-fcf-protection=none"),
    *("-fno-asynchronous-unwind-tables", "-mgeneral-regs-only", "-nostdlib", "-static", "-s"),
    "-Wl,-n,--build-id=none,-Ttext=0x100000,--no-warn-rwx-segments",
)
"""For a program without an operating system, which is loaded at 1 MiB."""
UEFI_OBJECT = (
    *("-c", "-std=gnu17", "-O1", "-ffreestanding", "-fpie", "-fno-stack-protector", "-fno-ident"),
    *("-fcf-protection=none", "-fno-asynchronous-unwind-tables", "-mgeneral-regs-only"),
    *("-mno-red-zone", "-fno-merge-constants"),
)
UEFI_APPLICATION = ("-m", "i386pep", "--subsystem=10", "--entry=run", "--file-alignment=4096", "-s")


@dataclass(frozen=True, slots=True)
class Guest:
    """What a guest last said of itself: which boot it is in and how many seconds it has counted."""

    boot_id: str
    boots: int
    ticks: int


def read_console(console: Path) -> Guest | None:
    """The last whole tick on a console; None before the first."""
    try:
        with console.open("rb") as stream:
            stream.seek(max(0, os.fstat(stream.fileno()).st_size - TAIL_BYTES))
            tail = stream.read()
    except FileNotFoundError:
        return None
    ticks = list(TICK.finditer(tail[: tail.rfind(b"\n") + 1]))
    if not ticks:
        return None
    last = ticks[-1]
    return Guest(last["boot_id"].decode(), int(last["boots"]), int(last["ticks"]))


def ran_twice(console: Path, since_bytes: int) -> bool:
    """Whether two guests wrote there at the same time: one that was replaced ticked once more."""
    try:
        with console.open("rb") as stream:
            stream.seek(since_bytes)
            told = [tick["boot_id"] for tick in TICK.finditer(stream.read())]
    except FileNotFoundError:
        return False
    changes = sum(one != other for one, other in pairwise(told))
    return changes >= len(set(told)) > 1


def build(kernel: Path) -> None:
    """Compile the guest's program, which QEMU loads as a kernel."""
    built = kernel.with_suffix(".new")
    call("gcc", *FREESTANDING, "-o", built, FILES / "guest.c")
    built.rename(kernel)


def build_for_uefi(application: Path) -> None:
    """Compile the program of guests with UEFI, which the firmware loads."""
    compiled, built = application.with_suffix(".o"), application.with_suffix(".new")
    call("gcc", *UEFI_OBJECT, "-o", compiled, FILES / "uefi-guest.c")
    call("ld", *UEFI_APPLICATION, "-o", built, compiled)
    built.rename(application)
