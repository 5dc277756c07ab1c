"""Real storage, locking, fencing and networks for a lab of three nodes, in any combination.

Each stack has a script in `files/stacks`. A lab with stacks has their guests instead of the usual
ones. The profile `enterprise` is set up like a stack, but changes only the nodes.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from typing import TYPE_CHECKING

from lab import bmc, cache, enterprise, files, packages
from lab.cib import VM, VMS
from lab.network import address
from lab.system import LabError

if TYPE_CHECKING:
    from lab.node import Node

NODES = cache.NODE_NAMES[:3]
CEPH_SECRET = "7c0ffee0-0000-4000-8000-000000000002"
SCRIPT_S = 600
VARIABLE = "VMFERRY_LAB_PROFILE"


@dataclass(frozen=True, slots=True)
class Stack:
    packages: tuple[str, ...]
    vms: tuple[VM, ...]


def _writer(name: str, **disk: str) -> VM:
    return VM(name, "alpha", buffer_mib=8, memory_mib=32, write_every_s=2, **disk)


_MONITORS = "".join(f"<host name='{address(node)}'/>" for node in NODES)
_RBD = (
    f"<auth username='libvirt'><secret type='ceph' uuid='{CEPH_SECRET}'/></auth>"
    f"<source protocol='rbd' name='vms/{{name}}'>{_MONITORS}</source>"
)
_GFAPI = "<source protocol='gluster' name='gv/{name}.img'><host name='localhost'/></source>"
_ON_A_FILE = (_writer("web2"),)

STACKS = {
    "ceph": Stack(
        ("ceph-common", "ceph-mgr", "ceph-mon", "ceph-osd", "logrotate", "qemu-block-extra"),
        (_writer("rbd1", disk_type="network", source=_RBD),),
    ),
    "gluster": Stack(
        ("glusterfs-client", "glusterfs-server", "qemu-block-extra"),
        (
            _writer("fuse1", source="<source file='/mnt/gv/{name}.img'/>"),
            _writer("pool1", disk_type="volume", source="<source pool='gv' volume='{name}.img'/>"),
            _writer("gfapi1", disk_type="network", source=_GFAPI),
        ),
    ),
    "virtlockd": Stack((), _ON_A_FILE),
    "ipmi": Stack(("fence-agents", "ipmitool", "openipmi"), _ON_A_FILE),
    "links": Stack((), _ON_A_FILE),
    "tls": Stack(("gnutls-bin",), _ON_A_FILE),
}
PROFILES = STACKS | {enterprise.NAME: Stack((), ())}


def choose(names: Sequence[str] = ()) -> tuple[str, ...]:
    """Return these profiles, or else those that VMFERRY_LAB_PROFILE names. Raises LabError."""
    chosen = tuple(names or os.environ.get(VARIABLE, "").replace(",", " ").split())
    if unknown := set(chosen) - set(PROFILES):
        raise LabError(f"no profile {', '.join(sorted(unknown))}: {', '.join(PROFILES)}")
    if enterprise.NAME in chosen and len(chosen) > 1:
        raise LabError("the profile enterprise cannot be combined: the others configure libvirtd")
    return chosen


def install(names: Sequence[str]) -> None:
    """Install the packages of these stacks. Raises LabError."""
    if enterprise.NAME in names:
        enterprise.prepare()
    if wanted := [package for name in names for package in PROFILES[name].packages]:
        with cache.locked():
            packages.install(cache.DIRECTORY / "apt.log", wanted)


def list_vms(names: Sequence[str]) -> tuple[VM, ...]:
    """Return the VMs of a lab with these stacks; without any, the usual ones."""
    vms = dict.fromkeys(vm for name in names for vm in PROFILES[name].vms)
    return tuple(VM(**asdict(vm) | {"tls": "tls" in names}) for vm in vms) or VMS


def twin(vm: VM) -> VM:
    """Return a VM like this one, on a spare disk of the same storage."""
    return VM(**asdict(vm) | {"name": f"{vm.name}-twin"})


def set_up(names: Sequence[str], nodes: Sequence[Node]) -> None:
    """Run the scripts of these stacks on nodes that have no daemons yet. Raises LabError."""
    with ThreadPoolExecutor(len(STACKS) * len(nodes)) as pool:
        for done in [pool.submit(_set_up, name, node) for name in names for node in nodes]:
            done.result()


def _set_up(name: str, node: Node) -> None:
    images = " ".join(each.name for vm in PROFILES[name].vms for each in (vm, twin(vm)))
    run(node, f"IMAGES='{images}'\n{files.text(f'stacks/{name}.sh')}")


def run(node: Node, script: str, *, check: bool = True) -> str:
    """Run a script on a node, after `common.sh`, and return its output. Raises LabError."""
    lines = (
        f"CEPH_SECRET={CEPH_SECRET} BMC={bmc.address(node.name)} BMC_PASSWORD={bmc.PASSWORD}",
        f'start_daemons() {{ bash -c {shlex.quote(files.text("node-daemons.sh"))} - "$1"; }}',
        files.text("stacks/common.sh"),
        f"{{ :\n{script}\n}} </dev/null",
    )
    return node.run("timeout", SCRIPT_S, "bash", "-s", stdin="\n".join(lines), check=check)
