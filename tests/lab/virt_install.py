"""Guests as sites have them: made by `virt-install`, and unknown to Pacemaker.

`virt-install` runs on this machine and talks to a node's libvirt, so the nodes need not have it.
"""

from __future__ import annotations

from lab import accelerator
from lab.cib import MEMORY_MIB
from lab.lab import Lab
from lab.network import address
from lab.system import call

IMAGES, TEMPLATES, DATA = "/srv/lab/images", "/srv/lab/templates", "/srv/lab/data"
POOL, NETWORK = "vms", "office"
BIOS = ("--machine=pc", "--osinfo=debian11", "--boot=kernel=/srv/lab/boot/kernel")
UEFI = (
    *("--machine=q35", "--osinfo=debian11", "--boot=uefi,kernel=/srv/lab/boot/guest.efi"),
    # The guest's program is not signed.
    "--boot=firmware.feature0.name=secure-boot,firmware.feature0.enabled=no",
    # Otherwise libvirt on sid picks the firmware for AMD SEV, which keeps no variables.
    "--xml=./os/loader/@stateless=no",
    "--tpm=emulator,model=tpm-crb,version=2.0",
)


def with_uefi_and_tpm(lab: Lab, node: str, name: str) -> None:
    _install(lab, node, name, _create_image(lab, node, f"{IMAGES}/{name}.qcow2"), firmware=UEFI)


def with_chain(lab: Lab, node: str, name: str) -> None:
    backing = ("-F", "qcow2", "-b", _create_image(lab, node, f"{TEMPLATES}/base.qcow2"))
    _install(lab, node, name, _create_image(lab, node, f"{IMAGES}/{name}.qcow2", *backing))


def with_volume(lab: Lab, node: str, name: str) -> None:
    _create_image(lab, node, f"/srv/lab/{POOL}/{name}.qcow2")
    for each in lab.nodes:
        lab.run(each, "virsh", "pool-define-as", POOL, "dir", "--target", f"/srv/lab/{POOL}")
        lab.run(each, "virsh", f"pool-autostart {POOL}; pool-start {POOL}")
    _install(lab, node, name, f"source.pool={POOL},source.volume={name}.qcow2")


def with_network(lab: Lab, node: str, name: str) -> None:
    for each in lab.nodes:
        define_network(lab, each)
    disk = _create_image(lab, node, f"{IMAGES}/{name}.qcow2")
    _install(lab, node, name, disk, network=f"network={NETWORK}")


def with_hot_plugged_disk(lab: Lab, node: str, name: str) -> None:
    _install(lab, node, name, _create_image(lab, node, f"{IMAGES}/{name}.qcow2"))
    lab.wait_guest(name)
    plug_disk(lab, node, name, "vdb")


def plug_disk(lab: Lab, node: str, name: str, target: str) -> None:
    """Attach a new disk to the running guest, and to none of its definitions."""
    image = _create_image(lab, node, f"{DATA}/{name}-{target}.qcow2")
    options = ("--live", "--subdriver=qcow2", "--cache=none")
    lab.run(node, "virsh", "attach-disk", name, image, target, *options)


def define_network(lab: Lab, node: str, bridge: str = "br-vm") -> None:
    """Define and start the network on this bridge of a node, in place of an earlier one."""
    lab.run(node, "virsh", f"net-destroy {NETWORK}; net-undefine {NETWORK}", check=False)
    xml = f"<name>{NETWORK}</name><forward mode='bridge'/><bridge name='{bridge}'/>"
    lab.run(node, "virsh", "net-define", "/dev/stdin", stdin=f"<network>{xml}</network>")
    lab.run(node, "virsh", f"net-autostart {NETWORK}; net-start {NETWORK}")


def _create_image(lab: Lab, node: str, path: str, *options: str) -> str:
    lab.run(node, "mkdir", "-p", path.rpartition("/")[0])
    lab.run(node, "qemu-img", "create", "-f", "qcow2", *options, path, "8M")
    return path


def _install(
    lab: Lab,
    node: str,
    name: str,
    disk: str,
    *,
    firmware: tuple[str, ...] = BIOS,
    network: str = "bridge=br-vm",
) -> None:
    """Define and start a guest. Its other devices are the defaults of `virt-install`."""
    chosen = accelerator.choose()
    call(
        *lab.network.prefix(),
        *("virt-install", f"--connect=qemu+tcp://{address(node)}/system", f"--name={name}"),
        *("--import", "--noautoconsole", "--vcpus=1", "--graphics=vnc"),
        f"--virt-type={chosen.domain_type}",
        *firmware,
        f"--memory={MEMORY_MIB}",
        f"--boot=emulator={chosen.emulator},kernel_args=lab.name={name}",
        f"--disk={disk},driver.type=qcow2,cache=none",
        f"--network={network}",
        f"--serial=pty,log.file=/srv/lab/console/{name}.log,log.append=on",
    )
