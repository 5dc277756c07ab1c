"""A guest as frozen data: what it needs of a host, and what state it keeps where."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from backends.model.huge_pages import HugePages


class Machine(Struct, frozen=True):
    """The virtual machine that QEMU has to provide."""

    kind: str = "kvm"
    """The type of the domain: `kvm`, `qemu`, …"""
    emulator: str = ""
    arch: str = "x86_64"
    type: str = ""
    cpu: str | None = None
    """The `<cpu>` element; `None` if it names no model, so that the guest has QEMU's default."""
    passthrough: bool = False
    disabled_features: tuple[str, ...] = ()
    """The features of the CPU that are hidden from the guest."""


class Disk(Struct, frozen=True):
    """A drive, or one of its backing files."""

    target: str
    kind: str = "file"
    """libvirt's type: `file`, `block`, `network`, `volume`, …"""
    path: str | None = None
    """The path on the node, for a file or a block device."""
    remote: str | None = None
    """The protocol and name of a network disk (`rbd pool/image`), the name of a volume, or the
    address of any other source."""
    cache: str | None = None
    writable: bool = True
    shareable: bool = False
    only_here: bool = False
    """Whether it is a network disk that the node itself serves."""
    pool: str | None = None
    volume: str | None = None
    device: str = "disk"
    """`disk`, `cdrom`, `floppy` or `lun`."""
    format: str | None = None
    bus: str | None = None
    transient: bool = False
    optional: bool = False
    """Whether libvirt drops a missing source and starts the guest anyway."""
    backing: tuple[Disk, ...] = ()
    """The backing files that the XML lists, the nearest first, and then qcow2's data files."""
    is_backing: bool = False
    """Whether it is a backing file."""
    mirror: str | None = None
    """The file to which a block job is writing."""
    hosts: tuple[tuple[str, str | None], ...] = ()
    """The name and the port of each server of a network disk."""
    user: str | None = None
    secret: str | None = None
    """The UUID or the usage of the secret with which `user` logs in."""
    config: str | None = None
    """The configuration file of the storage's client."""

    @property
    def protocol(self) -> str | None:
        return (self.remote or "").partition(" ")[0] if self.kind == "network" else None

    @property
    def source(self) -> str | None:
        """Return its path, `pool/volume` or remote name; `None` for an empty drive."""
        return self.path or (f"{self.pool}/{self.volume}" if self.volume else self.remote)


class Interface(Struct, frozen=True):
    """A network interface. Of a libvirt network, only the name counts: each host maps that to a
    bridge or device of its own."""

    kind: str
    network: str | None = None
    link: str | None = None
    """The bridge or device of the host; `None` if it has a network."""
    portgroup: str | None = None
    mac: str | None = None
    model: str | None = None
    source: str | None = None
    """The network, the link, or the path of a socket."""


class StateKind(StrEnum):
    NVRAM = "UEFI variables"
    TPM = "TPM"
    NVDIMM = "NVDIMM"
    PSTORE = "crash log"


class StateFile(Struct, frozen=True):
    """State that a guest keeps outside its disks."""

    kind: StateKind
    path: str | None = None
    """`None` on network storage, and where libvirt has yet to choose it."""
    persistent: bool = True
    """If not, libvirt deletes it at an undefine, and when a transient domain stops."""
    template: str | None = None


class Device(Struct, frozen=True):
    """A child of `<devices>`, without what libvirt chooses at each start."""

    tag: str
    kind: str = ""
    model: str = ""
    name: str = ""
    """What distinguishes it from others with its tag, such as a disk's target or a MAC address."""
    source: str = ""
    implicit: bool = False
    """Whether libvirt may add it to a definition that lacks it."""

    def __str__(self) -> str:
        return f"{self.tag} {self.name or self.source or self.model or self.kind}".rstrip()


class Socket(Struct, frozen=True):
    """What QEMU listens on. `port` is a fixed TCP port."""

    device: str
    address: str
    port: int | None = None


class Bindings(Struct, frozen=True):
    """The addresses, paths, CPUs and NUMA nodes of the host that the XML names."""

    sockets: tuple[Socket, ...] = ()
    paths: tuple[tuple[str, str], ...] = ()
    """Each with the device that uses it."""
    cpus: frozenset[int] = frozenset()
    cells: frozenset[int] = frozenset()


class MigrationBlocker(Struct, frozen=True):
    """Why a guest cannot be migrated, and what would allow it."""

    check: str
    seen: str
    why: str
    fix: str
    sure: bool = True
    """Whether every release refuses the migration."""
    until_libvirt: int | None = None
    """The last major release of libvirt that is known to refuse, where not every release does."""
    trait: str | None = None
    """See `Finding.trait`."""


class Capability(Struct, frozen=True):
    """A value that `virsh domcapabilities` has to list in an `<enum>` below `element`."""

    element: str
    enum: str
    value: str
    label: str


class Features(Struct, frozen=True):
    """What a guest uses that some installations of libvirt and QEMU lack."""

    capabilities: tuple[Capability, ...] = ()
    security_models: tuple[str, ...] = ()
    network_filters: tuple[str, ...] = ()
    tsc_hz: int | None = None


class Domain(Struct, frozen=True):
    """A running guest, libvirt's definition of one, or a config file."""

    name: str
    uuid: str | None = None
    xml: str = ""
    is_running: bool = False
    memory_bytes: int | None = None
    vcpus: int = 1
    current_vcpus: int = 1
    machine: Machine = Machine()
    firmware: str = "bios"
    """`bios` or `efi`."""
    boot_files: tuple[str, ...] = ()
    drives: tuple[Disk, ...] = ()
    """One for each `<disk>`, even if it is empty."""
    interfaces: tuple[Interface, ...] = ()
    console_networks: tuple[str, ...] = ()
    """The libvirt networks on which its graphical consoles listen."""
    host_devices: tuple[str, ...] = ()
    """The kinds of the host's devices that are passed through to it."""
    huge_pages: tuple[HugePages, ...] = ()
    secrets: tuple[str, ...] = ()
    """Each by its UUID or its usage."""
    state: tuple[StateFile, ...] = ()
    devices: tuple[Device, ...] = ()
    bindings: Bindings = Bindings()
    blockers: tuple[MigrationBlocker, ...] = ()
    features: Features = Features()
    unchecked: tuple[str, ...] = ()
    """Its elements that are unknown, or that no check judges."""

    @property
    def disks(self) -> tuple[Disk, ...]:
        """Return the drives that have a source, each followed by its backing files."""
        return tuple(
            disk for drive in self.drives for disk in (drive, *drive.backing) if disk.source
        )

    @property
    def networks(self) -> tuple[str, ...]:
        """Return the libvirt networks that have to be active on its host."""
        names = (each.network for each in self.interfaces if each.network)
        return tuple(dict.fromkeys((*names, *self.console_networks)))

    @property
    def links(self) -> tuple[str, ...]:
        """Return the bridges and network devices that it names directly."""
        return tuple(dict.fromkeys(each.link for each in self.interfaces if each.link))

    @property
    def tpm(self) -> StateFile | None:
        """Return the state of its emulated TPM."""
        return next((each for each in self.state if each.kind is StateKind.TPM), None)

    @property
    def nvram(self) -> StateFile | None:
        """Return its UEFI variables."""
        return next((each for each in self.state if each.kind is StateKind.NVRAM), None)
