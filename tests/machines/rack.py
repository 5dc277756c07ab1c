"""Both machines with their network, SAN and power switch."""

from __future__ import annotations

import subprocess
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from socketserver import StreamRequestHandler, TCPServer
from threading import Thread

from lab import cache, network
from lab.system import ENVIRONMENT, call, wait, write
from machines.machine import ENDS_WITH_PARENT, PATIENCE_S, Machine

NODES = ("alpha", "bravo")
FILER = "charlie"
"""A machine outside the cluster. It is off unless a profile switches it on."""
HOSTS = (*NODES, FILER)
LUNS = {1: "512M", 2: "16M"}
TARGET = "iqn.2026-01.test.lab:san"
POWER_PORT = 7000


class Rack:
    """See `running`. `directory` has the disks, and the console of each machine."""

    def __init__(self, image: Path, directory: Path) -> None:
        self.directory = directory
        self.ssh_config = directory / "ssh_config"
        self.machines = {name: Machine(name, image, directory) for name in NODES}
        self.alpha, self.bravo = self.machines.values()
        self.filer = Machine(FILER, image, directory)
        self.hosts = {**self.machines, FILER: self.filer}
        self.fenced: list[str] = []

    @property
    def powered(self) -> list[Machine]:
        return [machine for machine in self.hosts.values() if machine.is_on]

    def save(self, snapshot: Path) -> None:
        """Keep memory and disks as they are at one moment. The machines do not go on."""
        self.log_out()
        for machine in self.powered:
            machine.pause()
        for machine in self.powered:
            machine.save(snapshot / f"{machine.name}.memory")
        _copy_disks(self.directory, snapshot)

    def log_out(self) -> None:
        """End the shared SSH connections."""
        for name in HOSTS:
            call("ssh", "-F", self.ssh_config, "-O", "exit", name, check=False)


@contextmanager
def running(image: Path, snapshot: Path | None = None) -> Iterator[Rack]:
    """Boot the machines, or let them go on from a snapshot, which stays as it is.

    Meanwhile this thread is in their network, which has no way out.
    """
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="machines-")))
        rack = Rack(image, directory)
        if snapshot:
            _copy_disks(snapshot, directory)
        else:
            _make_disks(image, directory)
        _write_ssh_config(rack)
        for part in (_network(), _san(directory), _power_switch(rack)):
            stack.enter_context(part)
        for name, machine in rack.hosts.items():
            stack.callback(machine.switch_off)
            memory = snapshot and snapshot / f"{name}.memory"
            if memory.exists() if memory else name in NODES:
                machine.switch_on(memory)
        stack.callback(rack.log_out)
        if snapshot:
            for machine in rack.powered:
                machine.resume()
        with ThreadPoolExecutor() as pool:
            list(pool.map(_wake, rack.powered))
        yield rack


def _wake(machine: Machine) -> None:
    # The SAN has forgotten the sessions of a snapshot. A read waits for the new login.
    machine.wait_until("[ ! -e /dev/sda ] || dd if=/dev/sda iflag=direct count=1")
    machine.run(f"date --set @{time.time()}")
    # The emulator has to translate each program anew: its first run is much slower.
    machine.run("crm_mon --output-as xml; cibadmin --query; virsh list", check=False)


def _make_disks(image: Path, directory: Path) -> None:
    overlay = ("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", image / "root.img")
    for name in HOSTS:
        call(*overlay, directory / f"{name}-root.img")
        call("truncate", "--size", "64M", directory / f"{name}-data.img")
    for number, size in LUNS.items():
        call("truncate", "--size", size, directory / f"lun{number}.img")


def _copy_disks(source: Path, target: Path) -> None:
    call("cp", "--sparse=always", *source.glob("*.img"), target)


def _write_ssh_config(rack: Rack) -> None:
    addresses = {name: network.address(name) for name in HOSTS}
    known_hosts = rack.directory / "known_hosts"
    write(known_hosts, f"{','.join(addresses.values())} {cache.public('host-alpha')}")
    write(
        rack.ssh_config,
        "".join(f"Host {name}\n  HostName {address}\n" for name, address in addresses.items())
        + f"""Host *
  User root
  IdentityFile {cache.key("operator")}
  IdentitiesOnly yes
  UserKnownHostsFile {known_hosts}
  ServerAliveInterval 15
  ControlMaster auto
  ControlPersist 120
  ControlPath {rack.directory}/%n.ssh
""",
    )


@contextmanager
def _network() -> Iterator[None]:
    home = network.namespace_of("thread-self")
    network.unshare()
    try:
        network.build()
        for name in HOSTS:
            call("ip", "tuntap", "add", name, "mode", "tap")
            call("ip", "link", "set", name, "master", "br0", "up")
        yield
    finally:
        network.enter(home)


@contextmanager
def _san(directory: Path) -> Iterator[None]:
    environment = {**ENVIRONMENT, "TGT_IPC_SOCKET": f"{directory}/tgt"}

    def tgtadm(words: str, check: bool = True) -> str:
        return call("tgtadm", "-L", "iscsi", *words.split(), check=check, environment=environment)

    command = (*ENDS_WITH_PARENT, "tgtd", "-f", "--iscsi", f"portal={network.OPERATOR}:3260")
    with subprocess.Popen(command, env=environment, stderr=subprocess.DEVNULL) as daemon:
        try:
            wait(lambda: tgtadm("--mode system --op show", False), PATIENCE_S, "tgtd answers")
            tgtadm(f"--mode target --op new --tid 1 --targetname {TARGET}")
            for lun in LUNS:
                tgtadm(f"--mode lu --op new --tid 1 --lun {lun} -b {directory}/lun{lun}.img")
            tgtadm("--mode target --op bind --tid 1 --initiator-address ALL")
            yield
        finally:
            daemon.kill()


@contextmanager
def _power_switch(rack: Rack) -> Iterator[None]:
    class Request(StreamRequestHandler):
        def handle(self) -> None:
            action, _, name = self.rfile.readline().decode().strip().partition(" ")
            if action in ("off", "reboot"):
                rack.fenced.append(name)
                rack.hosts[name].switch_off()
            if action in ("on", "reboot"):
                rack.hosts[name].switch_on()
            self.wfile.write(b"ok\n")

    with TCPServer((network.OPERATOR, POWER_PORT), Request) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()
