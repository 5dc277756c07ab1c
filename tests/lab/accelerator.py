"""What runs the guests: QEMU's emulator TCG, or KVM if VMFERRY_LAB_ACCEL says so."""

from __future__ import annotations

import os
import subprocess
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from lab import cache, guest
from lab.system import ENVIRONMENT, LabError, wait, write

VARIABLE = "VMFERRY_LAB_ACCEL"
DEVICE = Path("/dev/kvm")
MARKER = "kvm"
"""A lab on KVM has this file. `node-init.sh` looks for it, too."""
TRIAL_S = 60
"""A KVM that is implemented in software needs about 5 s for a boot."""
_OR_EMULATE = "or leave out ACCEL=kvm to emulate the guests"


@dataclass(frozen=True, slots=True)
class Accelerator:
    name: str
    domain_type: str
    emulator: str


TCG = Accelerator("tcg", "qemu", f"/opt/lab/{cache.EMULATOR}")
KVM = Accelerator("kvm", "kvm", f"/usr/bin/{cache.EMULATOR}")
"""The script in /opt/lab works around a bug of TCG, so KVM does without it."""


def choose() -> Accelerator:
    """Return the accelerator of this process's labs. Raises LabError if its name is unknown."""
    name = os.environ.get(VARIABLE) or TCG.name
    for each in (TCG, KVM):
        if each.name == name:
            return each
    raise LabError(f"ACCEL={name} is not known. Use ACCEL=kvm, or ACCEL=tcg, which is the default.")


def store(base: Path) -> None:
    """Note the accelerator of a new lab, for the processes that boot its nodes or attach to it."""
    if choose() is KVM:
        write(base / MARKER, "")


def follow(base: Path) -> None:
    """Choose the accelerator of a lab that is up, so that guests defined from now on fit it.

    Raises LabError if the other one was asked for.
    """
    used = KVM if (base / MARKER).exists() else TCG
    if os.environ.get(VARIABLE) and choose() is not used:
        raise LabError(f"a lab with ACCEL={used.name} is up: run `make lab-down` first")
    os.environ[VARIABLE] = used.name


def require() -> None:
    """Raise LabError unless the chosen accelerator can run a guest here."""
    if choose() is TCG:
        return
    _open_device()
    cache.prepare()
    if failure := try_guest(KVM):
        raise LabError(
            f"{DEVICE} exists, but cannot run a guest: {failure}\n"
            "Look for the reason with dmesg, and stop any other hypervisor. In a virtual machine, "
            f"enable nested virtualization, {_OR_EMULATE}."
        )


def _open_device() -> None:
    try:
        os.close(os.open(DEVICE, os.O_RDWR))
    except PermissionError as error:
        raise LabError(
            f"{DEVICE} cannot be opened: {error.strerror}.\n"
            f"Run the lab as root. In a container, allow the device as with --device {DEVICE}, "
            f"{_OR_EMULATE}."
        ) from None
    except OSError as error:  # A device file without its driver gives ENODEV or ENXIO.
        raise LabError(
            f"KVM is not available, since {DEVICE} cannot be opened: {error.strerror}.\n"
            "Enable virtualization in the firmware (nested virtualization in a virtual machine) "
            f"and load kvm_intel or kvm_amd, {_OR_EMULATE}."
        ) from None


def try_guest(accelerator: Accelerator) -> str | None:
    """Boot the lab's guest outside a lab. Return why it has not run, or None if it has."""
    with TemporaryDirectory() as folder:
        console, log = Path(folder, "console"), Path(folder, "log")
        words = (
            *(cache.EMULATOR, "-accel", accelerator.name, "-machine", "pc", "-m", "32"),
            *("-nodefaults", "-display", "none", "-no-reboot", "-serial", f"file:{console}"),
            *("-kernel", str(cache.GUEST), "-append", "lab.name=trial"),
        )

        def has_run() -> bool:
            """The first tick needs no interrupt, so it proves too little."""
            last = guest.read_console(console)
            return last is not None and last.ticks > 1

        with log.open("w") as errors:
            qemu = subprocess.Popen(words, stdin=subprocess.DEVNULL, stderr=errors, env=ENVIRONMENT)
        with qemu:
            try:
                with suppress(LabError):
                    wait(lambda: has_run() or qemu.poll() is not None, TRIAL_S, "a guest runs", 0.1)
                if has_run():
                    return None
                return _explain(log.read_text(errors="replace"), qemu.poll())
            finally:
                qemu.terminate()


def _explain(log: str, exit_code: int | None) -> str:
    """After an internal error of KVM, QEMU prints that and the registers, and does not exit."""
    if errors := [line for line in log.splitlines() if "warning:" not in line]:
        return f'QEMU says "{errors[0]}".'
    if exit_code is None:
        return f"it has not booted within {TRIAL_S} s."
    return f"QEMU has ended with exit code {exit_code}."
