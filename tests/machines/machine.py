"""One machine: its QEMU, its power, and commands on it."""

from __future__ import annotations

import json
import socket
import subprocess
import uuid
from pathlib import Path
from threading import Thread
from typing import Any

from lab import network
from lab.system import ENVIRONMENT, LabError, call, wait

PATIENCE_S = 900
ENDS_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL")
KERNEL_OPTIONS = (
    "root=/dev/vda rw console=ttyS0 net.ifnames=0 loglevel=4 fsck.mode=skip "
    # These save the emulator work. With fixed addresses it translates a library only once.
    "mitigations=off norandmaps nokaslr tsc=reliable no_timer_check init_on_alloc=0"
)


class Machine:
    """It boots again whenever it goes down, unless it is switched off or powers itself off."""

    def __init__(self, name: str, image: Path, directory: Path) -> None:
        self.name = name
        self._image = image
        self._directory = directory
        self._powered = False
        self._qemu: subprocess.Popen[bytes] | None = None
        self._supervisor: Thread | None = None

    @property
    def is_on(self) -> bool:
        return self._powered

    def run(self, script: str, *, check: bool = True) -> str:
        """The output of shell commands, run as root. Raises LabError at the first that fails."""
        ssh = ("ssh", "-F", self._directory / "ssh_config", self.name)
        return call("timeout", PATIENCE_S, *ssh, f"set -e\n{script}", check=check)

    def wait_until(self, condition: str) -> None:
        """Wait until a shell command succeeds, also across a boot."""
        script = f"if {condition}; then exit_status=0; fi >/dev/null; printf %s $exit_status"
        wait(lambda: self.run(script, check=False), PATIENCE_S, f"{self.name}: {condition}", 2)

    def switch_on(self, memory: Path | None = None) -> None:
        """Boot, or load the memory that `save` wrote and wait for `resume`."""
        if self._powered:
            return
        self._powered = True
        options = ("-S", "-incoming", f"exec:cat {memory}") if memory else ()
        self._supervisor = Thread(target=self._supervise, args=options, daemon=True)
        self._supervisor.start()
        if memory:
            wait(self._is_paused, PATIENCE_S, f"{self.name} has loaded its memory")

    def switch_off(self) -> None:
        """Cut the power."""
        self._powered = False
        while self._supervisor and self._supervisor.is_alive():
            if self._qemu:
                self._qemu.kill()
            self._supervisor.join(0.1)

    def pause(self) -> None:
        self._ask("stop")

    def resume(self) -> None:
        self._ask("cont")

    def save(self, memory: Path) -> None:
        """Write the memory of the paused machine to a file."""
        self._ask("migrate-set-parameters", {"max-bandwidth": 1 << 34})
        self._ask("migrate", {"uri": f"exec:cat >{memory}"})
        what = f"{self.name} has saved its memory"
        wait(lambda: self._ask("query-migrate")["status"] == "completed", PATIENCE_S, what)

    def _supervise(self, *options: str) -> None:
        while self._powered:
            self._qemu = subprocess.Popen(
                (*ENDS_WITH_PARENT, *self._command(), *options),
                stdin=subprocess.DEVNULL,
                cwd=self._directory,
                env=ENVIRONMENT,
            )
            if self._qemu.wait() or self._has_powered_off():
                self._powered = False
            options = ()

    def _has_powered_off(self) -> bool:
        """Check the kernel's last words: QEMU exits in the same way for a reboot."""
        console = (self._directory / f"{self.name}.console").read_bytes()
        return console.rstrip().endswith(b"reboot: Power down")

    def _command(self) -> tuple[str, ...]:
        name, identity = self.name, uuid.uuid5(uuid.NAMESPACE_DNS, self.name)
        mac = f"52:54:00:77:00:{network.address(name).removeprefix(network.PREFIX)}"
        options = f"{KERNEL_OPTIONS} systemd.hostname={name} systemd.machine_id={identity.hex}"
        return (
            *("qemu-system-x86_64", "-name", name, "-uuid", str(identity), "-nodefaults"),
            *("-accel", "tcg,tb-size=512", "-machine", "pc", "-cpu", "qemu64", "-m", "2048"),
            *("-display", "none", "-no-reboot", "-append", options),
            *("-kernel", f"{self._image}/vmlinuz", "-initrd", f"{self._image}/initrd"),
            *("-drive", f"file={name}-root.img,format=qcow2,if=virtio,cache=unsafe"),
            *("-drive", f"file={name}-data.img,format=raw,if=virtio,cache=unsafe"),
            *("-netdev", f"tap,id=net,ifname={name},script=no,downscript=no"),
            *("-device", f"virtio-net-pci,netdev=net,mac={mac},romfile=,speed=1000,duplex=full"),
            *("-device", "virtio-rng-pci", "-device", "i6300esb"),
            *("-chardev", f"file,id=console,path={name}.console,append=on"),
            *("-serial", "chardev:console", "-qmp", f"unix:{name}.qmp,server=on,wait=off"),
        )

    def _is_paused(self) -> bool:
        if not self._powered:
            raise LabError(f"the QEMU of {self.name} has failed")
        try:
            return self._ask("query-status")["status"] == "paused"
        except OSError:  # it does not listen yet
            return False

    def _ask(self, command: str, arguments: dict[str, object] | None = None) -> Any:
        with socket.socket(socket.AF_UNIX) as monitor, monitor.makefile() as lines:
            monitor.connect(f"{self._directory}/{self.name}.qmp")
            for name, values in (("qmp_capabilities", {}), (command, arguments or {})):
                monitor.sendall(
                    json.dumps({"execute": name, "arguments": values, "id": 1}).encode()
                )
                reply = next(message for message in map(json.loads, lines) if "id" in message)
        if "error" in reply:
            raise LabError(f"{self.name}: {command}: {reply['error']['desc']}")
        return reply["return"]
